use common::assignment::Hello;
use common::ids::SessionId;
use model::table::fixtures::rack;

use crate::fixtures::{clusters, hello, lead, settings};

#[tokio::test(start_paused = true)]
async fn a_session_has_the_rack_of_its_worker() {
    let fleet = lead(clusters(&[("a", 2)]), settings()).await;
    let session = SessionId::from_number(1);
    let _worker = fleet.join(Hello { rack: Some(rack(0)), ..hello("w0", session) }).await;
    fleet.until_all_assigned(2).await;
    assert_eq!(fleet.handle.state().sessions()[&session].rack, Some(rack(0)));
}
