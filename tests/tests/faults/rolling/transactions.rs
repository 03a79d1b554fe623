//! The start of a rolling switch for a topic that ends with transaction markers.

use replisome_tests::load::numbered;
use replisome_tests::produce::Producer;
use replisome_tests::sites::Side::West;
use replisome_tests::sites::{Sites, wait_for_value};
use scenario::scenario;

#[scenario]
fn producer_ids_are_found_before_transaction_markers() {
    let sites = Sites::start();
    let topic = "ends-marked-orders";
    sites.admin(West).create_topic(topic, 1, &[]);
    let producers = [1, 2, 3].map(|id| Producer::transactional(sites.bootstrap(West), &format!("{topic}-{id}")));
    for producer in &producers {
        producer.begin();
        producer.send_all(topic, [&numbered(0, 0)]);
    }
    producers[0].commit();
    producers[1].commit();
    producers[2].abort();
    wait_for_value("the offsets with three markers", &(0, 6), || sites.admin(West).offsets(topic, 0, false));
    sites.add_route("marked", "ends-marked", "");
    sites.expect("route switch marked --rolling --dry-run -o json", 0, &["cluster west returns producer ids"]);
}
