//! Metrics whose series come and go. A recorder of the `metrics` crate cannot remove a series, so these are written anew for
//! each scrape, in the text format of Prometheus: a series exists for as long as its collector writes it.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};

use crate::ids::drill_in;

/// The series with one name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Family {
    pub name: &'static str,
    /// `gauge`, `counter` or `summary`.
    pub kind: &'static str,
    pub labels: &'static [&'static str],
    pub help: &'static str,
    /// What the reference page says besides the help text.
    pub details: &'static str,
}

/// Declares a constant for each family, and `FAMILIES` with all of them. The names of the labels follow that of the
/// family. The first line of the comment is the help text, and `docs/reference/metrics.md` also has the others.
#[macro_export]
macro_rules! families {
    ($(
        #[doc = $help:literal] $(#[doc = $details:literal])*
        $constant:ident = $kind:ident($name:literal $(, $label:ident)*);
    )*) => {
        $(
            #[doc = $help]
            pub const $constant: $crate::scrape::Family = $crate::scrape::Family {
                name: $name,
                kind: stringify!($kind),
                labels: &[$(stringify!($label)),*],
                help: $help.trim_ascii(),
                details: concat!($($details),*).trim_ascii(),
            };
        )*
        /// All families of this module.
        pub const FAMILIES: &[$crate::scrape::Family] = &[$($constant),*];
    };
}

/// The name and the value of a label.
pub type Label<'a> = (&'static str, &'a dyn Display);

/// The series of one scrape, by family.
#[derive(Default)]
pub struct Scrape(BTreeMap<Family, String>);

type Collect = Arc<dyn Fn(&mut Scrape) + Send + Sync>;

static COLLECTORS: Mutex<BTreeMap<u64, Collect>> = Mutex::new(BTreeMap::new());
static IS_SERVED: AtomicBool = AtomicBool::new(false);

/// Adds series to each scrape of this process until it is dropped.
pub struct Collector(u64);

impl Scrape {
    /// The series of all collectors.
    pub fn collect() -> Self {
        let all = Vec::from_iter(collectors().values().cloned());
        let mut scrape = Self::default();
        all.iter().for_each(|collect| collect(&mut scrape));
        scrape
    }

    /// Adds one series. An unknown value is NaN. The routes of a drill get none, so that it raises no alert.
    pub fn add(&mut self, family: Family, labels: &[Label<'_>], value: impl Into<f64>) {
        debug_assert!(labels.iter().map(|(name, _)| name).eq(family.labels), "other labels than {family:?} declares");
        let text = self.0.entry(family).or_default();
        let start = text.len();
        write_series(text, family.name, labels, value.into()).expect("a string takes any text");
        if drill_in(&text[start..]).is_some() {
            text.truncate(start);
        }
    }
}

impl Display for Scrape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(Family { name, kind, help, .. }, series)| {
            writeln!(f, "# HELP {name} {help}\n# TYPE {name} {kind}\n{series}")
        })
    }
}

impl Collector {
    pub fn new(collect: impl Fn(&mut Scrape) + Send + Sync + 'static) -> Self {
        let collector = Self::default();
        collector.set(collect);
        collector
    }

    /// Replaces what it adds.
    pub fn set(&self, collect: impl Fn(&mut Scrape) + Send + Sync + 'static) {
        collectors().insert(self.0, Arc::new(collect));
    }
}

impl Default for Collector {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        collectors().remove(&self.0);
    }
}

/// Notes that this process has a port for scrapes.
pub fn set_served() {
    IS_SERVED.store(true, Ordering::Relaxed);
}

/// Whether this process has a port for scrapes. Without one, no metric is worth a request.
pub fn is_served() -> bool {
    IS_SERVED.load(Ordering::Relaxed)
}

fn collectors() -> MutexGuard<'static, BTreeMap<u64, Collect>> {
    COLLECTORS.lock()
}

fn write_series(text: &mut String, name: &str, labels: &[Label<'_>], value: f64) -> fmt::Result {
    text.push_str(name);
    for (place, (label, value)) in labels.iter().enumerate() {
        write!(text, "{}{label}=\"", if place == 0 { '{' } else { ',' })?;
        write!(Escaped(text), "{value}")?;
        text.push('"');
    }
    writeln!(text, "{} {value}", if labels.is_empty() { "" } else { "}" })
}

/// Writes the value of a label.
struct Escaped<'a>(&'a mut String);

impl Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            match character {
                '\\' | '"' => self.0.extend(['\\', character]),
                '\n' => self.0.push_str("\\n"),
                _ => self.0.push(character),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    families! {
        /// A test
        /// Only the manual has this line.
        TEST = gauge("test", a, b);
        /// Another
        PLAIN = counter("plain");
    }

    #[test]
    fn a_series_exists_while_its_collector_adds_it_and_labels_stay_text() {
        let header = "# HELP test A test\n# TYPE test gauge\n";
        let collector = Collector::new(|scrape| scrape.add(TEST, &[("a", &"\"} 1\n\\"), ("b", &2)], f64::NAN));
        assert_eq!(Scrape::collect().to_string(), format!("{header}{}\n\n", r#"test{a="\"} 1\n\\",b="2"} NaN"#));
        collector.set(|scrape| scrape.add(PLAIN, &[], 7));
        assert_eq!(Scrape::collect().to_string(), "# HELP plain Another\n# TYPE plain counter\nplain 7\n\n");
        assert_eq!(FAMILIES, [TEST, PLAIN]);
        drop(collector);
        assert_eq!(Scrape::collect().to_string(), "");
    }
}
