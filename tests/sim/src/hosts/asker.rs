//! Sends requests to controllers: first to the last known leader, then to others if it does not answer.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::admin_client::AdminClient;
use proto::wire::{self, Wire};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status};

use crate::dice::Dice;
use crate::site::Site;
use crate::wire::SimWire;

/// The timeout for one controller.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// The result of a request.
pub enum Answer<T> {
    Given(T),
    Refused(String),
    /// The outcome is unknown.
    Unknown,
}

pub struct Asker {
    addresses: Vec<String>,
    wire: Arc<dyn Wire>,
    pub dice: Dice,
    /// The controller to ask first.
    leader: Option<String>,
}

impl Asker {
    /// Creates a client on this host.
    pub fn new(site: &Arc<Site>, host: &str, dice: Dice) -> Self {
        Self { addresses: site.addresses(), wire: Arc::new(SimWire::new(&site.links, host)), dice, leader: None }
    }

    /// Asks controllers until one answers or the timeout expires.
    pub async fn ask<T, Asked>(&mut self, max_wait: Duration, call: impl Fn(AdminClient<Channel>) -> Asked) -> Answer<T>
    where
        Asked: Future<Output = Result<Response<T>, Status>>,
    {
        let give_up = Instant::now() + max_wait;
        while Instant::now() < give_up {
            let address = match self.leader.take() {
                Some(leader) => leader,
                None => self.dice.pick(&self.addresses).expect("there are controllers"),
            };
            let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a legal address");
            let endpoint = endpoint.connect_timeout(Duration::from_secs(1));
            match timeout(ANSWER_MAX, call(AdminClient::new(wire::channel(&self.wire, &endpoint)))).await {
                Ok(Ok(reply)) => {
                    self.leader = Some(address);
                    return Answer::Given(reply.into_inner());
                }
                Ok(Err(status)) => match status.code() {
                    Code::InvalidArgument | Code::NotFound | Code::FailedPrecondition | Code::AlreadyExists => {
                        return Answer::Refused(status.message().to_owned());
                    }
                    _ => self.leader = proto::leader_of(status.metadata()),
                },
                Err(_) => {}
            }
            sleep(self.dice.millis(20, 200)).await;
        }
        Answer::Unknown
    }
}
