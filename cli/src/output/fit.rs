//! Fits a line or a page to the size of a terminal. Pure.

use common::plural::counted;

use super::prose::width;

/// How much a part of a line matters, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rank {
    Decoration,
    Detail,
    Important,
    Essential,
}

/// A part of a line that is shown whole or not at all.
#[derive(Clone, Debug)]
pub struct Part {
    pub rank: Rank,
    pub text: String,
}

impl Part {
    pub fn new(rank: Rank, text: impl Into<String>) -> Self {
        Self { rank, text: text.into() }
    }
}

/// Joins the parts. Omits those of the lowest rank, from the left, until the others fit.
pub fn line(parts: &[Part], columns: usize) -> String {
    let mut parts: Vec<&Part> = parts.iter().collect();
    loop {
        let text = parts.iter().map(|part| part.text.as_str()).collect::<Vec<_>>().join("  ");
        match (0..parts.len()).min_by_key(|index| parts[*index].rank) {
            Some(least) if parts.len() > 1 && width(&text) > columns => parts.remove(least),
            _ => return cut(&text, columns),
        };
    }
}

/// Cuts off the words that do not fit, and marks the cut. A part of a number would be misread.
fn cut(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return text.to_owned();
    }
    let mut used = 0;
    let fits = |c: &char| {
        used += width(c.encode_utf8(&mut [0; 4]));
        used < columns
    };
    let kept: String = text.chars().take_while(fits).collect();
    let words = kept.rsplit_once(' ').map(|(words, _)| words).filter(|words| !words.trim().is_empty());
    let kept = words.filter(|_| !text[kept.len()..].starts_with(' ')).unwrap_or(&kept);
    if columns == 0 { String::new() } else { format!("{kept}…") }
}

/// Fits a page of sections, which empty lines separate. If it is too long, it loses the empty lines, and then the ends of its longest
/// sections. So each section stays visible.
pub fn page(text: &str, (rows, columns): (usize, usize)) -> Vec<String> {
    if text.lines().count() <= rows {
        return text.lines().map(|line| cut(line, columns)).collect();
    }
    let sections: Vec<Vec<&str>> = text.split("\n\n").map(|section| section.lines().collect()).collect();
    let mut heights = vec![0; sections.len()];
    // Each row goes to the shortest section that has more to show, and among equals to the last one.
    for _ in 0..rows {
        let unfinished = (0..sections.len()).rev().filter(|index| heights[*index] < sections[*index].len());
        let Some(shortest) = unfinished.min_by_key(|index| heights[*index]) else { break };
        heights[shortest] += 1;
    }
    let shorten = |(lines, height): (&Vec<&str>, usize)| {
        let mut shown: Vec<String> = lines[..height].iter().map(|line| cut(line, columns)).collect();
        if (2..lines.len()).contains(&height) {
            shown[height - 1] = cut(&format!("  … {}", counted(lines.len() - height + 1, "more line")), columns);
        }
        shown
    };
    sections.iter().zip(heights).flat_map(shorten).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrow_line_loses_whole_parts_by_rank() {
        let parts = [
            Part::new(Rank::Essential, "42%"),
            Part::new(Rank::Detail, "4 partitions"),
            Part::new(Rank::Important, "lag 1,200"),
            Part::new(Rank::Essential, "8 min 24 s left"),
        ];
        assert_eq!(line(&parts, 45), "42%  4 partitions  lag 1,200  8 min 24 s left");
        assert_eq!(line(&parts, 44), "42%  lag 1,200  8 min 24 s left");
        assert_eq!(line(&parts, 30), "42%  8 min 24 s left");
        assert_eq!([8, 6].map(|columns| line(&parts, columns)), ["8 min…", "8 min…"]);
        assert_eq!((line(&parts, 0), line(&[], 80)), (String::new(), String::new()));
    }

    #[test]
    fn a_wide_character_takes_two_columns() {
        assert_eq!([6, 5, 4].map(|columns| cut("東京都", columns)), ["東京都", "東京…", "東…"]);
    }

    #[test]
    fn a_long_page_keeps_each_section() {
        let workers: String = (1..=1_000).map(|number| format!("  w{number}\n")).collect();
        let text = format!("Fleet\n\nWorkers\n{workers}\nProblems\n  w7 is lost\n");
        let short = ["Fleet", "Workers", "  w1", "  w2", "  … 998 more lines", "Problems", "  w7 is lost"];
        assert_eq!(page(&text, (7, 80)), short);
        assert_eq!(page(&text, (1_006, 80)).len(), 1_006);
        for size in [(0, 0), (1, 1), (2, 80), (5, 8), (1_005, 3)] {
            let lines = page(&text, size);
            assert!(lines.len() <= size.0 && lines.iter().all(|line| width(line) <= size.1), "{size:?}: {lines:?}");
        }
    }
}
