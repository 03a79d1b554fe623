//! Controllers keep every acknowledged change: after the death of all controllers during a write, after the loss of one
//! disk, and after damage to a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use replisome_tests::fleet::wire::Operator;
use replisome_tests::fleet::{Fleet, Node, TIMEOUT, run_cli};
use replisome_tests::kafka_cluster::shared;
use replisome_tests::process::is_full;
use replisome_tests::random::Random;
use replisome_tests::wait;

const ROUTE: &str = "written";
/// How long to check that two controllers elect no leader; long enough for many elections.
const NO_LEADER: Duration = Duration::from_secs(8);

/// A fleet with a route. The topics that the tests add do not exist at the source.
fn fleet() -> Fleet {
    let (source, target) = shared();
    let fleet = Fleet::start(3, 0);
    fleet.add_route(ROUTE, source, target, &[]);
    fleet
}

#[test]
fn acknowledged_changes_survive_the_death_of_all_controllers_and_the_first_read_sees_them() {
    let mut random = Random::for_test();
    let mut fleet = fleet();
    let mut acknowledged: BTreeSet<String> = BTreeSet::new();
    for round in 0..if is_full() { 20 } else { 5 } {
        let addresses = fleet.addresses();
        let stop = AtomicBool::new(false);
        let moment = Duration::from_millis(200 + random.below(800));
        let written = std::thread::scope(|scope| {
            let writers: Vec<_> = (0..3)
                .map(|number| {
                    let (addresses, stop, prefix) = (addresses.clone(), &stop, format!("t-{round}-{number}"));
                    scope.spawn(move || Operator::new(addresses).add_topics_until(ROUTE, &prefix, stop))
                })
                .collect();
            // A writer that has added a second topic has the acknowledgement of its first.
            let mut reader = Operator::new(addresses.clone());
            let prefix = format!("t-{round}-");
            wait::until_or_none(TIMEOUT, || {
                let added = reader.topics(ROUTE).ok()?.iter().filter(|topic| topic.starts_with(&prefix)).count();
                (added > writers.len()).then_some(())
            });
            wait::pass(moment);
            fleet.kill_controllers();
            stop.store(true, Ordering::Relaxed);
            writers.into_iter().flat_map(|writer| writer.join().expect("the writer ends")).collect::<Vec<_>>()
        });
        let count = written.len();
        assert!(count > 0, "nothing was acknowledged within {TIMEOUT:?}\n{}", fleet.tail());
        acknowledged.extend(written);
        let started = Instant::now();
        fleet.start_controllers();
        let mut operator = Operator::new(addresses);
        let found: BTreeSet<String> =
            wait::until("a controller answers", TIMEOUT, || operator.topics(ROUTE).ok()).into_iter().collect();
        let answered = started.elapsed();
        let lost: Vec<&String> = acknowledged.difference(&found).collect();
        eprintln!(
            "round {round}: killed after {moment:?}; {count} acknowledged, {} in all, {} found {answered:?} after the start",
            acknowledged.len(),
            found.len()
        );
        assert!(lost.is_empty(), "{} acknowledged topics are missing: {lost:?}", lost.len());
    }
    fleet.wait_until_alike();
}

#[test]
fn a_controller_that_lost_its_data_has_no_vote_under_its_old_id() {
    let mut fleet = fleet();
    fleet.ok(&["topic", "add", "--route", ROUTE, "before"]);
    fleet.wait_until_alike();
    let (wiped, down) = (0, 1);
    fleet.controllers[wiped].kill();
    fleet.controllers[down].kill();
    fleet.controllers[wiped].wipe();
    fleet.controllers[wiped].start();
    // Of three controllers, one has its data, one lost it, and one is down: there is no quorum.
    let leader = wait::until_or_none(NO_LEADER, || fleet.leader_now());
    assert_eq!(leader, None, "elected with the vote of a wiped node\n{}", fleet.tail());
    let output = fleet.cli(&["topic", "add", "--route", ROUTE, "meanwhile", "--timeout", "2s"]);
    output.expect(6, &["no controller leads"]);
    let (_, ready) = fleet.controllers[wiped].probe().get("/readyz").expect("it answers over HTTP");
    eprintln!("the wiped controller says: {ready}");

    fleet.controllers[down].start();
    let leader = fleet.leader();
    assert_ne!(leader, wiped, "a wiped node leads");
    let topics = fleet.json(&["topic", "list"]);
    let names: Vec<&str> = topics.as_array().into_iter().flatten().filter_map(|row| row["topic"].as_str()).collect();
    assert_eq!(names, ["before"]);
    fleet.ok(&["topic", "add", "--route", ROUTE, "after"]);
}

/// The files in a directory and its subdirectories, by relative path.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(next) = dirs.pop() {
        for entry in fs::read_dir(next).expect("a directory").map(|entry| entry.expect("an entry").path()) {
            match entry.is_dir() {
                true => dirs.push(entry),
                false => {
                    let below = entry.strip_prefix(dir).expect("below it").to_owned();
                    all.insert(below, fs::read(&entry).expect("a file"));
                }
            }
        }
    }
    all
}

/// Restores a controller's data directory with random damage to one file. Returns a description of the damage.
fn lay(node: &mut Node, all: &BTreeMap<PathBuf, Vec<u8>>, random: &mut Random) -> String {
    node.wipe();
    let victims: Vec<&PathBuf> = all.iter().filter(|(_, bytes)| !bytes.is_empty()).map(|(path, _)| path).collect();
    let victim = victims[random.below(victims.len() as u64) as usize];
    let (mut how, dir) = (String::new(), node.data_dir());
    for (path, bytes) in all {
        let (path, mut bytes) = (dir.join(path), bytes.clone());
        fs::create_dir_all(path.parent().expect("below the directory")).expect("make a directory");
        if path == dir.join(victim) {
            let place = random.below(bytes.len() as u64) as usize;
            let name = victim.display();
            match random.below(4) {
                0 => {
                    how = format!("{name} removed");
                    continue;
                }
                1 => {
                    how = format!("{name} cut at {place} of {}", bytes.len());
                    bytes.truncate(place);
                }
                2 => {
                    how = format!("{name}: a bit of byte {place} of {} flipped", bytes.len());
                    bytes[place] ^= 1;
                }
                _ => {
                    how = format!("{name}: zeros from {place} of {}", bytes.len());
                    bytes.iter_mut().skip(place).take(512).for_each(|byte| *byte = 0);
                }
            }
        }
        fs::write(path, bytes).expect("write a file");
    }
    how
}

/// Starts the only controller of the fleet. Returns its topics, or its error message if it refuses to start.
fn topics_or_refusal(fleet: &mut Fleet) -> Result<BTreeSet<String>, String> {
    let mut operator = Operator::new(fleet.addresses());
    let node = &mut fleet.controllers[0];
    node.spawn();
    let started = wait::until("the controller answers or ends", TIMEOUT, || match node.process().try_wait() {
        Some(exit) => Some(Err((exit, node.process().stderr()))),
        None => operator.topics(ROUTE).ok().map(Ok),
    });
    match started {
        Ok(topics) => {
            node.kill();
            Ok(topics.into_iter().collect())
        }
        Err((exit, said)) => {
            assert_eq!(exit.code, Some(1), "{said}");
            assert!(!said.contains("panicked"), "{said}");
            // A suggested command has a line of its own.
            Err(said.lines().skip_while(|line| !line.starts_with("error: ")).collect::<Vec<_>>().join(" "))
        }
    }
}

#[test]
fn a_damaged_directory_opens_with_all_acknowledged_changes_or_is_refused_with_the_fix() {
    let mut random = Random::for_test();
    let (source, target) = shared();
    let mut fleet = Fleet::start(1, 0);
    fleet.add_route(ROUTE, source, target, &[]);
    let mut operator = Operator::new(fleet.addresses());
    let mut add = |from: u32| {
        let names = (from..from + 20).map(|number| format!("t-{number}"));
        let added = names.inspect(|name| assert!(operator.add_topic(ROUTE, name).expect("acknowledged") > 0));
        added.collect::<Vec<_>>()
    };
    let mut acknowledged: BTreeSet<String> = add(0).into_iter().collect();
    // Restart the controller, because sled writes its `snap.*` files only when it opens existing data.
    fleet.controllers[0].kill();
    fleet.controllers[0].start();
    fleet.leader();
    acknowledged.extend(add(20));
    fleet.controllers[0].kill();
    let all = files(&fleet.controllers[0].data_dir());

    let (mut opened, mut repaired, mut refused) = (0, 0, 0);
    for round in 0..if is_full() { 100 } else { 15 } {
        let how = lay(&mut fleet.controllers[0], &all, &mut random);
        let outcome = topics_or_refusal(&mut fleet);
        eprintln!("{round}: {how}: {}", outcome.as_ref().map_or_else(String::as_str, |_| "opens"));
        let has_all = |topics: &BTreeSet<String>| {
            let lost: Vec<_> = acknowledged.difference(topics).collect();
            assert!(lost.is_empty(), "{how}: it opens without {lost:?}");
        };
        let said = match outcome {
            Ok(topics) => {
                has_all(&topics);
                opened += 1;
                continue;
            }
            Err(said) => said,
        };
        let remedies = ["replisome controller ", "restore an intact copy", "restore it"];
        assert!(remedies.iter().any(|remedy| said.contains(remedy)), "{how}: no remedy: {said}");
        let config = fleet.controllers[0].config();
        let repair = run_cli(&["controller", "repair", "--config", &config], &[]);
        if repair.code == 0 {
            let topics = topics_or_refusal(&mut fleet);
            has_all(&topics.unwrap_or_else(|said| panic!("{how}: repaired, and then: {said}")));
            repaired += 1;
        } else {
            assert!([1, 4].contains(&repair.code) && repair.stderr.contains("controller"), "{how}: {repair:?}");
            eprintln!("{round}: repair: {}", repair.stderr.trim_end());
            refused += 1;
        }
    }
    eprintln!("{opened} opened with all changes, {repaired} opened after a repair, {refused} refused");
    assert!(opened > 0 && repaired + refused > 0, "the damage must have more than one kind of result");
}
