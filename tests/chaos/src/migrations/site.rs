//! The three sites, and the routes between them.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Site {
    West,
    East,
    North,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Route {
    pub source: Site,
    pub target: Site,
}

impl Site {
    pub const ALL: [Self; 3] = [Self::West, Self::East, Self::North];

    pub const fn to(self, target: Self) -> Route {
        Route { source: self, target }
    }
}

impl Route {
    /// The route along which applications move.
    pub const MAIN: Self = Site::West.to(Site::East);

    pub fn reverse(self) -> Self {
        self.target.to(self.source)
    }

    /// The sites that get records through this route: its target, and the third site if the target feeds it.
    pub fn downstream(self, routes: &[Self]) -> Vec<Site> {
        let onward = routes.iter().filter(|next| next.source == self.target && next.target != self.source);
        onward.map(|next| next.target).chain([self.target]).collect()
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(["west", "east", "north"][*self as usize])
    }
}
