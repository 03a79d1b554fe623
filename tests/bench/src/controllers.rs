//! The case `controllers`: runs `replisome-scale`, which measures the controllers of a large fleet.

use std::path::Path;
use std::process::{Command, Stdio};

use replisome_tests::process;

use crate::report::Figure;

pub const NAME: &str = "controllers";
const CONSOLE_PREFIX: &str = "console: ";

/// `size` is in thousandths of 1,000 workers.
pub fn measure(scale: &Path, size: u32) -> Result<Vec<Figure>, String> {
    // Several workers are killed.
    let workers = u64::from(size.max(10));
    let mut command = Command::new(scale);
    command.args(["--json", "--no-limits", "--console"]).arg(process::binary());
    for (flag, count) in [("--workers", workers), ("--partitions", 100 * workers), ("--also", 1_000 * workers)] {
        command.args([flag, &count.to_string()]);
    }
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("run {}: {error}", scale.display()))?;
    if !output.status.success() {
        return Err(format!("{} ended with {}", scale.display(), output.status));
    }
    let figures = serde_json::from_slice(&output.stdout);
    figures.map(fold_console).map_err(|error| format!("read the output of {}: {error}", scale.display()))
}

/// Replaces the figures of the console's pages by the greatest time and the greatest size.
fn fold_console(figures: Vec<Figure>) -> Vec<Figure> {
    let (pages, mut folded): (Vec<_>, Vec<_>) =
        figures.into_iter().partition(|figure| figure.what.starts_with(CONSOLE_PREFIX));
    for (what, unit) in [("slowest page of the console", "ms"), ("largest page of the console", "B")] {
        let greatest = pages.iter().filter(|page| page.unit == unit).max_by(|a, b| a.value.total_cmp(&b.value));
        folded.extend(greatest.map(|page| Figure::new(what, &page.of, page.value, unit)));
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_has_two_rows_for_all_its_pages() {
        let figures = [
            ("console: fleet", 500.0, "ms"),
            ("console: fleet, size", 900.0, "B"),
            ("console: route", 100.0, "ms"),
            ("console: route, size", 7_000.0, "B"),
            ("plan a join", 800.0, "ms"),
        ];
        let folded = fold_console(figures.map(|(what, value, unit)| Figure::new(what, "", value, unit)).into());
        assert_eq!(
            Vec::from_iter(folded.iter().map(|figure| (figure.what.as_str(), figure.value))),
            [("plan a join", 800.0), ("slowest page of the console", 500.0), ("largest page of the console", 7_000.0)]
        );
    }
}
