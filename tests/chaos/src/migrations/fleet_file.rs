//! The routes of a file for `apply`, and the operator's edits. Pure.

use toml::{Table, Value};

#[derive(Clone, PartialEq, Debug)]
pub struct FleetFile {
    clusters: Table,
    routes: Table,
}

impl FleetFile {
    pub fn parse(text: &str) -> Result<Self, String> {
        let file: Table = text.parse().map_err(|error| format!("the export is no TOML: {error}\n{text}"))?;
        let table = |key: &str| file.get(key).and_then(Value::as_table).cloned().unwrap_or_default();
        Ok(Self { clusters: table("clusters"), routes: table("routes") })
    }

    pub fn to_text(&self) -> String {
        let tables = [("clusters", &self.clusters), ("routes", &self.routes)];
        Table::from_iter(tables.map(|(key, table)| (key.to_owned(), Value::Table(table.clone())))).to_string()
    }

    pub fn route_names(&self) -> Vec<&String> {
        self.routes.keys().collect()
    }

    /// Only the routes of one migration.
    pub fn with_prefix(mut self, prefix: &str) -> Self {
        self.routes.retain(|name, _| name.starts_with(prefix));
        self
    }

    /// The routes of one migration are those of `own`, and the others stay.
    pub fn replacing(mut self, prefix: &str, own: &Self) -> Self {
        self.routes.retain(|name, _| !name.starts_with(prefix));
        self.routes.extend(own.routes.clone());
        self
    }

    /// A new route with a late start would leave out records once more.
    pub fn remove_start(&mut self, name: &str) {
        self.route(name).remove("start");
    }

    pub fn rename(&mut self, name: &str, new_name: &str) {
        let route = self.routes.remove(name).expect("the export has the route");
        self.routes.insert(new_name.to_owned(), route);
    }

    /// Moves a topic to a new route, which copies the same records and no groups.
    pub fn split(&mut self, name: &str, new_name: &str, topic: &str, target_topic: &str) {
        let route = self.route(name);
        let mut new_route = route.clone();
        let excluded = route.get_mut("exclude").and_then(Value::as_array_mut).expect("each route excludes topics");
        excluded.push(topic.into());
        new_route.retain(|key, _| {
            ["source", "target", "pool", "provenance", "keep-", "drop-"].iter().any(|kept| key.starts_with(kept))
        });
        let settings = Table::from_iter([("target".to_owned(), target_topic.into())]);
        new_route.insert("topics".to_owned(), Table::from_iter([(topic.to_owned(), settings.into())]).into());
        self.routes.insert(new_name.to_owned(), new_route.into());
    }

    fn route(&mut self, name: &str) -> &mut Table {
        self.routes.get_mut(name).and_then(Value::as_table_mut).expect("the export has the route")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_file_has_the_current_routes_of_other_migrations() {
        let file = |text: &str| FleetFile::parse(text).unwrap();
        let old = file("[routes]\na-r = {}\nb-r = {}").with_prefix("a-");
        let current = file("[routes]\na-r = { paused = true }\na-back = {}\nb-r = { paused = true }");
        assert_eq!(file(&current.replacing("a-", &old).to_text()), file("[routes]\na-r = {}\nb-r = { paused = true }"));
    }
}
