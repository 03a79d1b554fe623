//! Reads a whole list. An operator can give a registry any limit for one response, and the response does not show it.

use std::collections::BTreeSet;

use kafka_core::error::{Error, ErrorKind};

/// Apicurio cuts a list at this length, and has no pages.
const UNPAGED_LENGTH_MAX: usize = 1_000;

pub struct List<T> {
    pub items: BTreeSet<T>,
    pub is_complete: bool,
    /// How many responses have added items.
    pub pages: usize,
}

/// Requests the pages by their offsets, until one adds nothing or the caller `has_enough`, which bounds the list.
pub fn read<T: Ord>(
    mut page_at: impl FnMut(usize) -> Result<Vec<T>, Error>,
    has_enough: impl Fn(&BTreeSet<T>) -> bool,
) -> Result<List<T>, Error> {
    let mut list = List { items: BTreeSet::new(), is_complete: false, pages: 0 };
    let mut offset = 0;
    while !has_enough(&list.items) {
        let known = list.items.len();
        match page_at(offset) {
            Ok(page) if page.is_empty() => return Ok(List { is_complete: true, ..list }),
            Ok(page) => {
                offset += page.len();
                list.items.extend(page);
            }
            Err(error) if offset > 0 && error.kind == ErrorKind::InvalidConfig => {}
            Err(error) => return Err(error),
        }
        if list.items.len() == known {
            // The registry ignores the offset, or refuses it.
            return Ok(List { is_complete: known != UNPAGED_LENGTH_MAX, ..list });
        }
        list.pages += 1;
    }
    Ok(list)
}

pub fn with_offset(path: &str, offset: usize) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    if offset == 0 { path.to_owned() } else { format!("{path}{separator}offset={offset}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The length of the list, and whether it is complete.
    fn outcome(page_at: impl FnMut(usize) -> Result<Vec<usize>, Error>) -> Result<(usize, bool), Error> {
        read(page_at, |items| items.len() >= 5_000).map(|list| (list.items.len(), list.is_complete))
    }

    #[test]
    fn a_list_is_complete_with_any_limit() {
        for limit in [1, 7, 1_000, usize::MAX] {
            for length in [0, 1, 14, 1_000, 2_001] {
                let found = outcome(|offset| Ok((offset..length).take(limit).collect()));
                assert_eq!(found, Ok((length, true)), "limit {limit}");
            }
        }
    }

    #[test]
    fn without_pages_only_a_list_of_apicurios_length_is_cut() {
        for (length, is_complete) in [(3, true), (1_000, false), (2_000, true)] {
            assert_eq!(outcome(|_| Ok((0..length).collect())), Ok((length, is_complete)));
        }
    }

    #[test]
    fn a_failed_page_is_not_the_end_unless_the_offset_is_refused() {
        let second_fails = |kind| outcome(|offset| if offset == 0 { Ok(vec![0]) } else { Err(Error::new(kind, "no")) });
        assert!(second_fails(ErrorKind::Unreachable).is_err());
        assert_eq!(second_fails(ErrorKind::InvalidConfig), Ok((1, true)));
    }

    #[test]
    fn an_endless_list_ends_at_the_bound() {
        assert_eq!(outcome(|offset| Ok(vec![offset])), Ok((5_000, false)));
    }
}
