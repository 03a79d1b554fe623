//! Sends one request to one controller and interprets the result.
//!
//! A `Status` with a source was created locally, because the connection failed. One without a source comes from the
//! controller.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use proto::v1::admin_client::AdminClient;
use proto::wire::{self, CONNECT_TIMEOUT, Wire};
use tls::Credentials;
use tls::Refused;
use tokio::time::{Instant, timeout_at};
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use crate::output::failure::{Exit, Failure};

/// Pings detect a controller or a host that no longer responds, however long a response may take.
const PING_EVERY: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_secs(2);

pub type Admin = AdminClient<InterceptedService<Channel, Token>>;

/// How commands reach the controllers.
#[derive(Clone)]
pub struct Access {
    pub wire: Arc<dyn Wire>,
    pub token: Token,
    /// Those of `wire`, if it uses TLS.
    pub credentials: Option<Credentials>,
}

/// Adds the user's token to each request, if there is one.
#[derive(Clone, Default)]
pub struct Token(Option<AsciiMetadataValue>);

impl Token {
    /// `None` if the text cannot be a token.
    pub fn new(text: &str) -> Option<Self> {
        let mut value = AsciiMetadataValue::try_from(format!("Bearer {}", text.trim())).ok()?;
        value.set_sensitive(true);
        Some(Self(Some(value)))
    }
}

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("authorization", token.clone());
        }
        Ok(request)
    }
}

/// Why an attempt has no result.
pub enum AttemptError {
    /// The controller gave a final answer. Another attempt would give the same result.
    Final(Failure),
    /// The controller does not lead. It may know the leader.
    NotLeader { leader: Option<String>, why: String },
    /// The controller cannot be reached. No request was sent.
    Unreachable(String),
    /// One side does not accept the certificate of the other. No request was sent.
    Refused(String),
    /// The controller received the request but did not respond, or does not know the outcome.
    Unanswered(String),
}

/// Connects without sending a request.
pub async fn connect(access: &Access, address: &str, deadline: Instant) -> Result<Admin, AttemptError> {
    let unreachable = |why: String| AttemptError::Unreachable(why);
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|_| unreachable("is not a valid address".to_owned()))?
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true);
    match timeout_at(deadline, wire::connect(&access.wire, &endpoint)).await {
        Ok(Ok(channel)) => Ok(AdminClient::new(InterceptedService::new(channel, access.token.clone()))
            .max_decoding_message_size(proto::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(proto::MESSAGE_BYTES_MAX)),
        Ok(Err(error)) => Err(match Refused::find(&error) {
            Some(refused) => AttemptError::Refused(refused.to_string()),
            None => unreachable(broken(&error)),
        }),
        Err(_) => Err(unreachable("the connection attempt timed out".to_owned())),
    }
}

/// Waits for the response to a request.
pub async fn answer<R>(
    address: &str,
    deadline: Instant,
    call: impl Future<Output = Result<Response<R>, Status>>,
) -> Result<R, AttemptError> {
    match timeout_at(deadline, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(trouble(address, &status)),
        Err(_) => Err(AttemptError::Unanswered("the request timed out".to_owned())),
    }
}

/// Interprets a status.
pub fn trouble(address: &str, status: &Status) -> AttemptError {
    if let Some(source) = status.source() {
        return AttemptError::Unanswered(broken(source));
    }
    let text = status.message();
    let judged = |exit, text: String| AttemptError::Final(Failure::new(exit, text));
    match status.code() {
        Code::Unavailable => {
            let leader = proto::leader_of(status.metadata());
            AttemptError::NotLeader { leader, why: said(text, "does not lead") }
        }
        // A response that ends prematurely has the code `Unknown`.
        Code::DeadlineExceeded | Code::Cancelled | Code::Unknown => {
            AttemptError::Unanswered(said(text, "does not know the outcome"))
        }
        Code::InvalidArgument => judged(Exit::Usage, text.to_owned()),
        Code::NotFound => judged(Exit::NotFound, text.to_owned()),
        Code::FailedPrecondition | Code::AlreadyExists => judged(Exit::Conflict, text.to_owned()),
        // A controller of another release can know the call, and say why it cannot serve it.
        Code::Unimplemented if text.is_empty() => judged(
            Exit::Failed,
            format!("{address} does not know this command: it is not a controller, or has another version"),
        ),
        Code::Unauthenticated | Code::PermissionDenied => judged(Exit::Failed, text.to_owned()),
        _ => judged(Exit::Failed, format!("the controller at {address} failed: {}", said(text, "no reason given"))),
    }
}

fn said(text: &str, otherwise: &str) -> String {
    if text.is_empty() { otherwise.to_owned() } else { text.to_owned() }
}

const CLOSED: &str = "it closed the connection: it has just stopped, or this is not the controller's listen port";

/// Describes why a connection failed.
fn broken(error: &(dyn Error + 'static)) -> String {
    let mut innermost = error;
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            match error.kind() {
                io::ErrorKind::ConnectionRefused => {
                    return "connection refused: nothing listens on this address".to_owned();
                }
                io::ErrorKind::TimedOut => return "the connection attempt timed out".to_owned(),
                io::ErrorKind::UnexpectedEof => return CLOSED.to_owned(),
                _ => {}
            }
        }
        innermost = error;
        next = error.source();
    }
    let text = innermost.to_string();
    if text.contains("lookup address") || text.contains("resolve") {
        return "the host name cannot be resolved".to_owned();
    }
    if text.contains("deadline has elapsed") {
        return "the connection attempt timed out".to_owned();
    }
    if text.contains("keep-alive timed out") {
        return "it accepts connections but does not respond".to_owned();
    }
    if text.contains("frame") || text.contains("protocol") {
        return "it does not use gRPC: check that this is the controller's listen port".to_owned();
    }
    if ["connection closed", "broken pipe", "connection reset"].iter().any(|words| text.contains(words)) {
        return CLOSED.to_owned();
    }
    format!("the connection failed: {text}")
}
