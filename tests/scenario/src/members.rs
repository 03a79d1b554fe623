//! Controllers and workers, as tasks of the runtime. They read their real configuration files.
//!
//! A task cannot be killed together with all that it has spawned. So a killed member first loses its connections, its clusters and its
//! disk, and is then asked to stop. Nothing that it still does has an effect.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use controller::node::Node;
use parking_lot::Mutex;
use raft::{RaftNode, RaftTuning};
use replisome::{ControllerFile, WorkerFile};
use replisome_tests::child::{Exit, Signal};
use replisome_tests::simulated::Process;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, info_span};
use worker::dial::Controllers;
use worker::host::{Host, Turn, Work};

use crate::disk::Disk;
use crate::kafka::KafkaAccess;
use crate::libc;
use crate::network::{self, Machine};
use crate::world::Ending;

/// No event can wake a loop of a worker, so it looks this often. Shorter times cost CPU time, and change no result.
const TURN_INTERVAL_MAX: Duration = Duration::from_millis(100);
const TURN_INTERVAL_MIN: Duration = Duration::from_millis(1);

static ALL: Mutex<Vec<Weak<Member>>> = Mutex::new(Vec::new());

/// The process of a controller or a worker.
#[derive(Debug)]
pub struct MemberProcess(Arc<Member>);

#[derive(Debug)]
struct Member {
    file: File,
    /// An election replaces it.
    life: Mutex<Life>,
    ending: Ending,
}

#[derive(Debug)]
enum File {
    Controller(ControllerFile),
    Worker(WorkerFile),
}

#[derive(Clone, Debug, Default)]
struct Life {
    machine: Machine,
    shutdown: CancellationToken,
    readiness: watch::Sender<Option<String>>,
    /// Of a controller.
    disk: Option<Arc<Disk>>,
}

impl MemberProcess {
    /// `noun` is `controller` or `worker`.
    pub fn start(noun: &str, config: &Path) -> Self {
        let file = match noun {
            "controller" => ControllerFile::load(Some(config), false).map(File::Controller),
            _ => WorkerFile::load(Some(config), false).map(File::Worker),
        };
        let file = file.unwrap_or_else(|failure| panic!("{failure}"));
        let member = Arc::new(Member { file, life: Mutex::default(), ending: Ending::default() });
        member.begin_life();
        ALL.lock().push(Arc::downgrade(&member));
        Self(member)
    }
}

/// Kills the controllers that run, and starts them again.
pub fn restart_controllers() {
    for member in running().into_iter().filter(|member| matches!(member.file, File::Controller(_))) {
        member.end_life();
        member.begin_life();
    }
}

/// Why the member with this HTTP address is not ready. The outer `None` means that nothing listens there.
pub fn readiness(address: &str) -> Option<Option<String>> {
    let listens = |member: &Arc<Member>| {
        let (File::Controller(ControllerFile { http_listen, .. }) | File::Worker(WorkerFile { http_listen, .. })) =
            member.file;
        http_listen.is_some_and(|own| own.to_string() == address)
    };
    Some(running().into_iter().find(listens)?.life.lock().readiness.borrow().clone())
}

fn running() -> Vec<Arc<Member>> {
    ALL.lock().iter().filter_map(Weak::upgrade).filter(|member| !member.ending.has_ended()).collect()
}

impl Member {
    fn begin_life(self: &Arc<Self>) {
        let mut life = Life { readiness: watch::Sender::new(Some("starting".to_owned())), ..Life::default() };
        if let File::Controller(file) = &self.file {
            life.disk = Some(Arc::new(Disk::load(&file.data_dir).expect("read the data directory")));
        }
        *self.life.lock() = life.clone();
        let member = self.clone();
        tokio::spawn(async move {
            let result = match &member.file {
                File::Controller(file) => life.run_controller(file).await,
                File::Worker(file) => life.run_worker(file).instrument(info_span!("worker", id = %file.id)).await,
            };
            if !life.machine.is_dead() {
                member.end_life();
                member.ending.exit(result.inspect_err(|error| tracing::error!("{error}")).is_err().into());
            }
        });
    }

    fn end_life(&self) {
        let life = self.life.lock();
        life.machine.kill();
        life.shutdown.cancel();
        if let (File::Controller(file), Some(disk)) = (&self.file, &life.disk) {
            network::close(&file.listen.to_string());
            // The directory of a fleet that is being dropped can be gone already.
            if file.data_dir.exists() {
                disk.save(&file.data_dir).expect("write the data directory");
            }
        }
    }
}

impl Life {
    async fn run_controller(&self, file: &ControllerFile) -> Result<(), String> {
        if self.machine.is_dead() {
            return Ok(());
        }
        let incoming = self.machine.listen(&file.listen.to_string());
        let disk = self.disk.clone().expect("a controller has a disk");
        let tuning = RaftTuning { checks_entries: true, ..RaftTuning::default() };
        let raft = RaftNode::open_on(file.raft_settings(), disk, Arc::new(self.machine.clone()), tuning).await;
        let clusters = Arc::new(KafkaAccess::new("controller", &self.machine));
        let node = Node::new(incoming, raft.map_err(|error| error.to_string())?, clusters, file.leader_config());
        node.run(&self.readiness, self.shutdown.clone()).await.map_err(|error| error.to_string())
    }

    async fn run_worker(&self, file: &WorkerFile) -> Result<(), String> {
        let dial = Controllers::over(Arc::new(self.machine.clone()), file.controllers.clone());
        let clients = Arc::new(KafkaAccess::new("worker", &self.machine));
        let host = Arc::new(Tasks(self.machine.clone()));
        let config = file.worker_config(format!("simulation, process {}", file.id));
        let work = worker::run(config, clients, host, Box::new(dial), &self.readiness, self.shutdown.clone());
        self.machine.while_alive(work).await.unwrap_or(Ok(())).map_err(|error| error.to_string())
    }
}

impl Process for MemberProcess {
    fn signal(&mut self, signal: Signal) {
        match signal {
            _ if self.0.ending.has_ended() => {}
            Signal::Terminate | Signal::Interrupt => self.0.life.lock().shutdown.cancel(),
            Signal::Kill => {
                self.0.end_life();
                self.0.ending.kill();
            }
            Signal::Stop | Signal::Continue => panic!("{signal:?} is not simulated"),
        }
    }

    fn wait(&mut self, deadline: Duration) -> Option<Exit> {
        self.0.ending.wait(deadline)
    }

    fn stdout(&self) -> String {
        String::new()
    }

    /// The logs of all members go to the stderr of the scenario.
    fn stderr(&self) -> String {
        String::new()
    }
}

impl Drop for MemberProcess {
    fn drop(&mut self) {
        self.signal(Signal::Kill);
    }
}

/// Runs each loop of a worker as a task.
struct Tasks(Machine);

impl Host for Tasks {
    fn start(&self, _name: String, mut work: Box<dyn Work>) -> Option<JoinHandle<()>> {
        let machine = self.0.clone();
        let turns = async move {
            while !machine.is_dead() {
                let pause = match libc::run_blocking(|| work.turn(Duration::ZERO)) {
                    Turn::Next(timeout) => timeout.min(TURN_INTERVAL_MAX),
                    Turn::Pause(time) => time,
                    Turn::End => return,
                };
                sleep(pause.max(TURN_INTERVAL_MIN)).await;
            }
        };
        tokio::spawn(turns.in_current_span());
        None
    }

    fn rss_bytes(&self) -> u64 {
        0
    }
}
