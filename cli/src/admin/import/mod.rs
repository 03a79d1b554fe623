//! `replisome import`: takes over what another tool copies.
//!
//! ```text
//! mm2.properties ──> other_tools: clusters and routes ──> file for `replisome apply`
//!                                                            │ take-over-group
//! offsets of MirrorMaker 2 ──> positions ──> consumer group ─┘
//! ```

pub mod positions;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use common::config::{ClientProperties, ClusterConfig};

use super::apply::{FleetFile, Properties, RouteFile};
use crate::failure::Failure;
use crate::other_tools::{self, Route, Setup};
use crate::output;

/// Take over what another tool copies
#[derive(clap::Args)]
pub struct ImportCommand {
    #[command(subcommand)]
    tool: Tool,
}

#[derive(Subcommand)]
enum Tool {
    /// Turn the configuration of MirrorMaker 2 into a file for `replisome apply`
    ///
    /// The routes of the file continue where MirrorMaker 2 has stopped. For this, its positions are stored as offsets of a
    /// consumer group on each source cluster.
    #[command(after_help = "\
Example:\n  1. Stop MirrorMaker 2.\n  2. replisome import mm2 mm2.properties > fleet.toml\n  3. replisome apply -f fleet.toml")]
    Mm2 {
        /// The file that MirrorMaker 2 was started with
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Write only the file. Its routes copy everything again
        #[arg(long)]
        no_offsets: bool,
    },
}

impl ImportCommand {
    pub fn run(self) -> Result<(), Failure> {
        let Tool::Mm2 { file, no_offsets } = self.tool;
        let path = fs::canonicalize(&file).and_then(|path| Ok((fs::read(&path)?, path)));
        let (bytes, path) = path.map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
        let wrong =
            |wrong: Vec<String>| Failure::all(wrong.into_iter().map(|text| format!("{}: {text}", file.display())));
        let properties = kafka::properties::PropertiesFile::parse(&bytes).map_err(wrong)?.properties.0;
        let none = || vec!["is no configuration of MirrorMaker 2: it needs `clusters` and their addresses".to_owned()];
        let setup = other_tools::of_mirror_maker_2(&properties).ok_or_else(|| wrong(none()))?;
        let mut fleet = converted(&setup, &properties, &path);
        if fleet.routes.is_empty() {
            output::note("note: MirrorMaker 2 copies nothing with this file: no SOURCE->TARGET.enabled is true");
        }
        for route in fleet.routes.values_mut().filter(|_| !no_offsets) {
            let group = format!("mm2.{}-{}", route.source, route.target);
            let cluster = |name: &str| cluster(&fleet.clusters, name);
            let (source, target) = (cluster(&route.source)?, cluster(&route.target)?);
            let found = positions::take(&source, &target, &properties, &group);
            let what = format!("{} to {}", route.source, route.target);
            match found.map_err(|error| Failure { text: format!("{what}: {}", error.text), ..error })? {
                0 => output::note(format!(
                    "note: {what}: MirrorMaker 2 has stored no positions: everything is copied again"
                )),
                count => {
                    output::note(format!("{what}: {count} partitions continue where MirrorMaker 2 has stopped"));
                    route.take_over_group = group;
                }
            }
        }
        let text = fleet.to_text();
        if text.contains(&format!("${{file:{}:", path.display())) {
            output::note(format!(
                "note: secrets stay in {}: each controller and worker needs this file, or other references",
                path.display()
            ));
        }
        output::result(text.trim_end())
    }
}

fn cluster(clusters: &std::collections::BTreeMap<String, Properties>, name: &str) -> Result<ClusterConfig, Failure> {
    let properties = clusters.get(name).cloned().unwrap_or_default();
    let name = name.parse().map_err(|error| Failure::usage(format!("clusters: {name}: {error}")))?;
    Ok(ClusterConfig { name, properties: ClientProperties(properties.0) })
}

/// The file for `replisome apply`. Secrets remain in the file at `path`.
pub fn converted(setup: &Setup, given: &other_tools::Properties, path: &Path) -> FleetFile {
    let mut fleet = FleetFile::default();
    for (name, properties) in &setup.clusters {
        let refer = |key: &str| {
            let own = format!("{name}.{key}");
            let key = if given.contains_key(&own) { &own } else { key };
            format!("${{file:{}:{key}}}", path.display())
        };
        let mut connection = other_tools::connection(properties, refer);
        connection
            .extend(properties.get_key_value("bootstrap.servers").map(|(key, value)| (key.clone(), value.clone())));
        fleet.clusters.insert(name.clone(), Properties(connection));
    }
    for Route { source, target, include, exclude, groups, exclude_groups, rename } in &setup.routes {
        let route = RouteFile {
            include: include.clone(),
            exclude: exclude.clone(),
            groups: groups.clone(),
            exclude_groups: exclude_groups.clone(),
            rename: rename.clone().unwrap_or_default(),
            ..RouteFile::between(source.clone(), target.clone())
        };
        fleet.routes.insert(format!("{source}-{target}"), route);
    }
    fleet
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_configuration_becomes_a_file_that_can_be_applied_without_secrets() {
        let given = "clusters = west, east\nwest.bootstrap.servers = w:1\neast.bootstrap.servers = e:1\n\
                     east.sasl.jaas.config = c4nary\nssl.truststore.password = c4nary\n\
                     west->east.enabled = true\nwest->east.topics = orders.*\nsync.group.offsets.enabled = true\n";
        let properties = kafka::properties::PropertiesFile::parse(given.as_bytes()).expect("a file").properties.0;
        let setup = other_tools::of_mirror_maker_2(&properties).expect("of MirrorMaker 2");
        let text = converted(&setup, &properties, Path::new("/etc/mm2.properties")).to_text();
        assert!(!text.contains("c4nary"), "{text}");
        let fleet = FleetFile::parse(&text, &BTreeSet::new()).expect("a valid file");
        let east = &fleet.clusters["east"].0;
        assert_eq!(east["sasl.jaas.config"], "${file:/etc/mm2.properties:east.sasl.jaas.config}");
        assert_eq!(east["ssl.truststore.password"], "${file:/etc/mm2.properties:ssl.truststore.password}");
        let route = &fleet.routes["west-east"];
        assert_eq!((route.rename.as_str(), &route.include[..]), ("west.{topic}", &["orders.*".to_owned()][..]));
        assert_eq!(route.groups, [".*"]);
    }
}
