use super::Consumer::Mover;
use super::Site::{East, North, West};
use super::*;

/// The records 0 to 3: `a` is replaced, and `b` deleted.
fn record(id: RecordId) -> Record {
    let key = ["a", "b"][id as usize % 2].to_owned();
    Record { id, key, value: (id != 3).then(|| id.to_string()), timestamp: id.into(), partition: 0, offset: id.into() }
}

fn write(id: RecordId) -> Write {
    Write {
        origin: West,
        site: West,
        run: 0,
        key_hash: 2,
        has_broker_time: false,
        dropped_for: Vec::new(),
        record: record(id),
    }
}

fn log(ids: &[RecordId]) -> Vec<Record> {
    ids.iter().zip(0..).map(|(id, offset)| Record { offset, ..record(*id) }).collect()
}

fn written(topic: Topic) -> Model {
    let mut model = Model::default();
    model.topics.insert(West, Topic { partitions: 2, readers: [West, East].into(), ..topic });
    for id in 0..4 {
        model.on_write(write(id));
    }
    model
}

fn copied(topic: Topic) -> Model {
    let mut model = written(topic);
    model.on_copied(Route::MAIN);
    model
}

fn harms(model: &Model) -> Vec<(Harm, RecordId)> {
    model.harms().iter().flat_map(|((_, harm), ids)| ids.iter().map(|id| (*harm, *id))).collect()
}

fn harms_of_log(mut model: Model, ids: &[RecordId]) -> Vec<(Harm, RecordId)> {
    model.check_log(East, &log(ids));
    harms(&model)
}

#[test]
fn a_reader_needs_each_record_once_and_in_order() {
    let check = |ids| harms_of_log(copied(Topic::default()), ids);
    assert_eq!(check(&[0, 1, 2, 3]), []);
    assert_eq!(check(&[1, 2, 3]), [(Harm::Lost, 0)]);
    assert_eq!(check(&[0, 1, 2, 1, 3]), [(Harm::Duplicated, 1)]);
    assert_eq!(check(&[0, 2, 1, 3]), [(Harm::Reordered, 1)]);
    assert_eq!(check(&[0, 1, 2, 3, 9]), [(Harm::Foreign, 9)]);
}

#[test]
fn repeated_records_are_not_out_of_order_after_a_partial_compaction() {
    let check = |ids| harms_of_log(copied(Topic { is_compacted: true, ..Topic::default() }), ids);
    assert_eq!(check(&[3, 2, 3]), [(Harm::Duplicated, 2), (Harm::Duplicated, 3)]);
    assert_eq!(check(&[3, 2]), [(Harm::Reordered, 2)]);
}

#[test]
fn a_copy_must_be_equal_and_at_a_site_that_expects_it() {
    let mut model = copied(Topic::default());
    let mut copies = log(&[0, 1, 2, 3]);
    copies[1].value = None;
    copies[2].timestamp = 7;
    model.check_log(East, &copies);
    model.check_log(North, &log(&[0]));
    assert_eq!(harms(&model), [(Harm::Changed, 1), (Harm::Restamped, 2), (Harm::Foreign, 0)]);
}

#[test]
fn a_table_needs_the_last_value_of_each_key() {
    let check = |drops_tombstones, ids| {
        harms_of_log(copied(Topic { is_compacted: true, drops_tombstones, ..Topic::default() }), ids)
    };
    assert_eq!(check(true, &[2]), []);
    assert_eq!(check(true, &[1, 2]), [(Harm::StaleKey, 3)]);
    assert_eq!(check(true, &[0]), [(Harm::Lost, 2)]);
    assert_eq!(check(false, &[2]), [(Harm::Lost, 3)]);
}

#[test]
fn only_the_retention_of_its_own_producer_may_delete_a_record() {
    let mut model = copied(Topic::default());
    model.on_expiry(West, 1);
    model.on_expiry(North, 9);
    assert_eq!(harms_of_log(model, &[2, 3]), [(Harm::Lost, 1)]);
}

#[test]
fn records_that_a_failover_leaves_behind_must_be_recovered() {
    let mut model = written(Topic::default());
    model.check_log(East, &log(&[0, 1]));
    model.check_recovered(East, &log(&[2]));
    model.on_copied(Route::MAIN);
    assert_eq!(harms_of_log(model, &[0, 1]), [(Harm::Uncopied, 2), (Harm::Uncopied, 3), (Harm::Unrecovered, 3)]);
}

#[test]
fn a_consumer_continues_with_its_next_record() {
    let check = |offsets: Offsets| {
        let mut model = copied(Topic::default());
        model.on_consumed(Consumer::Group, 0);
        model.check_consumer(Consumer::Group, &[West], East, &offsets, &log(&[0, 1, 2, 3]));
        harms(&model)
    };
    assert_eq!(check([(0, 1)].into()), []);
    assert_eq!(check([(0, 2)].into()), [(Harm::Skipped(Consumer::Group), 1)]);
    assert_eq!(check([].into()), [(Harm::Repeated(Consumer::Group), 0)]);
}

#[test]
fn records_that_are_left_out_harm_only_a_group_that_has_not_read_them() {
    let mut model = copied(Topic::default());
    model.on_left_out(West, East);
    for id in 0..3 {
        model.on_consumed(Consumer::Group, id);
    }
    model.check_consumer(Consumer::Group, &[West], East, &Offsets::new(), &[]);
    assert_eq!(harms_of_log(model, &[]), [(Harm::Skipped(Consumer::Group), 3)]);
}

#[test]
fn a_record_that_a_filter_drops_must_not_arrive() {
    let check = |ids| {
        let mut model = written(Topic::default());
        model.on_write(Write { dropped_for: vec![East], ..write(4) });
        model.on_copied(Route::MAIN);
        model.check_consumer(Consumer::Group, &[West], East, &Offsets::new(), &log(ids));
        harms_of_log(model, ids)
    };
    assert_eq!(check(&[0, 1, 2, 3]), []);
    assert_eq!(check(&[0, 1, 2, 3, 4]), [(Harm::Foreign, 4)]);
}

#[test]
fn a_producer_keeps_its_partitions_and_its_clock() {
    let mut model = copied(Topic::default());
    let record = Record { partition: 2, ..record(4) };
    model.on_write(Write { site: East, has_broker_time: true, record, ..write(4) });
    assert_eq!(harms(&model), [(Harm::KeyMoved, 4), (Harm::OtherClock, 4)]);
}

#[test]
fn a_table_needs_its_keys_even_if_the_copy_starts_later() {
    let mut model = copied(Topic { is_compacted: true, ..Topic::default() });
    model.on_left_out(West, East);
    assert_eq!(harms_of_log(model, &[]), [(Harm::MissingKey, 2)]);
}

#[test]
fn a_group_must_not_get_purged_records() {
    let mut model = copied(Topic::default());
    model.on_purge(West);
    model.check_consumer(Consumer::Group, &[West], East, &[(0, 3)].into(), &log(&[0, 1, 2, 3]));
    assert_eq!(harms(&model), [(Harm::GotPurged(Consumer::Group), 3)]);
}

/// West has written 0 to 3, and east then 4.
fn with_second_site(run: u32) -> Model {
    let mut model = copied(Topic::default());
    model.on_write(Write { site: East, run, ..write(4) });
    model
}

fn move_to(model: &mut Model, site: Site, offset: i64, ids: &[RecordId]) -> Vec<(Harm, RecordId)> {
    model.check_consumer(Mover, &[West], site, &[(0, offset)].into(), &log(ids))
}

#[test]
fn a_producer_keeps_its_order_only_if_it_has_waited() {
    let check = |run| harms_of_log(with_second_site(run), &[0, 1, 2, 4, 3]);
    assert_eq!(check(0), [(Harm::Reordered, 3)]);
    assert_eq!(check(1), []);
}

#[test]
fn two_writers_excuse_only_the_repeats_after_an_unread_record() {
    let check = |offset| {
        let mut model = with_second_site(1);
        for id in 0..4 {
            model.on_consumed(Mover, id);
        }
        move_to(&mut model, East, offset, &[0, 1, 2, 4, 3])
    };
    assert_eq!(check(2), [(Harm::Repeated(Mover), 2), (Harm::Interleaved(Mover), 3)]);
    assert_eq!(check(3), [(Harm::Interleaved(Mover), 3)]);
    assert_eq!(check(5), [(Harm::Skipped(Mover), 4)]);
}

#[test]
fn a_group_that_returns_to_its_earlier_offset_may_repeat_only_a_record_that_has_crossed() {
    let check = |read_at_east: &[RecordId]| {
        let mut model = with_second_site(1);
        for id in 0..4 {
            model.on_consumed(Mover, id);
        }
        move_to(&mut model, East, 3, &[0, 1, 2, 4, 3]);
        for id in read_at_east {
            model.on_consumed(Mover, *id);
        }
        model.on_write(Write { site: East, run: 1, ..write(5) });
        model.on_consumed(Mover, 5);
        move_to(&mut model, West, 4, &[0, 1, 2, 3, 4, 5])
    };
    assert_eq!(check(&[4]), [(Harm::Interleaved(Mover), 4), (Harm::Repeated(Mover), 5)]);
    assert_eq!(check(&[4, 3]), [(Harm::Repeated(Mover), 4), (Harm::Repeated(Mover), 5)]);
}

#[test]
fn a_rollback_must_not_skip_what_was_in_flight_at_the_move() {
    let mut model = written(Topic::default());
    assert_eq!(move_to(&mut model, East, 0, &[]), []);
    assert_eq!(move_to(&mut model, West, 1, &[0, 1, 2, 3]), [(Harm::Skipped(Mover), 0)]);
}

#[test]
fn a_rollback_may_pass_what_the_move_would_have_repeated() {
    let mut model = copied(Topic::default());
    model.on_consumed(Mover, 0);
    assert_eq!(move_to(&mut model, East, 0, &[0, 1, 2, 3]), [(Harm::Repeated(Mover), 0)]);
    assert_eq!(move_to(&mut model, West, 1, &[0, 1, 2, 3]), []);
}

#[test]
fn a_group_must_not_get_recovered_records_after_a_failback() {
    let mut model = written(Topic::default());
    model.check_recovered(East, &log(&[3]));
    assert_eq!(move_to(&mut model, West, 0, &[0, 1, 2, 3]), [(Harm::GotRecovered(Mover), 3)]);
}

#[test]
fn a_reset_makes_an_earlier_offset_the_exact_one() {
    let exact = |model: &Model| [0, 1, 2].map(|offset| model.are_exact(Mover, &[(0, offset)].into(), &log(&[0, 1])));
    let mut model = copied(Topic::default());
    model.on_consumed(Mover, 0);
    assert_eq!(exact(&model), [false, true, false]);
    model.on_reset(Mover, 0);
    assert_eq!(exact(&model), [true, false, false]);
}

#[test]
fn a_count_is_open_only_for_records_that_brokers_may_have_removed() {
    let mut model = copied(Topic::default());
    model.on_write(write(4));
    assert_eq!(model.count(Quantity::Uncopied, Route::MAIN, &log(&[3])), 1..=1);
    assert_eq!(model.count(Quantity::Deleted, Route::MAIN, &log(&[3])), 3..=3);
    model.on_expiry(West, 1);
    assert_eq!(model.count(Quantity::Deleted, Route::MAIN, &log(&[3])), 2..=3);
}
