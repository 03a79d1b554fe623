//! `replisome import`: takes over what another tool copies. Each key of its file is taken over, named in a note, or refused.
//!
//! ```text
//!          files ──> other_tools: clusters and routes ──> file for `replisome apply`
//!                                                            │ take-over-group
//! offsets of MirrorMaker 2 ──> positions ──> consumer group ─┘
//! ```

pub mod files;
pub mod positions;
mod states;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Subcommand;
use common::config::{ClientProperties, ClusterConfig, NameFilter};
use common::ids::TopicName;
use common::offsets::StartPosition;
use common::plural::{counted, counted_with};
use common::protection::Protection;
use common::route_options::{RouteOptions, RouteSpec};
use model::name_matcher::NameMatcher;

use super::apply::{FleetFile, Properties, RouteFile, TopicFile};
use crate::input::other_tools::{self, MirrorMaker2, PositionStore, Route, Setup};
use crate::input::properties_file;
use crate::output;
use crate::output::failure::Failure;
use files::Files;

/// How many topics a note names.
const NAMED_MAX: usize = 5;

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
    /// The routes of the file continue where MirrorMaker 2 has stopped. For this, its positions are committed as
    /// offsets of a consumer group on each source cluster. Notes name the keys that are not taken over.
    Mm2 {
        /// mm2.properties; or a KafkaMirrorMaker2 resource of Strimzi; or the connectors of Kafka Connect, as JSON or
        /// KafkaConnector resources, best with the properties file or the KafkaConnect resource of its workers
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        /// For Strimzi: the directory that has each key of a Secret as a file SECRET/KEY
        #[arg(long, value_name = "DIR", default_value = "/etc/replisome/secrets")]
        secrets_dir: String,
        /// Write only the file. Its routes do not continue at the positions of MirrorMaker 2
        #[arg(long)]
        no_offsets: bool,
        /// Treat this key as absent, such as one that is refused because it names Java code. Repeatable
        #[arg(long, value_name = "KEY")]
        ignore: Vec<String>,
    },
}

impl ImportCommand {
    pub fn run(self) -> Result<(), Failure> {
        let Tool::Mm2 { files: paths, secrets_dir, no_offsets, ignore } = self.tool;
        let names = Vec::from_iter(paths.iter().map(|path| path.display().to_string())).join(", ");
        let wrong = |wrong: Vec<String>| Failure::all(wrong.into_iter().map(|text| format!("{names}: {text}")));
        let contents = paths.iter().map(|path| {
            let wrong = |why: String| Failure::usage(format!("{}: {why}", path.display()));
            let bytes = properties_file::read(path).map_err(wrong)?;
            let path =
                path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(|error| wrong(error.to_string()))?;
            Ok((path.display().to_string(), bytes))
        });
        let contents = contents.collect::<Result<Vec<_>, Failure>>()?;
        let mut files = Files::parse(&contents, &secrets_dir).map_err(wrong)?;
        let ignored: Vec<String> = ignore.into_iter().filter(|key| files.ignore(key)).collect();
        let MirrorMaker2 { setup, positions, mut notes } = files.read().map_err(wrong)?;
        let mut fleet = converted(&setup, &files).map_err(wrong)?;
        if !ignored.is_empty() {
            notes.insert(0, format!("not taken over: {}: because of --ignore", ignored.join(", ")));
        }
        notes.extend(notes_on(&fleet, contents.iter().map(|(path, _)| path), &secrets_dir));
        notes.iter().for_each(|note| output::note(format!("note: {note}")));
        for (flow, store) in setup.routes.iter().zip(&positions) {
            let what = format!("{} to {}", flow.source, flow.target);
            let route = fleet.routes.get_mut(&flow.name()).expect("each flow is a route");
            if no_offsets {
                output::note(format!(
                    "note: {what}: because of --no-offsets, the route does not continue where MirrorMaker 2 has stopped"
                ));
            } else {
                let taken = take_positions((&flow.name(), route), &fleet.clusters, store, &what);
                taken.map_err(|error| Failure::new(error.exit, format!("{what}: {error}")))?;
            }
            if flow.starts_at_end {
                output::note(format!(
                    "note: {what}: because of auto.offset.reset=latest, partitions without a position skip the records that they \
                     have when the route is added; to copy them, remove start from the route"
                ));
            }
        }
        output::verbatim(fleet.to_text().trim_end())
    }
}

/// Lets a route continue at the positions of MirrorMaker 2, and says what was found.
fn take_positions(
    (name, route): (&str, &mut RouteFile),
    clusters: &BTreeMap<String, Properties>,
    store: &PositionStore,
    what: &str,
) -> Result<(), Failure> {
    let cluster = |name: &str| {
        let properties = ClientProperties(clusters[name].0.clone());
        let name = name.parse().map_err(|error| Failure::usage(format!("clusters: {error}")))?;
        Ok::<_, Failure>(ClusterConfig { name, properties })
    };
    let group = format!("mm2.{name}");
    let found = positions::take(&cluster(&route.source)?, &cluster(&route.target)?, store, &group)?;
    if found.may_run {
        output::note(format!(
            "note: {what}: it is not known whether the connector has stopped; if it runs, records arrive twice"
        ));
    }
    if let Some(example) = found.not_at_source.first() {
        output::note(format!(
            "note: {what}: left out: the positions of {}, such as {example}, that the source does not have or does not show to this \
             user",
            counted(found.not_at_source.len(), "partition")
        ));
    }
    if !found.next.is_empty() {
        let partitions = counted_with(found.next.len(), "partition", ["continues", "continue"]);
        output::note(format!("{what}: {partitions} where MirrorMaker 2 has stopped"));
        route.take_over_group = group;
    } else if found.not_at_source.is_empty() {
        let others = found.other_aliases.iter().map(|alias| format!(" (but for the alias {alias:?})"));
        output::note(format!(
            "note: {what}: MirrorMaker 2 has stored no positions for the alias {:?} in topic {}{}: {}",
            store.policy.source_alias,
            found.topics.join(" or "),
            others.collect::<String>(),
            if route.spec.start == StartPosition::Earliest {
                "everything is copied again"
            } else {
                "the route starts at the end"
            }
        ));
    }
    let filter = NameFilter { include: route.spec.include.clone(), exclude: route.spec.exclude.clone() };
    let selected = NameMatcher::new(&filter).map_err(Failure::usage)?;
    let selected = |topic: &&TopicName| selected.matches(topic);
    let new: Vec<&TopicName> = found.topics_without.iter().filter(selected).collect();
    if !new.is_empty() && !found.next.is_empty() {
        let names: Vec<&str> = new.iter().take(NAMED_MAX).map(|topic| topic.as_str()).collect();
        output::note(format!(
            "note: {what}: the route also copies {} without a position, such as {}; exclude those that MirrorMaker 2 left out",
            counted(new.len(), "topic"),
            names.join(", ")
        ));
    }
    let all: BTreeSet<&TopicName> = found.next.keys().map(|place| &place.topic).filter(selected).chain(new).collect();
    for (topic, target) in all.into_iter().filter_map(|topic| Some((topic, store.policy.exception(topic.as_str())?))) {
        output::note(format!("note: {what}: topic {topic} is copied to {target}, as the identity policy names it"));
        route.spec.exclude.push(regex::escape(topic.as_str()));
        route.topics.insert(topic.to_string(), TopicFile { target: Some(target), start: None });
    }
    Ok(())
}

/// The file for `replisome apply`. Secrets remain in the files.
///
/// # Errors
/// Why the routes would not copy what the tool copies.
pub fn converted(setup: &Setup, files: &Files) -> Result<FleetFile, Vec<String>> {
    let (mut fleet, mut wrong) = (FleetFile::default(), setup.refusals.clone());
    for (name, connection) in &setup.clusters {
        let properties = other_tools::without_secrets(connection, |entry| {
            if entry.value.contains("${") {
                wrong.push(format!(
                    "{}: it has a secret beside a reference: give the secret as a reference, too",
                    entry.key
                ));
            }
            files.reference(entry)
        });
        fleet.clusters.insert(name.clone(), Properties(properties));
    }
    for flow in &setup.routes {
        let Route { source, target, include, exclude, groups, exclude_groups, rename, starts_at_end, .. } = flow;
        // The groups with the positions. At the target, a copy would be taken for those of another flow.
        let own_groups =
            (!flow.declined.contains(&Protection::Groups)).then(|| format!(r"mm2\.{}-.*", regex::escape(source)));
        let named = |target: &String| TopicFile { target: Some(target.clone()), start: None };
        let route = RouteFile {
            topics: flow.topics.iter().map(|(topic, target)| (topic.clone(), named(target))).collect(),
            declined: flow.declined.clone(),
            spec: RouteSpec {
                include: include.clone(),
                exclude: exclude.clone(),
                groups: groups.clone(),
                exclude_groups: exclude_groups.iter().cloned().chain(own_groups).collect(),
                rename: rename.clone().unwrap_or_default(),
                start: if *starts_at_end { StartPosition::Latest } else { StartPosition::Earliest },
                options: RouteOptions { follow_settings: !flow.leaves_settings, ..RouteOptions::default() }
                    .with_record_filter(flow.record_filter.clone()),
                ..RouteSpec::default()
            },
            ..RouteFile::between(source.clone(), target.clone())
        };
        if fleet.routes.insert(flow.name(), route).is_some() {
            wrong.push(format!(
                "two flows would become route {}: import them from separate files, and rename one route",
                flow.name()
            ));
        }
    }
    if wrong.is_empty() { Ok(fleet) } else { Err(wrong) }
}

/// What the user must know or do before the file is applied.
fn notes_on<'a>(fleet: &FleetFile, paths: impl Iterator<Item = &'a String>, secrets_dir: &str) -> Vec<String> {
    let text = fleet.to_text();
    let mistakes = FleetFile::parse(&text, &BTreeSet::new()).err().into_iter().flatten();
    let mut notes: Vec<String> =
        mistakes.map(|mistake| format!("correct this before you apply the file: {mistake}")).collect();
    if fleet.routes.is_empty() {
        notes.push("MirrorMaker 2 copies nothing with this file: no SOURCE->TARGET.enabled is true".to_owned());
    }
    for (name, route) in &fleet.routes {
        let spec = &route.spec;
        if spec.groups.is_empty() && !route.declined.contains(&Protection::Groups) {
            notes.push(if spec.rename.is_empty() && spec.options.record_filter().is_empty() {
                format!(
                    "route {name}: as a standby, it commits at the target the offsets of the groups that read its topics, \
                     except exclude-groups, which MirrorMaker 2 did not; if no application moves there, set purpose = \"feed\""
                )
            } else {
                format!("route {name}: it is a feed, and keeps no groups; if applications move to its target, set purpose = \"standby\"")
            });
        }
        if !route.topics.is_empty() || route.spec.rename.contains("{1}") {
            notes.push(format!(
                "route {name}: topics was rewritten for RegexRouter; a dot within a name now matches only a dot"
            ));
        }
    }
    for path in paths.filter(|path| text.contains(&format!("${{file:{path}:"))) {
        notes.push(format!("secrets stay in {path}: each controller and worker needs this file, or other references"));
    }
    if text.contains(&format!("${{file:{secrets_dir}/")) {
        notes.push(format!(
            "this command, and each controller and worker, needs the files in {secrets_dir} that the clusters refer to"
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn imported(more: &str) -> Result<FleetFile, Vec<String>> {
        let given = format!(
            "clusters = west, east\nwest.bootstrap.servers = w:1\neast.bootstrap.servers = e:1\nwest->east.enabled = true\n{more}"
        );
        let files = Files::parse(&[("/etc/mm2.properties".to_owned(), given.into_bytes())], "")?;
        let text = converted(&files.read()?.setup, &files)?.to_text();
        assert!(!text.contains("c4nary"), "{text}");
        FleetFile::parse(&text, &BTreeSet::new())
    }

    #[test]
    fn a_configuration_becomes_a_file_that_can_be_applied_without_secrets() {
        let more = "east.sasl.jaas.config = c4nary\nssl.truststore.password = c4nary\nwest->east.topics = orders.*\n\
                    sync.group.offsets.enabled = true\ngroups.exclude = test\nwest.consumer.auto.offset.reset = latest";
        let fleet = imported(more).unwrap();
        let east = &fleet.clusters["east"].0;
        assert_eq!(east["sasl.jaas.config"], "${file:/etc/mm2.properties:east.sasl.jaas.config}");
        assert_eq!(east["ssl.truststore.password"], "${file:/etc/mm2.properties:ssl.truststore.password}");
        let route = &fleet.routes["west-east"];
        assert_eq!((route.spec.rename.as_str(), route.spec.start), ("west.{topic}", StartPosition::Latest));
        assert!(route.spec.include == ["orders.*"] && route.spec.groups == [".*"], "{route:?}");
        assert_eq!(route.spec.exclude_groups, ["test", r"mm2\.west-.*"]);
    }

    #[test]
    fn references_in_a_login_stay_where_they_are_followed() {
        let login = |password| {
            format!(
                r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="${{os:U}}" password="{password}";"#
            )
        };
        let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
        let file = |password| {
            format!(
                "config.providers = os\nconfig.providers.os.class = {class}\neast.sasl.jaas.config = {}",
                login(password)
            )
        };
        let east = imported(&file("${os:P}")).unwrap().clusters.remove("east").unwrap().0;
        assert!(east["sasl.jaas.config"] == login("${os:P}") && east["config.providers.os.class"] == class, "{east:?}");
        let refused = imported(&file("c4nary")).unwrap_err().concat();
        assert!(refused.contains("a secret beside a reference") && !refused.contains("c4nary"), "{refused}");
    }
}
