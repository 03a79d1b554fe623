//! Speeds up searches in sorted rows. Reports and scans of the table go through them in order.

use std::cell::Cell;

/// The index after the last row that was found. It need not be valid.
#[derive(Debug, Default)]
pub(super) struct SearchHint(Cell<usize>);

impl SearchHint {
    /// Has the result of a binary search.
    pub fn search<T, K: Ord>(&self, rows: &[T], key: &K, key_of: impl Fn(&T) -> &K) -> Result<usize, usize> {
        let mut index = self.0.get();
        if rows.get(index).is_none_or(|row| key_of(row) != key) {
            index = rows.binary_search_by(|row| key_of(row).cmp(key))?;
        }
        self.0.set(index + 1);
        Ok(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_searches_does_not_change_their_results() {
        let rows = [1, 3, 5];
        let hint = SearchHint::default();
        for key in [1, 3, 5, 6, 3, 3, 4, 0, 5, 1] {
            assert_eq!(hint.search(&rows, &key, |row| row), rows.binary_search(&key));
        }
    }
}
