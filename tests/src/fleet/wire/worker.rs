//! A fake worker that copies nothing and sends the messages of the test. Owns its connection, and sends heartbeats by
//! itself.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proto::parts::Parts;
use proto::v1::{self, leader_message, worker_message};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;

use super::super::TIMEOUT;
use crate::wait;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);

/// The identity of a fake worker, the same on all its connections.
#[derive(Clone, Debug)]
pub struct FakeWorker {
    /// The first message on each connection.
    pub hello: v1::Hello,
}

/// One connection to a controller; closed when dropped.
#[derive(Debug)]
pub struct Attached {
    up: mpsc::Sender<v1::WorkerMessage>,
    heard: Arc<Mutex<Heard>>,
    tasks: [JoinHandle<()>; 2],
}

/// The messages received on a connection.
#[derive(Clone, Debug, Default)]
struct Heard {
    snapshot: Option<v1::Snapshot>,
    renewed: Option<u64>,
    refused: Option<v1::Refused>,
    ended: Option<String>,
}

impl FakeWorker {
    /// A worker with a new session.
    pub fn new(id: &str) -> Self {
        let (session, address, software) =
            (super::ulid(), "127.0.0.1".to_owned(), env!("CARGO_PKG_VERSION").to_owned());
        let hello = v1::Hello { worker: id.to_owned(), session, address, software, weight: 1, ..v1::Hello::default() };
        Self { hello }
    }

    /// Connects to one controller, and sends the hello message and this inventory.
    pub fn attach(&self, address: &str, inventory: v1::Inventory) -> Result<Attached, tonic::Status> {
        super::block_on(self.attach_async(address, inventory))
    }

    /// Connects to the leader among these controllers, and waits for its first snapshot.
    #[track_caller]
    pub fn attach_to_leader(&self, addresses: &[String], inventory: &v1::Inventory) -> Attached {
        wait::until("a controller takes the worker", TIMEOUT, || {
            addresses.iter().find_map(|address| {
                let attached = self.attach(address, inventory.clone()).ok()?;
                let answered = wait::until_or_none(Duration::from_secs(2), || {
                    let heard = attached.heard();
                    (heard.ended.is_some() || heard.snapshot.is_some()).then_some(heard.snapshot.is_some())
                });
                (answered == Some(true)).then_some(attached)
            })
        })
    }

    async fn attach_async(&self, address: &str, inventory: v1::Inventory) -> Result<Attached, tonic::Status> {
        let channel = super::connect(address).await?;
        let mut client = v1::fleet_client::FleetClient::new(channel);
        let (up, outbox) = mpsc::channel(64);
        for message in
            [worker_message::Message::Hello(self.hello.clone()), worker_message::Message::Inventory(inventory)]
        {
            up.try_send(v1::WorkerMessage { message: Some(message) }).expect("an empty queue has room");
        }
        let mut down = client.attach(ReceiverStream::new(outbox)).await?.into_inner();
        let heard = Arc::new(Mutex::new(Heard::default()));
        let listening = tokio::spawn({
            let heard = Arc::clone(&heard);
            async move {
                let mut snapshot = Parts::<v1::Snapshot>::default();
                let end = loop {
                    match down.message().await {
                        Ok(Some(part)) => match snapshot.join(part) {
                            Ok(message) => message.into_iter().for_each(|message| lock(&heard).take(message)),
                            Err(error) => break error.to_string(),
                        },
                        Ok(None) => break "the stream ended".to_owned(),
                        Err(status) => break format!("{:?}: {}", status.code(), status.message()),
                    }
                };
                lock(&heard).ended = Some(end);
            }
        });
        let beating = tokio::spawn({
            let up = up.clone();
            async move {
                let mut ticks = tokio::time::interval(HEARTBEAT_INTERVAL);
                for number in 1.. {
                    ticks.tick().await;
                    let heartbeat = worker_message::Message::Heartbeat(v1::Heartbeat {
                        number,
                        rss_bytes: 0,
                        ..Default::default()
                    });
                    if up.send(v1::WorkerMessage { message: Some(heartbeat) }).await.is_err() {
                        return;
                    }
                }
            }
        });
        Ok(Attached { up, heard, tasks: [listening, beating] })
    }
}

impl Heard {
    fn take(&mut self, message: v1::LeaderMessage) {
        match message.message {
            Some(leader_message::Message::Snapshot(snapshot)) => self.snapshot = Some(snapshot),
            Some(leader_message::Message::Renewed(renewed)) => self.renewed = Some(renewed.heartbeat),
            Some(leader_message::Message::Refused(refused)) => self.refused = Some(refused),
            None => {}
        }
    }
}

impl Attached {
    /// Reports the applied snapshot and the running partitions.
    pub fn report(&self, inventory: v1::Inventory) {
        // Some tests need an ended connection.
        let _ = self.up.try_send(v1::WorkerMessage { message: Some(worker_message::Message::Inventory(inventory)) });
    }

    /// Waits for a snapshot that meets a condition.
    #[track_caller]
    pub fn wait_for_snapshot(&self, what: &str, wanted: impl Fn(&v1::Snapshot) -> bool) -> v1::Snapshot {
        let found = wait::until_or_none(TIMEOUT, || self.heard().snapshot.clone().filter(&wanted));
        found.unwrap_or_else(|| panic!("condition not met within {TIMEOUT:?}: {what}: {:#?}", *self.heard()))
    }

    /// Waits until the leader refuses the session, and returns the refusal.
    #[track_caller]
    pub fn wait_for_refusal(&self) -> v1::Refused {
        let found = wait::until_or_none(TIMEOUT, || self.heard().refused.clone());
        found.unwrap_or_else(|| panic!("no refusal after {TIMEOUT:?}: {:#?}", *self.heard()))
    }

    /// Waits until the connection has ended, and returns the reason.
    #[track_caller]
    pub fn wait_for_end(&self, deadline: Duration) -> String {
        let found = wait::until_or_none(deadline, || self.heard().ended.clone());
        found.unwrap_or_else(|| panic!("the connection still stands after {deadline:?}: {:#?}", *self.heard()))
    }

    /// The number of the newest answered heartbeat.
    pub fn renewed(&self) -> Option<u64> {
        self.heard().renewed
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        lock(&self.heard)
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

fn lock(heard: &Mutex<Heard>) -> MutexGuard<'_, Heard> {
    heard.lock().unwrap_or_else(PoisonError::into_inner)
}
