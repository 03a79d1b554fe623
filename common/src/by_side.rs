//! A pair of values for the two clusters of a route.

use std::ops::{Index, IndexMut};

use crate::reason::Side;

/// One value for the source and one for the target. A `Side` indexes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct BySide<T> {
    pub source: T,
    pub target: T,
}

impl<T> BySide<T> {
    /// Calls the function for the source first.
    pub fn from_fn(mut value_of: impl FnMut(Side) -> T) -> Self {
        Self { source: value_of(Side::Source), target: value_of(Side::Target) }
    }

    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> BySide<U> {
        BySide { source: convert(self.source), target: convert(self.target) }
    }

    pub fn as_ref(&self) -> BySide<&T> {
        BySide { source: &self.source, target: &self.target }
    }

    /// The value of this side, and that of the other one.
    pub fn split_mut(&mut self, side: Side) -> (&mut T, &mut T) {
        match side {
            Side::Source => (&mut self.source, &mut self.target),
            Side::Target => (&mut self.target, &mut self.source),
        }
    }
}

impl<T> Index<Side> for BySide<T> {
    type Output = T;

    fn index(&self, side: Side) -> &T {
        match side {
            Side::Source => &self.source,
            Side::Target => &self.target,
        }
    }
}

impl<T> IndexMut<Side> for BySide<T> {
    fn index_mut(&mut self, side: Side) -> &mut T {
        match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        }
    }
}
