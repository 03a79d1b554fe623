//! Runs one scenario in this process, and gives the helpers of the tests what they ask for.

use std::hash::{DefaultHasher, Hasher};
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{process, thread};

use common::scrape::{self, Scrape};
use common::telemetry::{self, LogFormat};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use parking_lot::Mutex;
use proto::wire::Wire;
use replisome_tests::admin::Administration;
use replisome_tests::child::Exit;
use replisome_tests::consumer::Consume;
use replisome_tests::contents::Record;
use replisome_tests::produce::Produce;
use replisome_tests::simulated::{self, Admission, Process, Simulation};
use replisome_tests::socket_client::AclEntry;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::commands::CommandProcess;
use crate::members::{self, MemberProcess};
use crate::network::Machine;
use crate::{kafka, libc, turns};

const LOG_FILTER: &str = "info,openraft=off,sled=warn,h2=warn,hyper=warn,tonic=warn,tower=warn";
const STACK_BYTES: usize = 8 << 20;

/// Of all commands with their times and output.
static HISTORY: LazyLock<Mutex<DefaultHasher>> = LazyLock::new(Mutex::default);

struct World {
    metrics: PrometheusHandle,
    /// The settings of the product that the last process was given.
    settings: Mutex<Vec<String>>,
}

/// Returns the simulated duration, and a hash of what the commands have printed and when.
///
/// # Panics
/// If the scenario does, or any task or thread of the product.
pub fn run(scenario: fn()) -> String {
    static HAS_PANICKED: AtomicBool = AtomicBool::new(false);
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        HAS_PANICKED.store(true, Ordering::Relaxed);
        print_panic(panic);
    }));
    // The recorder calibrates a clock of its own, for which real time must pass.
    let recorder = PrometheusBuilder::new().build_recorder();
    let world = World { metrics: recorder.handle(), settings: Mutex::default() };
    metrics::set_global_recorder(recorder).expect("a process runs only one scenario");
    scrape::set_served();
    telemetry::start(LogFormat::Text, LOG_FILTER);
    simulated::set_current(Box::leak(Box::new(world)));

    let simulate = move || {
        let runtime = turns::start_runtime();
        runtime.spawn(kafka::apply_retention());
        let (ended, end) = oneshot::channel::<()>();
        let admission = turns::admit_thread();
        let mut ended = Some(ended);
        spawn(move || {
            admission(&mut || {
                let _ = catch_unwind(AssertUnwindSafe(scenario));
                ended.take();
            });
        });
        let _ = runtime.block_on(end);
        // Threads that the scenario has not joined still wait for their turns.
        std::mem::forget(runtime);
    };
    let _ = spawn(simulate).join();
    assert!(!HAS_PANICKED.load(Ordering::Relaxed), "see the first panic above");
    format!("{:.1} simulated seconds, history {:016x}", libc::elapsed().as_secs_f64(), HISTORY.lock().finish())
}

fn spawn(work: impl FnOnce() + Send + 'static) -> thread::JoinHandle<()> {
    // Checks of time limits look at the name of the test.
    let name = thread::current().name().unwrap_or_default().to_owned();
    thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn(work).expect("start a thread")
}

pub fn note_command(args: &[String], code: u8, stdout: &str, stderr: &str) {
    let line = args.join(" ");
    tracing::info!(code, "replisome {line}");
    tracing::debug!("{stdout}{stderr}");
    // The paths of scratch files contain the process id.
    let text = format!("{:?} {line} {code} {stdout} {stderr}", libc::elapsed());
    HISTORY.lock().write(text.replace(&format!("-{}/", process::id()), "/").as_bytes());
}

impl Simulation for World {
    fn start_cluster(&self, address: &str, properties: &[(&str, &str)]) {
        kafka::start_cluster(address, properties);
    }

    fn start_proxy(&self, address: &str, broker: &str) {
        kafka::start_proxy(address, broker);
    }

    fn set_down(&self, address: &str, is_down: bool) {
        kafka::listener(address).set_down(is_down);
    }

    fn hold_writes(&self, address: &str, holds: bool) {
        kafka::listener(address).hold_writes(holds);
    }

    fn admin(&self, bootstrap: &str) -> Box<dyn Administration> {
        Box::new(kafka::Admin::new(bootstrap))
    }

    fn producer(&self, bootstrap: &str, properties: &[(&str, &str)]) -> Box<dyn Produce> {
        Box::new(kafka::Producer::new(bootstrap, properties))
    }

    fn consumer(&self, bootstrap: &str, group: &str, topic: &str) -> Box<dyn Consume> {
        Box::new(kafka::Consumer::join(bootstrap, group, topic))
    }

    fn read(&self, bootstrap: &str, topic: &str, is_wanted: fn(i64) -> bool) -> Vec<Record> {
        kafka::Admin::new(bootstrap).read(topic, is_wanted)
    }

    fn add_acls(&self, bootstrap: &str, acls: &[AclEntry]) {
        kafka::add_acls(bootstrap, acls);
    }

    fn acls(&self, bootstrap: &str) -> Vec<AclEntry> {
        kafka::acls(bootstrap)
    }

    /// All processes share one environment. The settings of the product are read at the start, and secrets later.
    fn start_process(&self, args: Vec<String>, environment: &[(&str, &str)]) -> Box<dyn Process> {
        let mut settings = self.settings.lock();
        settings.drain(..).for_each(|key| libc::set_variable(&key, None));
        for (key, value) in environment {
            libc::set_variable(key, Some(value));
            settings.extend(key.starts_with("REPLISOME_").then(|| (*key).to_owned()));
        }
        match &Vec::from_iter(args.iter().map(String::as_str))[..] {
            [noun @ ("controller" | "worker"), "run", "--config", file] => {
                Box::new(MemberProcess::start(noun, Path::new(file)))
            }
            words => {
                let needs_real_process = matches!(words, ["mirror" | "drill" | "demo" | "console" | "import", ..]);
                assert!(!needs_real_process && !words.contains(&"--follow"), "`{}` is not simulated", words.join(" "));
                Box::new(CommandProcess::start(args))
            }
        }
    }

    /// Each member shows the metrics of all.
    fn http_get(&self, address: &str, path: &str) -> Option<(u16, String)> {
        Some(match (path, members::readiness(address)?) {
            ("/metrics", _) => (200, format!("{}{}", self.metrics.render(), Scrape::collect())),
            ("/readyz", None) => (200, "ready\n".to_owned()),
            ("/readyz", Some(reason)) => (503, format!("{reason}\n")),
            _ => panic!("GET {path} is not simulated"),
        })
    }

    fn wire(&self) -> Arc<dyn Wire> {
        Arc::new(Machine::default())
    }

    fn block_on(&self, work: Pin<&mut dyn Future<Output = ()>>) {
        turns::block_on(work);
    }

    fn admit_thread(&self) -> Admission {
        turns::admit_thread()
    }
}

/// How a process has ended, once it has.
#[derive(Clone, Debug, Default)]
pub struct Ending(watch::Sender<Option<Exit>>);

impl Ending {
    pub fn exit(&self, code: u8) {
        self.end(Some(code.into()), None);
    }

    pub fn kill(&self) {
        self.end(None, Some(::libc::SIGKILL));
    }

    pub fn has_ended(&self) -> bool {
        self.0.borrow().is_some()
    }

    pub fn wait(&self, deadline: Duration) -> Option<Exit> {
        if !deadline.is_zero() {
            let _ = turns::block_on(timeout(deadline, self.0.subscribe().wait_for(Option::is_some)));
        }
        *self.0.borrow()
    }

    fn end(&self, code: Option<i32>, signal: Option<i32>) {
        self.0.send_replace(Some(Exit { code, signal, cpu: Duration::ZERO, rss_peak_bytes: 0 }));
    }
}
