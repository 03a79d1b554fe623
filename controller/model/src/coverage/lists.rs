//! Lists with commas in the options that select names. A request's list is split. A stored one, from a release before
//! 0.5.0, keeps its meaning and gets a finding. Record filters have no lists, because keys and headers contain commas.

use common::command;
use common::config::RouteSettings;
use common::ids::RouteName;
use common::route_options::{GivenOptions, Kind, RouteOption};
use common::shell::word;

use crate::condition::{Code, Condition};
use crate::pattern_syntax::{is_list, split_lists};

/// Whether the option's values are patterns for names.
pub fn takes_lists(option: &RouteOption) -> bool {
    option.kind == Kind::Patterns && option.value_name.is_none()
}

pub fn split_options(options: &mut GivenOptions) {
    let GivenOptions { shorter_retention, subjects, schema_topics, schemaless_topics, .. } = options;
    for patterns in [shorter_retention, subjects, schema_topics, schemaless_topics].into_iter().flatten() {
        *patterns = split_lists(patterns);
    }
}

pub fn split_settings(mut settings: RouteSettings) -> RouteSettings {
    for (_, patterns) in name_patterns(&mut settings) {
        *patterns = split_lists(patterns);
    }
    settings
}

/// `is_group` tells whether a pattern names a group, whose id can contain a comma.
pub fn stored(route: &RouteName, mut settings: RouteSettings, is_group: impl Fn(&str) -> bool) -> Vec<Condition> {
    let finding = |(flag, patterns): (&str, &mut Vec<String>)| {
        let list = patterns.iter().find(|pattern| is_list(pattern) && !is_group(pattern))?;
        let detail = format!("{flag} {} is stored as one pattern, which matches only names with a comma", word(list));
        let update = command!("replisome route update {}", route).with(flag, split_lists(patterns));
        Some(Condition::failed(Code::PatternComma, detail, format!("to make it a list: {update}")).on_route(route))
    };
    name_patterns(&mut settings).into_iter().filter_map(finding).collect()
}

fn name_patterns(settings: &mut RouteSettings) -> Vec<(&'static str, &mut Vec<String>)> {
    let RouteSettings { filter, groups, options, .. } = settings;
    let mut all = vec![
        ("--include", &mut filter.include),
        ("--exclude", &mut filter.exclude),
        ("--shorter-retention", &mut options.shorter_retention),
        ("--subjects", &mut options.subjects),
        ("--schema-topics", &mut options.schema_topics),
        ("--schemaless-topics", &mut options.schemaless_topics),
    ];
    if let Some(groups) = groups {
        all.extend([("--groups", &mut groups.include), ("--exclude-groups", &mut groups.exclude)]);
    }
    all
}

#[cfg(test)]
mod tests {
    use common::config::NameFilter;
    use common::route_options::{GivenSpec, RouteOptions, Value, all_options};

    use super::*;
    use crate::table::fixtures::settings;

    #[test]
    fn each_option_for_names_is_split_and_no_other() {
        let list = vec!["a,b".to_owned()];
        let mut given = GivenSpec::default();
        for option in all_options().filter(|option| option.kind == Kind::Patterns) {
            (option.set)(&mut given, Value::Patterns(list.clone()));
        }
        let filter = NameFilter { include: list.clone(), exclude: list.clone() };
        let options = RouteOptions::default().with(given.options.clone());
        let old = RouteSettings { groups: Some(filter.clone()), filter, options, ..settings() };
        let route = "r".parse().unwrap();
        let found = stored(&route, old.clone(), |_| false);
        assert_eq!(found.len(), all_options().filter(|option| takes_lists(option)).count());
        assert_eq!(found[0].remedy, "to make it a list: `replisome route update r --include a --include b`");

        let new = split_settings(old);
        split_options(&mut given.options);
        assert_eq!(new.options, RouteOptions::default().with(given.options));
        assert_eq!(new.options.keep_key, list);
        assert_eq!(stored(&route, new, |_| false), []);
    }
}
