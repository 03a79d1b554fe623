//! Judges a ledger by the committed records of its topics.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use replisome_tests::admin::Admin;
use replisome_tests::contents;

use super::applications::{ABORTED, TOPICS};

/// Keys and values, in the order of each partition.
pub type Entries = Vec<(String, String)>;

pub struct Books {
    pub debits: Entries,
    pub credits: Entries,
    pub balances: Entries,
    pub receipts: Entries,
}

/// Ids of transfers, or accounts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Harm {
    /// With only a debit or only a credit.
    pub torn_transfers: Vec<String>,
    /// Doubled or aborted.
    pub surplus_transfers: Vec<String>,
    /// Acknowledged before the time up to which the route has claimed to have everything.
    pub lost_transfers: Vec<String>,
    pub wrong_balances: Vec<String>,
    /// More receipts than credits, which can be none.
    pub surplus_receipts: Vec<String>,
    pub missing_receipts: Vec<String>,
}

impl Books {
    /// Reads the topics `LEDGER-…SUFFIX`. One that does not exist is empty.
    pub fn read(bootstrap: &str, ledger: &str, suffix: &str) -> Self {
        let existing = Admin::new(bootstrap).topics();
        let text = |bytes: Option<Vec<u8>>| String::from_utf8(bytes.expect("not null")).expect("text");
        let [debits, credits, balances, receipts] = TOPICS.map(|topic| {
            let topic = format!("{ledger}-{topic}{suffix}");
            let records = if existing.contains_key(&topic) { contents::read(bootstrap, &topic) } else { Vec::new() };
            records.into_iter().map(|record| (text(record.key), text(record.value))).collect()
        });
        Self { debits, credits, balances, receipts }
    }

    /// The applications must have read everything. `promised` has the transfers that must not be lost.
    pub fn harm<'a>(&self, promised: impl Iterator<Item = &'a String>) -> Harm {
        let [debits, credits, receipts] = [&self.debits, &self.credits, &self.receipts].map(counts);
        let ids = BTreeSet::from_iter(debits.keys().chain(credits.keys()).chain(receipts.keys()).copied());
        let select = |is_selected: fn(&str, [usize; 3]) -> bool| {
            let found = |id: &str| [&debits, &credits, &receipts].map(|counts| counts.get(id).copied().unwrap_or(0));
            ids.iter().filter(|id| is_selected(id, found(id))).map(ToString::to_string).collect()
        };
        let is_lost = |id: &&String| !debits.contains_key(id.as_str()) || !credits.contains_key(id.as_str());
        Harm {
            torn_transfers: select(|_, [debits, credits, _]| (debits == 0) != (credits == 0)),
            surplus_transfers: select(|id, [debits, credits, _]| id == ABORTED || debits > 1 || credits > 1),
            lost_transfers: promised.filter(is_lost).cloned().collect(),
            wrong_balances: self.wrong_balances(),
            surplus_receipts: select(|_, [_, credits, receipts]| receipts > credits),
            missing_receipts: select(|_, [_, credits, receipts]| receipts < credits),
        }
    }

    fn wrong_balances(&self) -> Vec<String> {
        let number = |text: &str| text.parse::<i64>().expect("an amount");
        let mut sums = BTreeMap::new();
        for (_, entry) in self.debits.iter().chain(&self.credits) {
            let (account, amount) = entry.split_once(' ').expect("an account and an amount");
            *sums.entry(account).or_insert(0) += number(amount);
        }
        let mut latest = BTreeMap::new();
        for (account, balance) in &self.balances {
            latest.insert(account.as_str(), number(balance));
        }
        let accounts = BTreeSet::from_iter(sums.keys().chain(latest.keys()).copied());
        accounts.into_iter().filter(|account| sums.get(account) != latest.get(account)).map(str::to_owned).collect()
    }
}

/// How often each key occurs.
pub fn counts(entries: &Entries) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for (key, _) in entries {
        *counts.entry(key.as_str()).or_default() += 1;
    }
    counts
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "transfers: {} torn, {} surplus, {} lost before the reported point; balances: {} wrong; \
             receipts: {} surplus, {} missing",
            self.torn_transfers.len(),
            self.surplus_transfers.len(),
            self.lost_transfers.len(),
            self.wrong_balances.len(),
            self.surplus_receipts.len(),
            self.missing_receipts.len(),
        )
    }
}
