//! The part of a list that a request asks for. Pure.

/// Counts the rows of a list, and tells which of them belong in the reply.
pub struct Page {
    skip: u32,
    /// 0 for all.
    limit: u32,
    /// How many rows were counted.
    pub total: u32,
}

impl Page {
    pub fn new(skip: u32, limit: u32) -> Self {
        Self { skip, limit, total: 0 }
    }

    /// Counts the next row. Returns whether it is on the page.
    pub fn takes_next(&mut self) -> bool {
        let place = self.total.checked_sub(self.skip);
        self.total += 1;
        place.is_some_and(|place| self.limit == 0 || place < self.limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_takes_its_rows_and_counts_all() {
        for (skip, limit, expected) in
            [(0, 0, &[0, 1, 2, 3][..]), (1, 2, &[1, 2]), (3, 0, &[3]), (3, u32::MAX, &[3]), (u32::MAX, 1, &[])]
        {
            let mut page = Page::new(skip, limit);
            assert_eq!(Vec::from_iter((0..4).filter(|_| page.takes_next())), expected);
            assert_eq!(page.total, 4);
        }
    }
}
