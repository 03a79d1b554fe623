//! The records that were compared last. They show which records arrived twice.
//!
//! Only their offsets are kept. A difference reads them again, once.

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;

use kafka::batch::Batch;
use kafka::error::Error;

use super::{Feed, Item, items};

/// How far the past reaches, and the steps in which it is forgotten.
const BYTES_MAX: usize = 64 << 20;
const PART_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub(super) struct Past {
    parts: VecDeque<Part>,
    bytes: usize,
    loaded_items: usize,
    /// Whether the next record continues the last part.
    is_continued: bool,
}

/// Successive records of the target that the source has too.
struct Part {
    offsets: Range<i64>,
    bytes: usize,
    items: Option<Vec<Item>>,
}

impl Past {
    pub fn push(&mut self, offsets: Range<i64>, bytes: usize) {
        match self.parts.back_mut() {
            Some(part) if self.is_continued && part.items.is_none() && part.bytes < PART_BYTES_MAX => {
                part.offsets.end = offsets.end;
                part.bytes += bytes;
            }
            _ => self.parts.push_back(Part { offsets, bytes, items: None }),
        }
        self.is_continued = true;
        self.bytes += bytes;
        while self.bytes > BYTES_MAX + PART_BYTES_MAX
            && let Some(part) = self.parts.pop_front()
        {
            self.bytes -= part.bytes;
            self.loaded_items -= part.items.map_or(0, |items| items.len());
        }
    }

    pub fn push_batch(&mut self, batch: &Batch) {
        // Its items may need more.
        let bytes = batch.size().max(batch.header.records.unsigned_abs() as usize * size_of::<Item>());
        self.push(batch.header.base_offset..batch.header.next_offset(), bytes);
    }

    /// Call it for records that only the target has.
    pub fn interrupt(&mut self) {
        self.is_continued = false;
    }

    pub fn loaded_items(&self) -> usize {
        self.loaded_items
    }

    /// The offsets of those records that were there before.
    pub async fn find(&mut self, wanted: &[Item], feed: &mut impl Feed) -> Result<HashSet<i64>, Error> {
        let mut found = HashSet::new();
        if wanted.is_empty() {
            return Ok(found);
        }
        let mut by_body: HashMap<u64, Vec<&Item>> = HashMap::new();
        wanted.iter().for_each(|item| by_body.entry(item.body).or_default().push(item));
        for part in &mut self.parts {
            if part.items.is_none() {
                let mut loaded = Vec::new();
                let load = |batch: &Batch| -> Result<(), Error> {
                    loaded.extend(items(batch)?.into_iter().filter(|item| part.offsets.contains(&item.offset)));
                    Ok(())
                };
                feed.reread(part.offsets.clone(), load).await?;
                self.loaded_items += loaded.len();
                feed.hold((self.loaded_items + wanted.len()) * size_of::<Item>());
                part.items = Some(loaded);
            }
            for item in part.items.iter().flatten() {
                let equal = by_body.get(&item.body).into_iter().flatten().filter(|wanted| wanted.matches(item));
                found.extend(equal.map(|wanted| wanted.offset));
            }
        }
        Ok(found)
    }
}
