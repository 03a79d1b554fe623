//! Checks rules of the source tree that the compiler cannot check, such as module boundaries and pure islands. Reads
//! only tracked files.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

/// The islands: no clock, randomness, I/O or async; only ordered maps and integers.
const ISLANDS: &[&str] = &[
    "controller/model/src/table/",
    "controller/model/src/planner/",
    "worker/src/supervisor/plan.rs",
    "worker/src/records/in_flight.rs",
];
const NOT_IN_ISLANDS: &[&str] = &[
    "HashMap",
    "HashSet",
    "SystemTime",
    "Instant",
    "rand",
    "async",
    "tokio",
    "fs::",
    "net::",
    "std::fs",
    "std::net",
    "f32",
    "f64",
];
/// Further pure modules. They get the time as a value, and return what to send and to log.
const PURE: &[&str] = &[
    "common/src/continuation.rs",
    "controller/model/src/audit/",
    "controller/model/src/condition/",
    "controller/model/src/coverage/",
    "controller/model/src/fence/",
    "controller/leader/src/routes/groups/decide/",
    "controller/leader/src/routes/groups/group.rs",
    "controller/logs/src/translation/log_index.rs",
    "controller/leader/src/routes/groups/memory/",
    "controller/leader/src/routes/groups/moves/",
    "controller/logs/src/last_copy/search.rs",
    "controller/leader/src/routes/schemas/ids/sample.rs",
    "controller/leader/src/routes/schemas/ids/topic.rs",
    "controller/leader/src/routes/tombstones/topic.rs",
    "controller/leader/src/routes/tombstones/window.rs",
    "controller/model/src/switch/",
    "controller/model/src/topology/",
    "controller/verify/src/audit/partition.rs",
    "controller/verify/src/audit/scope.rs",
    "controller/verify/src/audit/state.rs",
    "kafka/consistent/src/commits.rs",
    "kafka/consistent/src/cut.rs",
    "kafka/consistent/src/failover/partition.rs",
    "kafka/consistent/src/gate/flaws.rs",
    "kafka/consistent/src/gate/held_log.rs",
    "kafka/consistent/src/gate/hold.rs",
    "kafka/consistent/src/gate/publisher.rs",
    "kafka/consistent/src/journal/writer.rs",
    "kafka/net/src/auth/kerberos/schedule.rs",
    "kafka/registry/src/canonical.rs",
    "kafka/registry/src/descriptor.rs",
    "kafka/registry/src/contexts.rs",
    "kafka/core/src/schema_names.rs",
    "kafka/registry/src/plan.rs",
    "kafka/net/src/registry_http/rate.rs",
    "kafka/registry/src/report.rs",
    "kafka/core/src/client/registry_response.rs",
    "kafka/registry/src/schema.rs",
    "kafka/registry/src/settings.rs",
    "kafka/core/src/transform/",
    "worker/src/batches/",
    "worker/src/engine/layout.rs",
    "worker/src/lane/claim.rs",
    "worker/src/lane/foreign_writes.rs",
    "worker/src/lane/hold.rs",
    "worker/src/lane/report.rs",
    "worker/src/offsets/rules.rs",
    "worker/src/records/partition.rs",
];
/// The exceptions in [`PURE`]. These modules lock the rate limits that all lanes of a worker share.
const LOCKING: &[&str] =
    &["worker/src/batches/fetch_scheduler.rs", "worker/src/batches/lane.rs", "worker/src/batches/mod.rs"];
const LOCKS: &[&str] = &["Mutex", "RwLock"];
const NOT_IN_PURE: &[&str] = &[
    "Instant::now",
    "Moment::now",
    "Now::read",
    "SystemTime",
    ".elapsed()",
    "std::fs",
    "std::net",
    "std::thread",
    "async",
    "log!",
    "error!",
    "warn!",
    "info!",
    "debug!",
];
/// The code of both ends of a gRPC connection.
const GRPC_PLACES: &[&str] = &[
    "proto/",
    "tls/",
    "controller/server/src/api/",
    "controller/server/src/node/",
    "controller/raft/src/",
    "worker/src/dial.rs",
    "cli/src/client/",
    "cli/src/commands/",
    "tests/src/fleet/wire/",
    "tests/scale/src/operator.rs",
    "tests/scenario/src/network.rs",
    "tests/sim/src/hosts/",
    "tests/sim/src/wire.rs",
];
const UNSAFE_PLACES: &[&str] = &[
    "kafka/net/src/librdkafka/ffi/",
    "kafka/net/src/auth/kerberos/gssapi.rs",
    "kafka/net/src/auth/tls/common_name.rs",
    "kafka/net/src/auth/tls/pkcs12.rs",
    "tests/scenario/src/libc.rs",
    "tests/src/child.rs",
    "tests/src/network/tun.rs",
    "common/src/allocator.rs",
];
const TOPICS: &str = "controller/leader/src/routes/topics/";
const GROUPS: &str = "controller/leader/src/routes/groups/";
/// The rules by which log entries are applied.
const COMMANDS: &str = "controller/model/src/table/commands/";
/// This file contains the banned words itself.
const OWN_PATH: &str = "tests/tests/tidy.rs";

/// A tracked Rust file. `code` contains its lines without comments and string literals.
struct RustFile {
    path: String,
    text: String,
    code: Vec<String>,
}

impl RustFile {
    fn is_in(&self, places: &[&str]) -> bool {
        places.iter().any(|place| self.path.starts_with(place))
    }

    /// The path of its module, such as `worker`, `src`, `lane`, `claim`. `None` for test programs.
    fn module(&self) -> Option<Vec<&str>> {
        let path = self.path.strip_suffix(".rs")?;
        let parts: Vec<&str> =
            path.strip_suffix("/mod").or(path.strip_suffix("/lib")).unwrap_or(path).split('/').collect();
        (parts.get(1) == Some(&"src") || parts[0] != "tests" && parts.get(2) == Some(&"src")).then_some(parts)
    }

    fn is_test(&self) -> bool {
        self.path.starts_with("tests/")
            || self.path.contains("/tests/")
            || self.path.ends_with("_test.rs")
            || self.path.ends_with("/fixtures.rs")
    }

    /// The lines outside `#[cfg(test)] mod … { … }`, with their numbers.
    fn product_code(&self) -> impl Iterator<Item = (usize, &str)> {
        let mut depth = 0_i64;
        let mut test_module_at: Option<i64> = None;
        let mut marked = false;
        self.code.iter().enumerate().filter_map(move |(index, line)| {
            let trimmed = line.trim();
            if trimmed.starts_with("#[cfg(test)]") || trimmed.starts_with("#[cfg(all(test") {
                marked = true;
            } else if marked && !trimmed.is_empty() && !trimmed.starts_with("#[") {
                if trimmed.contains('{') && test_module_at.is_none() {
                    test_module_at = Some(depth);
                }
                marked = false;
            }
            let inside = test_module_at.is_some() || marked;
            depth += line.matches('{').count() as i64 - line.matches('}').count() as i64;
            if test_module_at.is_some_and(|start| depth <= start) {
                test_module_at = None;
            }
            (!inside).then_some((index + 1, line.as_str()))
        })
    }
}

#[test]
fn libraries_are_used_only_in_their_folders() {
    check(
        "is in the wrong folder: use rdkafka and openssl only in kafka/, openraft and sled in controller/raft/, rustls in tls/, tonic in GRPC_PLACES",
        |file| {
            let mut banned = Vec::new();
            if !file.is_in(&["kafka/", "tests/"]) {
                banned.extend(["openssl", "openssl_sys", "rdkafka", "rdkafka_sys"]);
            }
            if !file.is_in(&["controller/raft/"]) {
                banned.extend(["openraft", "sled"]);
            }
            if !file.is_in(&["tls/"]) {
                banned.extend(["rustls", "rcgen", "x509_parser"]);
            }
            if !file.is_in(GRPC_PLACES) {
                banned.push("tonic");
            }
            words(file.code.iter().enumerate().map(|(index, line)| (index + 1, line.as_str())), &banned)
        },
    );
}

#[test]
fn unsafe_code_stays_in_its_files() {
    check("is allowed only in UNSAFE_PLACES", |file| {
        let lines = file.code.iter().enumerate().map(|(index, line)| (index + 1, line.as_str()));
        if file.is_in(UNSAFE_PLACES) { vec![] } else { words(lines, &["unsafe", "allow(unsafe_code)"]) }
    });
}

#[test]
fn islands_are_pure() {
    check("is not allowed in an island", |file| {
        if file.is_in(ISLANDS) && !file.is_test() { words(file.product_code(), NOT_IN_ISLANDS) } else { vec![] }
    });
}

#[test]
fn partitions_are_pure() {
    check("is not allowed in a pure module", |file| {
        if file.is_in(PURE) && !file.is_test() { words(file.product_code(), NOT_IN_PURE) } else { vec![] }
    });
}

#[test]
fn pure_modules_take_no_lock_even_through_another_type() {
    let locking = structs_with_locks();
    let exceptions = rust_files().filter(|file| file.is_in(LOCKING));
    for file in exceptions {
        let locks = find_locks(file, file.product_code(), &locking);
        assert!(!locks.is_empty(), "no lock was found in {}; remove it from LOCKING", file.path);
    }
    check("is or contains a lock, which is not allowed in a pure module", |file| {
        let is_pure = (file.is_in(PURE) || file.is_in(ISLANDS)) && !file.is_in(LOCKING) && !file.is_test();
        if is_pure { find_locks(file, file.product_code(), &locking) } else { vec![] }
    });
}

/// With the next format, such a rule would no longer apply to old log entries, and controllers would build different tables.
#[test]
fn commands_do_not_depend_on_which_format_is_the_newest() {
    check("changes its meaning with each format; add a Feature with a fixed number, and ask `supports`", |file| {
        let is_rule = file.is_in(&[COMMANDS]) && !file.is_test();
        if is_rule { words(file.product_code(), &["has_newest_format", "NEWEST", "PREVIOUS"]) } else { vec![] }
    });
}

/// Otherwise a file would escape its rule when it is renamed.
#[test]
fn each_path_in_a_rule_exists() {
    for path in [ISLANDS, PURE, LOCKING, GRPC_PLACES, UNSAFE_PLACES, &[TOPICS, COMMANDS]].concat() {
        assert!(root().join(path).exists(), "{path} is gone; update it in {OWN_PATH}");
    }
}

/// A struct at the top level of a product file.
struct Struct {
    file: &'static RustFile,
    name: &'static str,
    /// The lines of its definition.
    lines: &'static [String],
}

/// The structs that contain a lock, directly or through other structs of their crate.
fn structs_with_locks() -> Vec<Struct> {
    let mut remaining = Vec::from_iter(rust_files().filter(|file| !file.is_test()).flat_map(structs));
    let mut locking = Vec::new();
    loop {
        let has_lock = |candidate: &mut Struct| {
            let lines = candidate.lines.iter().map(String::as_str).enumerate();
            !find_locks(candidate.file, lines, &locking).is_empty()
        };
        let found = Vec::from_iter(remaining.extract_if(.., has_lock));
        if found.is_empty() {
            return locking;
        }
        locking.extend(found);
    }
}

fn structs(file: &'static RustFile) -> Vec<Struct> {
    let mut structs = Vec::new();
    for (index, line) in file.code.iter().enumerate().filter(|(_, line)| !line.starts_with(' ')) {
        let Some((_, definition)) = line.split_once("struct ") else { continue };
        let name = definition.split(|c: char| !c.is_alphanumeric()).next().expect("a split has a first part");
        let lines = &file.code[index..];
        let last = lines.iter().position(|line| line.ends_with(['}', ';'])).expect("a definition ends");
        structs.push(Struct { file, name, lines: &lines[..=last] });
    }
    structs
}

/// Finds locks and `locking` structs in lines. Several modules can have a struct with the same name, so a struct of
/// another file counts only if this file has a path through its module.
fn find_locks<'a>(
    file: &RustFile,
    lines: impl Iterator<Item = (usize, &'a str)>,
    locking: &[Struct],
) -> Vec<(usize, String)> {
    let is_in_scope = |definition: &Struct| {
        let module = definition.file.module().unwrap_or_default();
        let [crate_name, .., module_name] = module[..] else { return false };
        file.path == definition.file.path
            || (file.path.starts_with(crate_name) && file.text.contains(&format!("{module_name}::")))
    };
    let mut found = Vec::new();
    for (number, line) in lines {
        for name in line.split(|c: char| !c.is_alphanumeric()).filter(|name| name.starts_with(char::is_uppercase)) {
            if LOCKS.contains(&name)
                || locking.iter().any(|definition| definition.name == name && is_in_scope(definition))
            {
                found.push((number, name.to_owned()));
            }
        }
    }
    found
}

/// The modules of one parent are compared with all that they contain. A cycle of single files is allowed, except in
/// `TOPICS`, which has too many of them.
#[test]
fn folders_do_not_import_each_other_in_a_cycle() {
    let mut imports = BTreeSet::new();
    for file in rust_files().filter(|file| !file.is_test()) {
        let Some(module) = file.module() else { continue };
        let paths =
            file.product_code().flat_map(|(_, line)| line.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)));
        imports.extend(paths.filter_map(|path| between_siblings(&module, path)));
    }
    let is_in_cycle = |start: &String| {
        let mut reached = BTreeSet::new();
        let mut open = vec![start];
        while let Some(module) = open.pop() {
            open.extend(imports.iter().filter(|(from, to)| from == module && reached.insert(to)).map(|(_, to)| to));
        }
        reached.contains(start)
    };
    let folders: BTreeSet<&String> = imports
        .iter()
        .map(|(from, _)| from)
        .filter(|from| from.starts_with(TOPICS) || from.starts_with(GROUPS) || root().join(from).is_dir())
        .collect();
    assert!(folders.len() > 20, "{folders:?}");
    let cyclic: Vec<&String> = folders.into_iter().filter(|folder| is_in_cycle(folder)).collect();
    assert!(cyclic.is_empty(), "these folders import themselves through their siblings: {cyclic:?}");
}

/// The two modules with a common parent that a path in `module` leads from and to.
fn between_siblings(module: &[&str], path: &str) -> Option<(String, String)> {
    let mut target = module.to_vec();
    for part in path.split("::").filter(|_| path.starts_with("crate::") || path.starts_with("super::")) {
        match part {
            "crate" => target.truncate(module.iter().position(|part| *part == "src")? + 1),
            "super" => target.truncate(target.len() - 1),
            name => target.push(name),
        }
    }
    let fork = module.iter().zip(&target).position(|(own, other)| own != other)?;
    Some((module[..=fork].join("/"), target[..=fork].join("/")))
}

#[test]
fn nothing_is_left_unfinished() {
    check("is unfinished", |file| {
        let lines = file.code.iter().enumerate().map(|(index, line)| (index + 1, line.as_str()));
        words(lines, &["todo!", "unimplemented!"])
    });
    assert_no_text("is unfinished", |line| {
        let found = words(std::iter::once((0, line)), &["TODO", "FIXME", "XXX"]);
        found.into_iter().map(|(_, word)| word).next()
    });
}

#[test]
fn unwrap_is_for_tests() {
    check("is for tests: handle the error, or expect with the reason why it cannot fail", |file| {
        let lines = file.product_code();
        if file.is_test() { vec![] } else { words(lines, &[".unwrap()", ".unwrap_err()"]) }
    });
}

#[test]
fn modules_start_with_a_module_comment() {
    check("a module starts with a //! comment about its responsibility", |file| {
        let first = file.text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
        // The comment of a module also covers its unit tests.
        let exempt = first.starts_with("//!") || file.path.ends_with("_test.rs");
        if exempt { vec![] } else { vec![(1, first.to_owned())] }
    });
}

#[test]
fn no_tracked_file_names_a_path_outside_the_tree() {
    let banned = [("..", "shared"), ("", "work"), ("", "root")].map(|(before, name)| format!("{before}/{name}"));
    assert_no_text("names a path outside the tree", |line| {
        banned.iter().find(|place| names_place(line, place)).cloned()
    });
}

#[test]
fn links_in_documents_are_valid() {
    let mut dead = Vec::new();
    for path in tracked().into_iter().filter(|path| path.ends_with(".md")) {
        let Ok(text) = fs::read_to_string(root().join(&path)) else { continue };
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = root().join(&path);
            let target = if file.is_empty() { target } else { target.with_file_name(file) };
            if !exists(&target, heading) {
                dead.push(format!("{path}: {link}"));
            }
        }
    }
    assert!(dead.is_empty(), "these links are broken\n{}", dead.join("\n"));
}

#[test]
fn the_pages_that_other_files_name_exist() {
    let mut dead = Vec::new();
    let mut count = 0;
    for path in tracked().into_iter().filter(|path| !path.ends_with(".md") && path != OWN_PATH) {
        let Ok(text) = fs::read_to_string(root().join(&path)) else { continue };
        for link in text.lines().flat_map(named_pages) {
            let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
            if !exists(&root().join("docs").join(page), anchor) {
                dead.push(format!("{path}: {link}"));
            }
            count += 1;
        }
    }
    assert!(count > 100, "only {count} pages were found");
    assert!(dead.is_empty(), "these pages or anchors are not in docs/\n{}", dead.join("\n"));
}

#[test]
fn pages_are_found_in_sentences_and_in_the_texts_of_the_cli() {
    assert_eq!(named_pages("see docs/a.md#b-c, `docs/d/e.md` or docs/f.md."), ["a.md#b-c", "d/e.md", "f.md"]);
    assert_eq!(named_pages("page = \"a.md#b\""), ["a.md#b"]);
    assert!(named_pages("docs/{page} and docs/images/cpu.svg").is_empty());
}

#[test]
fn the_list_of_make_targets_fits_a_terminal() {
    let output = Command::new("make").args(["-s", "help"]).current_dir(root()).output().expect("run make");
    let list = String::from_utf8_lossy(&output.stdout);
    assert!(list.contains("make demo"), "{list}{}", String::from_utf8_lossy(&output.stderr));
    let wide: Vec<&str> = list.lines().filter(|line| line.len() > 80).collect();
    assert!(wide.is_empty(), "these lines are longer than 80 columns\n{}", wide.join("\n"));
}

#[test]
fn each_test_binary_belongs_to_a_tier() {
    let arguments = ["metadata", "--format-version", "1", "--no-deps", "--offline"];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().expect("run cargo");
    let workspace: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let packages = workspace["packages"].as_array().expect("a list");
    let targets = packages.iter().flat_map(|package| package["targets"].as_array().expect("a list"));
    let names: Vec<&str> = targets.filter(|it| it["kind"][0] == "test").filter_map(|it| it["name"].as_str()).collect();
    assert!(names.contains(&"tidy"), "{names:?}");
    let script = include_str!("../../tools/test.sh");
    let forgotten: Vec<_> = names.iter().filter(|name| !script.contains(&format!("--test {name}"))).collect();
    assert!(forgotten.is_empty(), "add these to tools/test.sh: {forgotten:?}");
}

/// The pages of the manual that a line names: `docs/PAGE`, or `page = "PAGE"` in the texts of `explain` and the help.
fn named_pages(line: &str) -> Vec<&str> {
    let ends_link = |c: char| !c.is_ascii_alphanumeric() && !"_-./#".contains(c);
    let starts = line.split("docs/").skip(1).chain(line.strip_prefix("page = \""));
    let links = starts.filter_map(|rest| rest.split(ends_link).next());
    links.map(|link| link.trim_end_matches('.')).filter(|link| link.contains(".md")).collect()
}

/// Whether the file exists and has the anchor. An empty anchor means the whole file.
fn exists(file: &Path, anchor: &str) -> bool {
    if anchor.is_empty() {
        return file.exists();
    }
    fs::read_to_string(file).is_ok_and(|text| anchors(&text).any(|it| it == anchor))
}

/// The anchors that GitHub gives to the headings of a Markdown text, and those of its `<a id="…">` tags.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    let outside_code = text.split("```").step_by(2).flat_map(str::lines);
    let of_headings = outside_code.filter(|line| line.starts_with('#')).map(|line| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|it| it.is_alphanumeric() || matches!(it, ' ' | '-' | '_'));
        kept.map(|it| if it == ' ' { '-' } else { it }).collect::<String>()
    });
    let of_tags = text.split("<a id=\"").skip(1).filter_map(|rest| rest.split('"').next());
    of_headings.chain(of_tags.map(str::to_owned))
}

/// Searches all tracked text files.
#[track_caller]
fn assert_no_text(rule: &str, find: impl Fn(&str) -> Option<String>) {
    let mut found = Vec::new();
    for path in tracked().into_iter().filter(|path| path != OWN_PATH) {
        let Ok(text) = fs::read_to_string(root().join(&path)) else { continue };
        let lines = text.lines().enumerate().filter_map(|(index, line)| Some((index + 1, find(line)?)));
        found.extend(lines.map(|(number, what)| format!("{path}:{number}: {what}")));
    }
    assert!(found.is_empty(), "{rule}\n{}", found.join("\n"));
}

/// Whether `line` contains a path that starts with `place`: `/root/x`, but not `a/root/x` or `/roots`.
fn names_place(line: &str, place: &str) -> bool {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "_-.}$~".contains(c);
    line.match_indices(place)
        .any(|(start, _)| !line[..start].ends_with(is_name) && !line[start + place.len()..].starts_with(is_name))
}

#[track_caller]
fn check(rule: &str, find: impl Fn(&RustFile) -> Vec<(usize, String)>) {
    let mut found = Vec::new();
    for file in rust_files() {
        found.extend(find(file).into_iter().map(|(line, what)| format!("{}:{line}: {what}", file.path)));
    }
    assert!(found.is_empty(), "{rule}\n{}", found.join("\n"));
}

fn rust_files() -> impl Iterator<Item = &'static RustFile> {
    static FILES: OnceLock<Vec<RustFile>> = OnceLock::new();
    FILES.get_or_init(|| read_rust_files().collect()).iter()
}

fn read_rust_files() -> impl Iterator<Item = RustFile> {
    tracked().into_iter().filter(|path| path.ends_with(".rs") && path != OWN_PATH).filter_map(|path| {
        // Ignore files that were deleted but are still tracked.
        let text = fs::read_to_string(root().join(&path)).ok()?;
        Some(RustFile { path, code: code_lines(&text), text })
    })
}

/// Finds the `banned` words, but not as parts of longer names.
fn words<'a>(lines: impl Iterator<Item = (usize, &'a str)>, banned: &[&str]) -> Vec<(usize, String)> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let stands_alone = |line: &str, word: &str| {
        line.match_indices(word).any(|(start, _)| {
            let before = word.starts_with(is_name) && line[..start].ends_with(is_name);
            let after = word.ends_with(is_name) && line[start + word.len()..].starts_with(is_name);
            !before && !after
        })
    };
    let mut found = Vec::new();
    for (number, line) in lines {
        found.extend(banned.iter().filter(|word| stands_alone(line, word)).map(|word| (number, (*word).to_owned())));
    }
    found
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace")
}

fn tracked() -> Vec<String> {
    let output = Command::new("git").args(["ls-files", "-z"]).current_dir(root()).output().expect("run git");
    assert!(output.status.success(), "git ls-files: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).split('\0').filter(|path| !path.is_empty()).map(str::to_owned).collect()
}

/// Removes comments, strings and character literals. Keeps the line breaks.
fn code_lines(text: &str) -> Vec<String> {
    let mut code = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let skipped = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if first == '"' {
            quoted_len(rest)
        } else if let Some(hashes) = raw_string_hashes(rest).filter(|_| !ends_with_name(&code)) {
            let end = format!("\"{}", "#".repeat(hashes));
            let start = hashes + 2;
            rest[start..].find(&end).map_or(rest.len(), |at| start + at + end.len())
        } else {
            char_literal_len(rest)
        };
        if skipped == 0 {
            code.push(first);
            rest = &rest[first.len_utf8()..];
        } else {
            code.extend(rest[..skipped].matches('\n'));
            rest = &rest[skipped..];
        }
    }
    code.lines().map(str::to_owned).collect()
}

fn ends_with_name(code: &str) -> bool {
    // `br"…"` is also a raw string, so a preceding `b` does not count as a name.
    code.ends_with(|c: char| c.is_ascii_alphanumeric() || c == '_') && !code.ends_with('b')
}

fn quoted_len(text: &str) -> usize {
    let mut escaped = true;
    for (index, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return index + 1,
            _ => {}
        }
    }
    text.len()
}

fn raw_string_hashes(text: &str) -> Option<usize> {
    let after = text.strip_prefix('r')?;
    let hashes = after.len() - after.trim_start_matches('#').len();
    after[hashes..].starts_with('"').then_some(hashes)
}

/// The length of `'x'` or `'\n'`; 0 for a lifetime.
fn char_literal_len(text: &str) -> usize {
    let Some(inside) = text.strip_prefix('\'') else { return 0 };
    let mut chars = inside.char_indices();
    match chars.next() {
        Some((_, '\\')) => inside[2..].find('\'').map_or(0, |end| end + 4),
        Some((_, c)) if inside[c.len_utf8()..].starts_with('\'') => c.len_utf8() + 2,
        _ => 0,
    }
}

#[test]
fn comments_and_strings_are_not_code() {
    let text = "a // unsafe\n\"un\\\"safe\" b '\"' c r#\"un\nsafe\"# d /* x\n*/ e 'a f '\\n' g";
    let lines = code_lines(text);
    let squeezed: Vec<String> =
        lines.iter().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    assert_eq!(squeezed, ["a", "b c", "d", "e 'a f g"]);
}

#[test]
fn test_modules_are_not_product_code() {
    let text = "fn a() {}\n#[cfg(test)]\nmod tests {\n fn b() {}\n}\nfn c() {}\n#[cfg(test)]\nmod other;\nfn d() {}";
    let file = RustFile { path: "x.rs".to_owned(), text: text.to_owned(), code: code_lines(text) };
    let numbers: Vec<usize> = file.product_code().map(|(number, _)| number).collect();
    assert_eq!(numbers, [1, 6, 8, 9]);
}
