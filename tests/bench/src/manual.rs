//! Writes a complete run into the manual: its tables into the marked regions of two pages, and its plots into `images`.
//!
//! ```text
//! <!-- bench: NAME -->
//! replaced by each run
//! <!-- /bench -->
//! ```

use std::fs;
use std::path::Path;

use crate::setup::Setup;
use crate::store::{Store, write_atomically};
use crate::{plots, tables};

const END: &str = "<!-- /bench -->";

/// Changes no file if a case or a region is missing.
pub fn write(docs: &Path, setup: &Setup, store: &Store) -> Result<(), String> {
    let (report, missing) = store.load(&crate::case_names());
    if !missing.is_empty() {
        return Err(format!(
            "the run of {setup} is incomplete, so nothing is written; run the benchmark again to measure {}",
            missing.join(", ")
        ));
    }
    let pages =
        [("benchmarks.md", tables::benchmarks(setup, &report)), ("design/scale.md", tables::scale(setup, &report))];
    let mut files = Vec::new();
    for (page, regions) in pages {
        let path = docs.join(page);
        let mut text = fs::read_to_string(&path).map_err(|error| format!("read {}: {error}", path.display()))?;
        for (name, content) in regions {
            text = replace_region(&text, name, &content).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        files.push((path, text));
    }
    files.extend(plots::all(&report).into_iter().map(|(name, svg)| (docs.join("images").join(name), svg + "\n")));
    for (path, text) in files {
        write_atomically(&path, &text);
        eprintln!("wrote {}", path.display());
    }
    Ok(())
}

fn replace_region(page: &str, name: &str, content: &str) -> Result<String, String> {
    let start = format!("<!-- bench: {name} -->");
    let (before, rest) = page.split_once(&start).ok_or_else(|| format!("the line {start} is missing"))?;
    match rest.split_once(END) {
        Some((old, after)) if !old.contains("<!-- bench:") => {
            Ok(format!("{before}{start}\n\n{content}\n\n{END}{after}"))
        }
        _ => Err(format!("the line {END} is missing after {start}")),
    }
}

#[cfg(test)]
mod tests {
    use replisome_tests::scratch::Scratch;

    use super::*;
    use crate::example;

    const PAGES: [(&str, &str); 2] = [
        ("benchmarks.md", include_str!("../../../docs/benchmarks.md")),
        ("design/scale.md", include_str!("../../../docs/design/scale.md")),
    ];

    /// A folder with the real pages, and a store with these cases.
    fn prepare(cases: &[&str]) -> (Scratch, Store) {
        let docs = Scratch::new("docs");
        for (page, text) in PAGES {
            write_atomically(&docs.path().join(page), text);
        }
        let store = Store::new(docs.path(), &Setup::example());
        for case in cases {
            store.save(case, &example::results(case));
        }
        (docs, store)
    }

    fn read(docs: &Scratch, file: &str) -> String {
        fs::read_to_string(docs.path().join(file)).unwrap()
    }

    #[test]
    fn a_complete_run_replaces_each_region_of_the_real_pages_and_each_plot() {
        let (docs, store) = prepare(&crate::case_names());
        write(docs.path(), &Setup::example(), &store).unwrap();
        for (page, old) in PAGES {
            let new = read(&docs, page);
            println!("{new}");
            assert!(new.contains("`replisome 1.2.3`"), "{page} names the binary");
            for region in old.split("<!-- bench:").skip(1) {
                let (region, after) = region.split_once(END).unwrap();
                assert!(!new.contains(region), "{page} keeps the figures of {region}");
                assert!(new.contains(after), "{page} has lost {after}");
            }
        }
        for plot in ["cpu", "distance", "failover"] {
            assert!(read(&docs, &format!("images/{plot}.svg")).starts_with("<svg"));
        }
    }

    #[test]
    fn an_incomplete_run_is_refused_with_its_missing_cases() {
        let mut cases = crate::case_names();
        cases.retain(|case| !["lz4", "controllers"].contains(case));
        let (docs, store) = prepare(&cases);
        let error = write(docs.path(), &Setup::example(), &store).unwrap_err();
        assert!(error.ends_with("to measure lz4, controllers"), "{error}");
        assert_eq!(read(&docs, PAGES[0].0), PAGES[0].1);
        assert!(!docs.path().join("images").exists());
    }

    #[test]
    fn a_missing_region_in_the_second_page_leaves_the_first_unchanged() {
        let (docs, store) = prepare(&crate::case_names());
        docs.write(PAGES[1].0, "# No regions\n");
        let error = write(docs.path(), &Setup::example(), &store).unwrap_err();
        assert!(error.ends_with("scale.md: the line <!-- bench: controllers --> is missing"), "{error}");
        assert_eq!(read(&docs, PAGES[0].0), PAGES[0].1);
    }

    #[test]
    fn a_region_without_an_end_does_not_swallow_the_next() {
        let page = "<!-- bench: a -->\ntext\n<!-- bench: b -->\nold\n<!-- /bench -->\nrest";
        assert!(replace_region(page, "a", "new").is_err());
        let replaced = replace_region(page, "b", "new").unwrap();
        assert_eq!(replaced, "<!-- bench: a -->\ntext\n<!-- bench: b -->\n\nnew\n\n<!-- /bench -->\nrest");
    }
}
