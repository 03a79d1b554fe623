//! The rows of an assignment table, by partition and route. A lookup without a route never chooses between running routes.

use std::collections::BTreeMap;
use std::ops::Index;

use super::{Place, Row};

/// Ordered by partition, and then by route.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rows(BTreeMap<(Place, String), Row>);

impl Rows {
    /// The row of a partition in one route.
    pub fn in_route(&self, route: &str, place: &Place) -> Option<&Row> {
        self.0.get(&(place.clone(), route.to_owned()))
    }

    /// The rows of a partition in all routes. Paused rows, such as those of a switched route, count only if there are no others.
    pub fn current(&self, place: &Place) -> Vec<&Row> {
        let all = self.0.range((place.clone(), String::new())..).take_while(|((own, _), _)| own == place);
        let (paused, others): (Vec<_>, Vec<_>) = all.map(|(_, row)| row).partition(|row| row.state == "paused");
        if others.is_empty() { paused } else { others }
    }

    /// The only [current](Self::current) row of a partition.
    ///
    /// # Panics
    /// If there are several.
    #[track_caller]
    pub fn get(&self, place: &Place) -> Option<&Row> {
        let mut rows = self.current(place);
        assert!(rows.len() <= 1, "several routes have {place:?}; select one with `of_route`: {rows:#?}");
        rows.pop()
    }

    pub fn contains_key(&self, place: &Place) -> bool {
        !self.current(place).is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Place, &Row)> {
        self.0.iter().map(|((place, _), row)| (place, row))
    }

    pub fn keys(&self) -> impl Iterator<Item = &Place> {
        self.0.keys().map(|(place, _)| place)
    }

    pub fn values(&self) -> impl Iterator<Item = &Row> {
        self.0.values()
    }

    pub fn into_values(self) -> impl Iterator<Item = Row> {
        self.0.into_values()
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&Place, &Row) -> bool) {
        self.0.retain(|(place, _), row| keeps(place, row));
    }
}

impl Index<&Place> for Rows {
    type Output = Row;

    #[track_caller]
    fn index(&self, place: &Place) -> &Row {
        self.get(place).unwrap_or_else(|| panic!("no route has {place:?}: {self:#?}"))
    }
}

impl FromIterator<(Place, Row)> for Rows {
    fn from_iter<I: IntoIterator<Item = (Place, Row)>>(rows: I) -> Self {
        Self(rows.into_iter().map(|(place, row)| ((place, row.route.clone()), row)).collect())
    }
}

impl IntoIterator for Rows {
    type Item = (Place, Row);
    type IntoIter = Box<dyn Iterator<Item = Self::Item>>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.0.into_iter().map(|((place, _), row)| (place, row)))
    }
}

impl<'a> IntoIterator for &'a Rows {
    type Item = (&'a Place, &'a Row);
    type IntoIter = Box<dyn Iterator<Item = Self::Item> + 'a>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.iter())
    }
}
