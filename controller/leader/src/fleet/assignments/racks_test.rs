use common::assignment::Hello;
use common::ids::SessionId;
use model::table::fixtures::rack;
use model::table::stored::NEWEST;
use model::table::{Command, State};

use crate::fixtures::{clusters, hello, lead, settings};

#[tokio::test(start_paused = true)]
async fn a_rack_is_stored_only_after_the_upgrade_and_without_a_restart() {
    let fleet = lead(clusters(&[("a", 2)]), settings()).await;
    let session = SessionId::from_number(1);
    let _worker = fleet.join(Hello { rack: Some(rack(0)), ..hello("w0", session) }).await;
    fleet.until_all_assigned(2).await;
    let stored = |state: &State| state.sessions()[&session].rack.clone();
    assert_eq!((fleet.handle.state().has_newest_format(), stored(&fleet.handle.state())), (false, None));
    let owners = fleet.owners();
    fleet.handle.propose("test", Command::EnableFormat { format: NEWEST }).await.unwrap();
    fleet.until(|state| stored(state) == Some(rack(0))).await;
    assert_eq!(fleet.owners(), owners);
}
