//! The records that were compared last. They show which records arrived twice.

use std::collections::{HashMap, HashSet, VecDeque};

use kafka::batch::Batch;
use kafka::error::Error;

use super::{Item, items};

/// How much is kept, in bytes.
const BYTES_MAX: usize = 64 << 20;
const ITEMS_MAX: usize = 1 << 10;

#[derive(Default)]
pub(super) struct Past {
    parts: VecDeque<Part>,
    bytes: usize,
}

enum Part {
    /// Decompressed only if there is a difference.
    Batch(Batch),
    Items(Vec<Item>),
}

impl Part {
    fn bytes(&self) -> usize {
        match self {
            // Its items may need more.
            Self::Batch(batch) => batch.size().max(batch.header.records.unsigned_abs() as usize * size_of::<Item>()),
            Self::Items(items) => items.len() * size_of::<Item>(),
        }
    }
}

impl Past {
    pub fn push(&mut self, item: Item) {
        match self.parts.back_mut() {
            Some(Part::Items(items)) if items.len() < ITEMS_MAX => items.push(item),
            _ => self.parts.push_back(Part::Items(vec![item])),
        }
        self.grow(size_of::<Item>());
    }

    pub fn push_batch(&mut self, batch: Batch) {
        let part = Part::Batch(batch);
        let bytes = part.bytes();
        self.parts.push_back(part);
        self.grow(bytes);
    }

    fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        while self.bytes > BYTES_MAX
            && let Some(part) = self.parts.pop_front()
        {
            self.bytes -= part.bytes();
        }
    }

    /// The offsets of those records that were there before.
    pub fn find(&mut self, wanted: &[Item]) -> Result<HashSet<i64>, Error> {
        let mut found = HashSet::new();
        if wanted.is_empty() {
            return Ok(found);
        }
        let mut by_body: HashMap<u64, Vec<&Item>> = HashMap::new();
        wanted.iter().for_each(|item| by_body.entry(item.body).or_default().push(item));
        for part in &mut self.parts {
            if let Part::Batch(batch) = part {
                let items = Part::Items(items(batch)?);
                self.bytes = self.bytes - part.bytes() + items.bytes();
                *part = items;
            }
            let Part::Items(items) = part else { continue };
            for item in items {
                let equal = by_body.get(&item.body).into_iter().flatten().filter(|wanted| wanted.matches(item));
                found.extend(equal.map(|wanted| wanted.offset));
            }
        }
        Ok(found)
    }
}
