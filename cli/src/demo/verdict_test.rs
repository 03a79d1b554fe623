use super::super::clusters;
use super::*;
use crate::trial::claims::Owner;

const OTHER: &str = "w1";
const KILLED: &str = "w2";

fn partitions() -> Vec<TopicPartition> {
    clusters::partitions_of("orders", 4).collect()
}

/// One worker owns the first two partitions, the other one the last two.
fn owners(first: (&str, u64), last: (&str, u64)) -> Owners {
    let owner = |(worker, epoch): (&str, u64)| Owner { worker: worker.into(), session: format!("s-{worker}"), epoch };
    partitions().into_iter().zip([first, first, last, last]).map(|(name, at)| (name, owner(at))).collect()
}

fn silences(first_ms: u64, last_ms: u64) -> Silences {
    let silences = [first_ms, first_ms, last_ms, last_ms].map(Duration::from_millis);
    partitions().into_iter().zip(silences).collect()
}

/// Measurements for which all claims are true.
fn measured() -> Measurements {
    let contents = Contents { records: 10, repeated: 0, checksum: 7 };
    let compared = Compared { written: 10, source: contents, target: contents, ..Compared::default() };
    let (before, after) = (owners((OTHER, 1), (KILLED, 1)), owners((OTHER, 1), (OTHER, 2)));
    Measurements {
        engine: "batches".into(),
        audit: partitions().into_iter().map(|partition| (partition, compared)).collect(),
        calm: silences(20, 20),
        worker: WorkerKilled { id: KILLED.into(), before, after: after.clone(), silences: silences(30, 1_500) },
        leader: LeaderKilled { old: 1, new: 2, before: after.clone(), after, silences: silences(30, 40) },
    }
}

/// The only claim that is wrong.
fn untrue(measured: &Measurements) -> String {
    let untrue: Vec<_> = claims(measured).into_iter().filter(|claim| !claim.holds).map(|claim| claim.text).collect();
    assert_eq!(untrue.len(), 1, "{untrue:#?}");
    untrue.concat()
}

#[test]
fn all_claims_are_true_after_a_normal_run() {
    let claims = claims(&measured());
    assert!(claims.iter().all(|claim| claim.holds), "{claims:#?}");
    assert!(claims[2].text.contains("2 of its 2 partitions moved") && claims[2].text.contains("0 of the other 2"));
    assert!(claims[3].text.contains("1.50 s at most") && claims[4].text.contains("0.03 s at most"));
}

#[test]
fn a_different_record_is_reported_with_its_partition() {
    let mut measured = measured();
    measured.audit.get_mut(&partitions()[1]).expect("there").target.checksum = 8;
    assert!(untrue(&measured).contains("orders/1 differ"));
}

#[test]
fn a_record_missing_at_the_source_fails_a_claim() {
    let mut measured = measured();
    measured.audit.values_mut().for_each(|sides| sides.written = 11);
    assert!(untrue(&measured).contains("4 partitions of the source lack records"));
}

#[test]
fn a_repeated_record_fails_a_claim_also_in_a_partition_of_the_killed_worker() {
    let mut measured = measured();
    measured.audit.get_mut(&partitions()[3]).expect("there").target.repeated = 1;
    assert_eq!(untrue(&measured), "1 record arrived twice, with the engine batches: orders/3");
}

#[test]
fn partitions_of_other_workers_must_keep_session_and_epoch() {
    let mut measured = measured();
    measured.worker.after.get_mut(&partitions()[0]).expect("there").epoch = 2;
    assert!(untrue(&measured).contains("1 of the other 2: orders/0"));
}

#[test]
fn a_partition_of_the_killed_worker_must_move_to_its_next_epoch() {
    let mut measured = measured();
    measured.worker.after.get_mut(&partitions()[3]).expect("there").epoch = 3;
    assert!(untrue(&measured).contains("1 of its 2 partitions moved"));
    measured.worker.after.remove(&partitions()[3]);
    assert!(untrue(&measured).contains("1 of its 2 partitions moved"));
}

#[test]
fn an_election_that_moves_a_partition_fails_a_claim() {
    let mut measured = measured();
    measured.leader.after.remove(&partitions()[2]);
    assert!(untrue(&measured).contains("1 of 4 partitions moved: orders/2"));
}

#[test]
fn a_long_pause_fails_a_claim_with_its_length() {
    let mut measured = measured();
    measured.worker.silences = silences(1_200, 1_500);
    assert!(untrue(&measured).contains("never paused: 1.20 s at most"));
    measured.worker.silences = silences(20, 3_100);
    assert!(untrue(&measured).contains("its partitions paused for 3.10 s at most"));
    measured.worker.silences = silences(20, 1_500);
    measured.leader.silences = silences(20, 1_100);
    assert!(untrue(&measured).contains("copying never paused: 1.10 s"));
}

#[test]
fn the_baseline_of_a_busy_machine_raises_the_limit() {
    let mut measured = Measurements { calm: silences(700, 800), ..measured() };
    measured.leader.silences = silences(2_600, 30);
    assert!(claims(&measured).iter().all(|claim| claim.holds));
    measured.leader.silences = silences(2_601, 30);
    assert!(untrue(&measured).contains("limit 2.60 s, baseline 0.80 s"));
}

#[test]
fn a_true_claim_fits_on_one_line() {
    let source = Contents { records: 99_999, repeated: 0, checksum: u64::MAX };
    let compared = Compared {
        written: source.records,
        source,
        target: Contents { repeated: 9_999, ..source },
        ..Compared::default()
    };
    let mut measured = measured();
    measured.audit = clusters::partitions_of("orders", 4)
        .map(|partition| (partition, Compared { target: source, ..compared }))
        .collect();
    measured.audit.insert(partitions()[3].clone(), compared);
    for claim in claims(&measured) {
        assert!(claim.line().chars().count() <= 80, "{}", claim.text);
    }
    for line in table(&measured.audit) {
        assert!(line.text.chars().count() <= 80, "{}", line.text);
    }
}
