use proto::v1;

use super::*;
use crate::table::Risk;

fn on(topic: &str, code: Code) -> Condition {
    Condition::failed(code, format!("topic {topic} is wrong"), "mend it")
        .on_route("r")
        .on_topic(&topic.parse().unwrap())
}

#[test]
fn one_condition_is_in_each_view() {
    let conditions = [on("a", Code::CopiesDeleted)];
    let [condition] = &conditions;
    let problem = &problems(&conditions)[0];
    assert_eq!([&problem.code, &problem.severity], ["copies-deleted", "critical"]);
    assert_eq!(problem.what, "route r: topic a is wrong");
    let check = condition.check().unwrap();
    assert_eq!([&check.code, &check.subject, &check.risk], ["copies-deleted", "records", "lost-records"]);
    let row = &condition.plan_rows()[0];
    assert_eq!([&row.code, &row.topic, &row.detail], ["copies-deleted", "a", "topic a is wrong; mend it"]);
    let route =
        |name: &str| v1::Route { name: name.into(), topics: 1, lag_state: "current".into(), ..Default::default() };
    let mut routes = [route("q"), route("r")];
    add_outlook(&mut routes, &conditions);
    let [healthy, harmed] = routes.map(|route| route.failover_outlook().unwrap());
    assert!(healthy.starts_with("would lose 0 records"), "{healthy}");
    assert!(harmed.starts_with("would lose the copies that"), "{harmed}");
}

#[test]
fn an_unknown_state_is_at_most_a_warning_and_an_ok_one_is_no_problem() {
    assert_eq!(Condition::unknown(Code::StaleKeys, "timeout").severity(), Some(Severity::Warning));
    assert_eq!(Condition::ok(Code::StaleKeys, "none").problem(), None);
}

#[test]
fn topics_with_one_cause_are_one_condition() {
    let code = Code::TargetKeepsLess;
    let merged =
        merge_topics(vec![on("a", code), on("b", Code::StaleKeys), on("c", code), on("d", code).on_route("s")]);
    let details = Vec::from_iter(merged.iter().map(|condition| &condition.detail));
    assert_eq!(details, ["topic a is wrong (likewise 1 other topic: c)", "topic b is wrong", "topic d is wrong"]);
    assert_eq!(merged[0].problem().unwrap().topics, ["a", "c"]);
    assert_eq!(merged[0].remedy, "mend it; for each topic: `replisome route plan r`");
}

#[test]
fn only_a_known_result_for_its_topic_replaces_a_failure() {
    let code = Code::TargetKeepsLess;
    let stays = |fresh: Condition| refresh(vec![on("a", code)], vec![fresh]).contains(&on("a", code));
    assert!(stays(Condition::unknown(code, "timeout")));
    assert!(stays(on("b", code)));
    assert!(stays(Condition::ok(Code::StaleKeys, "")));
    assert!(!stays(Condition::ok(code, "")));
}

#[test]
fn a_found_problem_stays_until_all_its_topics_have_a_result() {
    let b: TopicName = "b".parse().unwrap();
    let found = [on("a", Code::CopiesDeleted).on_topic(&b)];
    let problems = refresh(found.to_vec(), vec![Condition::cleared(Code::CopiesDeleted).on_topic(&b)]);
    let problems = refresh(problems, vec![Condition::unknown(Code::CopiesDeleted, "timeout")]);
    assert_eq!(problems[1..], found);
    assert_eq!(refresh(problems, vec![Condition::cleared(Code::CopiesDeleted)]), []);
}

#[test]
fn a_note_is_no_problem_and_routes_share_it() {
    let conditions = [on("a", Code::TargetWider), on("a", Code::TargetWider).on_route("s")];
    let [note] = &notes(&conditions)[..] else { panic!("not one note") };
    assert_eq!(note.text, "routes r, s (target-wider): topic a is wrong; mend it");
    assert!(problems(&conditions).is_empty());
    assert!(notes(&[on("a", Code::CopiesDeleted)]).is_empty());
}

#[test]
fn a_note_has_all_its_routes_although_its_text_names_only_some() {
    let names = Vec::from_iter((10..22).map(|number| format!("r{number}")));
    let conditions = Vec::from_iter(names.iter().map(|name| on("a", Code::TargetWider).on_route(name)));
    let [note] = &notes(&conditions)[..] else { panic!("not one note") };
    assert!(note.text.contains("r19 and 2 more"), "{}", note.text);
    assert_eq!((note.code.as_str(), &note.routes), ("target-wider", &names));
}

#[test]
fn status_and_the_switch_show_the_same_lasting_harms() {
    use Code::*;
    let exceptions: [&[Code]; 9] = [
        // Traffic, and what follows from the switch itself or is one of its steps.
        &[
            RecordsInFlight,
            RecordsBehind,
            AclsPending,
            ReplicasMissing,
            GroupsBehind,
            RepeatedRecords,
            SplitGroups,
            OffsetsBeyondCopies,
            StreamsState,
            TransactionsTorn,
            SharedTarget,
            FedSource,
            SourceReaders,
            OwnTopics,
            TopicsLeftBehind,
            SettingsRelaxed,
            ReverseDenied,
            ReverseSchemas,
            KeysMove,
        ],
        // What the options of the route imply.
        &[
            Coverage,
            RecordsFiltered,
            PurgedRecords,
            GroupsLeftBehind,
            GroupsRepeat,
            ExtraMarkers,
            PreexistingRecords,
            SchemaIds,
            SubjectsNotFound,
            StrandedUncounted,
            AtLeastOnce,
        ],
        // `status` has the topics that wait, or that keep less.
        &[SourceReplaced, TargetReplaced, CopiesExpired],
        // The switch has the effect: ACLs or records are missing, or a group is ahead or in use.
        &[
            AclsNotSynced,
            GroupsDiverged,
            ClaimsFailed,
            OffsetsPreparing,
            GapsTooSlow,
            ConsistencyWaits,
            ClusterLost,
            ClusterUnreachable,
        ],
        // Only the start of a rolling switch checks these.
        &[RollingRefused, RollingLostWorkers, ProducerIdsHidden, ScratchTopicLeft, OneWayTopics],
        // Its end has the topics that wait or are behind.
        &[RollingLag, RollingTopicLost],
        // Not about the target of a switch.
        &[ClusterMisconfigured, OffsetsNotDeleted, SwitchInterrupted, SwitchLeftPaused, StrandedLost, TopicDeleted],
        // A switch leaves a deleted topic out, and keeps its copy.
        &[CopyToBeDeleted],
        // A switch checks whether it can move the fence, and waits until the target is open.
        &[FenceOpen, FenceNotLifted, FenceRefused, WritesDenied],
    ];
    let areas = [Area::Clusters, Area::Routes, Area::Topics, Area::Partitions, Area::Groups];
    for code in Code::ALL.iter().filter(|code| areas.contains(&code.rule().area)) {
        let failed = on("a", *code);
        let is_in_status = failed.problem().is_some() || failed.is_note();
        let is_in_switch = failed.check().is_some();
        assert_eq!(is_in_status != is_in_switch, exceptions.concat().contains(code), "{code}");
    }
}

#[test]
fn a_condition_keeps_its_onset_until_it_is_known_to_have_ended() {
    let since = |onsets: &mut Onsets, now_ms| {
        let mut conditions = [on("a", Code::StaleKeys)];
        onsets.update(&mut conditions, Area::ALL, now_ms);
        conditions[0].since_ms
    };
    let onsets = &mut Onsets::default();
    assert_eq!(since(onsets, 1), Some(1));
    onsets.update(&mut [], &[Area::Workers], 2);
    assert_eq!(since(onsets, 3), Some(1));
    onsets.update(&mut [], Area::ALL, 4);
    assert_eq!(since(onsets, 5), Some(5));
}

#[test]
fn names_are_unique_and_each_risk_has_a_code() {
    for code in Code::ALL {
        assert_eq!(Code::parse(code.name()), Some(*code));
    }
    for risk in Risk::ALL {
        assert!(Code::ALL.iter().any(|code| code.rule().risk == Some(*risk)), "{risk}");
    }
}
