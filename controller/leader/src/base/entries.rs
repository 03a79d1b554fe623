//! Splits the content of a command into log entries of limited size, so that no entry delays others for long.

use model::table::stored::Item;

/// The maximum number of items per entry. Applying them takes milliseconds.
const ITEMS_MAX: usize = 5_000;

/// The maximum size of the items per entry. The whole entry stays below 128 KiB, which take 100 ms at 10 Mbit/s.
const BYTES_MAX: usize = 120_000;

/// Splits items into entries. `weight` is the number that an item counts for. An item above the limit gets its own
/// entry.
pub fn entries<T: Item>(items: Vec<T>, weight: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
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

    #[derive(Clone, PartialEq, Debug)]
    struct Small(usize);

    impl Item for Small {
        fn stored_len(&self) -> usize {
            1
        }
    }

    #[derive(Clone)]
    struct Large;

    impl Item for Large {
        fn stored_len(&self) -> usize {
            36_000
        }
    }

    #[test]
    fn items_are_split_by_count_and_size_without_loss() {
        assert_eq!(entries(Vec::<Small>::new(), |_| 1), Vec::<Vec<Small>>::new());
        let many = Vec::from_iter((0..12_000).map(Small));
        let cut = entries(many.clone(), |_| 1);
        assert_eq!(cut.iter().map(Vec::len).collect::<Vec<_>>(), [5_000, 5_000, 2_000]);
        assert_eq!(cut.concat(), many);
        let heavy = entries([3_000, 3_000, 9_000, 1].map(Small).into(), |item: &Small| item.0);
        assert_eq!(heavy, [[Small(3_000)], [Small(3_000)], [Small(9_000)], [Small(1)]]);
        let cut = entries(vec![Large; 7], |_| 1);
        assert_eq!(cut.iter().map(Vec::len).collect::<Vec<_>>(), [3, 3, 1]);
    }
}
