//! Splits the content of a command into log entries of limited size, so that no entry delays others for long.

use crate::state::stored::Item;

/// The maximum number of items per entry. Applying them takes milliseconds.
const ITEMS_MAX: usize = 5_000;

/// The maximum size of the items per entry. The whole entry stays below 128 KiB, which take 100 ms at 10 Mbit/s.
const BYTES_MAX: usize = 120_000;

/// Splits items into entries. `weight` is the number that an item counts for. An item above the limit gets its own
/// entry.
pub(crate) fn entries<T: Item>(items: Vec<T>, weight: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut entries: Vec<Vec<T>> = Vec::new();
    let mut count = usize::MAX;
    let mut bytes = usize::MAX;
    for item in items {
        let more = weight(&item);
        let size = item.stored_len();
        count = count.saturating_add(more);
        bytes = bytes.saturating_add(size);
        if count > ITEMS_MAX || bytes > BYTES_MAX {
            entries.push(Vec::new());
            (count, bytes) = (more, size);
        }
        entries.last_mut().expect("the first item begins an entry").push(item);
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Item for usize {
        fn stored_len(&self) -> usize {
            1
        }
    }

    impl Item for String {
        fn stored_len(&self) -> usize {
            self.len()
        }
    }

    #[test]
    fn items_are_split_by_count_and_size_without_loss() {
        assert_eq!(entries(Vec::<usize>::new(), |_| 1), Vec::<Vec<usize>>::new());
        let many: Vec<usize> = (0..12_000).collect();
        let cut = entries(many.clone(), |_| 1);
        assert_eq!(cut.iter().map(Vec::len).collect::<Vec<_>>(), [5_000, 5_000, 2_000]);
        assert_eq!(cut.concat(), many);
        let heavy = entries(vec![3_000usize, 3_000, 9_000, 1], |weight| *weight);
        assert_eq!(heavy, [vec![3_000], vec![3_000], vec![9_000], vec![1]]);
        let long = vec!["x".repeat(36_000); 7];
        let cut = entries(long, |_| 1);
        assert_eq!(cut.iter().map(Vec::len).collect::<Vec<_>>(), [3, 3, 1]);
    }
}
