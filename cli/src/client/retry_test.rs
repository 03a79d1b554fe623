use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use parking_lot::Mutex;
use prost::Message;
use proto::v1::{
    AddTopicRequest, Controller, GetStatusReply, GetStatusRequest, ListControllersReply, ListRoutesRequest,
};
use tokio::net::TcpListener;
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Status};

use super::attempt::Admin;
use super::attempt::{Access, Token};
use super::retry::Client;
use crate::output::failure::{Exit, Failure};

/// A controller that answers every request with a status.
struct Fake {
    address: String,
    /// The received requests.
    asked: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl Fake {
    /// A controller that answers with these statuses in order.
    async fn start(answer: impl Fn(usize) -> Status + Clone + Send + Sync + 'static) -> Self {
        Self::slow(Duration::ZERO, answer).await
    }

    /// The same with a delay before each answer.
    async fn slow(delay: Duration, answer: impl Fn(usize) -> Status + Clone + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = asked.clone();
        let router = axum::Router::new().fallback(async move |request: Request| {
            // The check of the release, which precedes a change.
            if request.uri().path().ends_with("/PreviewSwitch") {
                return Status::invalid_argument("no route").into_http::<Body>();
            }
            let body = to_bytes(request.into_body(), 1 << 20).await.unwrap();
            let number = {
                let mut seen = seen.lock();
                seen.push(body.to_vec());
                seen.len()
            };
            tokio::time::sleep(delay).await;
            answer(number).into_http::<Body>()
        });
        let server = Server::builder().add_routes(Routes::from(router));
        tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
        Self { address, asked }
    }

    fn times_asked(&self) -> usize {
        self.asked.lock().len()
    }
}

fn not_leader(leader: &str) -> Status {
    let mut status = Status::unavailable("does not lead");
    if !leader.is_empty() {
        status.metadata_mut().insert(proto::LEADER_METADATA, MetadataValue::try_from(leader).unwrap());
    }
    status
}

/// A final answer of the leader ends the search.
fn judged() -> Status {
    Status::failed_precondition("it contradicts what is there")
}

fn client(controllers: &[&str]) -> Client {
    let access = Access { wire: Arc::new(proto::wire::Tcp), token: Token::default(), credentials: None };
    Client::new(access, controllers.iter().map(|address| address.to_string()).collect(), Duration::from_secs(2))
}

async fn change(client: &Client) -> Failure {
    let call = async |mut admin: Admin, context| {
        admin.add_topic(AddTopicRequest { context: Some(context), ..Default::default() }).await
    };
    client.change("replisome topic list", call).await.expect_err("a fake never says yes")
}

async fn read(client: &Client) -> Failure {
    let call = async |mut admin: Admin| admin.list_routes(ListRoutesRequest::default()).await;
    client.read(call).await.expect_err("a fake never says yes")
}

#[tokio::test]
async fn a_request_follows_the_hint_to_the_leader_and_is_sent_once() {
    let leader = Fake::start(|_| judged()).await;
    let named = leader.address.clone();
    let follower = Fake::start(move |_| not_leader(&named)).await;
    let failure = change(&client(&[&follower.address])).await;
    assert_eq!((failure.exit, failure.text.as_str()), (Exit::Conflict, "it contradicts what is there"));
    assert_eq!((follower.times_asked(), leader.times_asked()), (1, 1));
}

#[tokio::test]
async fn a_request_waits_for_an_election() {
    let controller = Fake::start(|number| if number < 4 { not_leader("") } else { judged() }).await;
    assert_eq!(read(&client(&[&controller.address])).await.exit, Exit::Conflict);
    assert_eq!(controller.times_asked(), 4);
}

#[tokio::test]
async fn without_a_leader_a_request_times_out_and_names_each_controller() {
    let controller = Fake::start(|_| not_leader("127.0.0.1:1")).await;
    let started = Instant::now();
    let failure = change(&client(&[&controller.address])).await;
    assert_eq!(failure.exit, Exit::NoController);
    for text in ["no controller leads", &controller.address, "does not lead", "127.0.0.1:1: connection refused"] {
        assert!(failure.text.contains(text), "{text:?} is not in: {failure}");
    }
    assert!(started.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn a_timeout_during_the_last_refusal_leaves_no_outcome_unknown() {
    // One round takes longer than the timeout.
    let mut controllers = Vec::new();
    for _ in 0..15 {
        controllers.push(Fake::slow(Duration::from_millis(150), |_| not_leader("")).await);
    }
    let addresses: Vec<&str> = controllers.iter().map(|controller| controller.address.as_str()).collect();
    let failure = change(&client(&addresses)).await;
    assert_eq!(failure.exit, Exit::NoController, "{failure}");
    assert_eq!(controllers[14].times_asked(), 0);
}

#[tokio::test]
async fn a_change_is_repeated_under_the_same_request_id() {
    // Controllers of a real fleet share the table of request ids. This test only checks the requests.
    let fails = |code: Code| move |number| if number < 3 { Status::new(code, "no quorum") } else { judged() };
    for code in [Code::DeadlineExceeded, Code::Cancelled, Code::Unknown] {
        let controller = Fake::start(fails(code)).await;
        assert_eq!(change(&client(&[&controller.address])).await.exit, Exit::Conflict);
        let asked = controller.asked.lock();
        assert_eq!(asked.len(), 3, "{code:?}");
        assert!(asked.iter().all(|body| body == &asked[0]), "{code:?}");
    }
}

#[tokio::test]
async fn a_change_without_an_answer_has_an_unknown_outcome_and_a_read_none() {
    let controller = Fake::start(|_| Status::deadline_exceeded("no quorum")).await;
    let failure = change(&client(&[&controller.address])).await;
    assert_eq!(failure.exit, Exit::Unknown);
    for text in ["outcome unknown", &controller.address, "no quorum", "find out with: `replisome topic list`"] {
        assert!(failure.text.contains(text), "{text:?} is not in: {failure}");
    }
    assert_eq!(read(&client(&[&controller.address])).await.exit, Exit::NoController);
}

#[tokio::test]
async fn grpc_statuses_map_to_exit_codes_and_messages() {
    for (code, exit) in [
        (Code::InvalidArgument, Exit::Usage),
        (Code::NotFound, Exit::NotFound),
        (Code::AlreadyExists, Exit::Conflict),
        (Code::Internal, Exit::Failed),
        (Code::Unimplemented, Exit::Failed),
    ] {
        let controller = Fake::start(move |_| Status::new(code, "why")).await;
        let failure = read(&client(&[&controller.address])).await;
        assert_eq!(failure.exit, exit);
        assert!(!failure.text.contains("Status") && !failure.text.contains("code"), "{failure}");
    }
}

#[tokio::test]
async fn a_controller_that_cannot_serve_a_call_says_why() {
    for (text, expected) in [("", "does not know this command"), ("needs data format 12", "needs data format 12")] {
        let controller = Fake::start(move |_| Status::unimplemented(text)).await;
        let failure = change(&client(&[&controller.address])).await;
        assert!(failure.text.contains(expected), "{failure}");
    }
}

#[tokio::test]
async fn a_leader_before_the_previous_release_gets_no_change() {
    // With TLS, it denies the calls that it does not know.
    for unknown_call in [Code::Unimplemented, Code::PermissionDenied] {
        let router = axum::Router::new().fallback(async move |request: Request| match request.uri().path() {
            "/replisome.v1.Admin/PreviewSwitch" => Status::new(unknown_call, "").into_http::<Body>(),
            "/replisome.v1.Admin/ListControllers" => {
                let leader = Controller { role: "leader".into(), version: "0.5.0".into(), ..Controller::default() };
                let message = ListControllersReply { controllers: vec![leader] }.encode_to_vec();
                let frame = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), &message].concat();
                Status::ok("").into_http::<Body>().map(|_| Body::from(frame))
            }
            _ => judged().into_http(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(
            Server::builder().add_routes(Routes::from(router)).serve_with_incoming(TcpIncoming::from(listener)),
        );
        let failure = change(&client(&[&address])).await;
        assert!(failure.exit == Exit::Conflict && failure.text.contains("runs release 0.5.0"), "{failure}");
    }
}

#[tokio::test]
async fn a_survey_asks_each_controller_once_including_a_named_leader() {
    let named = Fake::start(|_| judged()).await;
    let failing = Fake::start(|_| not_leader("")).await;
    let leader = named.address.clone();
    let call = async |mut admin: Admin| admin.get_status(GetStatusRequest {}).await;
    let best = |reply: &GetStatusReply| reply.led;
    let survey = client(&[&failing.address, "127.0.0.1:1"]);
    let failure =
        survey.read_from_best(call, best, |_| 0, |_| Some(leader.clone())).await.expect_err("nobody could tell");
    assert_eq!((failure.exit, failing.times_asked(), named.times_asked()), (Exit::NoController, 1, 0));
    assert!(failure.text.contains("127.0.0.1:1: connection refused"), "{failure}");
}

#[tokio::test]
async fn a_working_leader_may_exceed_the_timeout_only_with_a_response_timeout() {
    let leader = Fake::slow(Duration::from_secs(4), |_| judged()).await;
    let strict = client(&[&leader.address]);
    let extended = client(&[&leader.address]).with_response_timeout(Duration::from_secs(60));
    let (timed_out, completed) = tokio::join!(change(&strict), change(&extended));
    assert_eq!((timed_out.exit, completed.exit), (Exit::Unknown, Exit::Conflict));
}

#[tokio::test]
async fn a_slow_leader_is_not_called_unreachable() {
    let leader = Fake::slow(Duration::from_secs(60), |_| judged()).await;
    let failure = read(&client(&[&leader.address])).await;
    assert_eq!(failure.exit, Exit::NoController);
    assert!(failure.text.contains("no result within") && failure.text.contains("--timeout"), "{failure}");
}
