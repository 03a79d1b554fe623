//! Consumer groups: listed and deleted.

use rdkafka_sys as sys;

use super::admin::{Owned, Request, c_text, copied};
use super::code::{self, Code, Failure};

/// Lists the groups that the cluster shows us, or only those without members. Clusters before Kafka 2.6 do not tell which are
/// empty, and list all groups. Fails if one broker does not answer, because each knows only its own groups.
pub fn list(request: &Request<'_>, only_empty: bool) -> Result<Vec<String>, Failure> {
    use sys::rd_kafka_consumer_group_state_t::{
        RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY, RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN,
    };
    const EMPTY: [i32; 2] = [RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY as i32, RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN as i32];
    request.ask(
        sys::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPS,
        // SAFETY: options and queue are alive by `ask`'s promise.
        |options, queue| unsafe { sys::rd_kafka_ListConsumerGroups(request.client.handle(), options, queue) },
        // SAFETY: the event is alive by `ask`'s promise; as many groups and errors as stated live as long.
        |event| unsafe {
            let result = sys::rd_kafka_event_ListConsumerGroups_result(event);
            if result.is_null() {
                return None;
            }
            let (mut groups, mut errors) = (0, 0);
            let found = sys::rd_kafka_ListConsumerGroups_result_valid(result, &mut groups);
            let failed = sys::rd_kafka_ListConsumerGroups_result_errors(result, &mut errors);
            if errors > 0 {
                return Some(code::peek(*failed).map(|()| Vec::new()));
            }
            let found = (0..groups).map(|at| *found.add(at));
            let wanted =
                found.filter(|group| !only_empty || EMPTY.contains(&rd_kafka_ConsumerGroupListing_state(*group)));
            Some(Ok(wanted.filter_map(|group| copied(sys::rd_kafka_ConsumerGroupListing_group_id(group))).collect()))
        },
    )?
}

/// Deletes a group with its offsets.
pub fn delete(request: &Request<'_>, group: &str) -> Result<(), Failure> {
    let name = c_text(group)?;
    // SAFETY: the name is copied.
    let order = unsafe { Owned::new(sys::rd_kafka_DeleteGroup_new(name.as_ptr()), sys::rd_kafka_DeleteGroup_destroy) };
    let order = order.ok_or_else(|| Failure::of(Code::INVALID_ARG))?;
    request.ask(
        sys::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DELETEGROUPS,
        // SAFETY: options and queue are alive by `ask`'s promise, the one order lives here and is copied.
        |options, queue| unsafe {
            sys::rd_kafka_DeleteGroups(request.client.handle(), &mut order.handle.clone(), 1, options, queue);
        },
        // SAFETY: the event is alive by `ask`'s promise, and its one outcome with it.
        |event| unsafe {
            let result = sys::rd_kafka_event_DeleteGroups_result(event);
            let mut count = 0;
            if result.is_null() {
                return None;
            }
            let outcomes = sys::rd_kafka_DeleteGroups_result_groups(result, &mut count);
            (count == 1).then(|| code::peek(sys::rd_kafka_group_result_error(*outcomes)))
        },
    )?
}

// Declared here with a plain number as result: see `code`.
unsafe extern "C" {
    fn rd_kafka_ConsumerGroupListing_state(group: *const sys::rd_kafka_ConsumerGroupListing_t) -> i32;
}
