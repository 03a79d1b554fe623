//! A Kafka cluster of one broker. With KRaft, broker and controller are one process. More brokers can join, each with a process of
//! its own; see also [`crate::replicated_cluster`]. Owns its process, ports and data. Never creates topics. Starting returns only
//! when the broker answers.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use std::{fs, io, thread};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::metadata::Metadata;

use crate::child::{self, Child, Signal};
use crate::jars::{self, Jars, SHORT_LIVED};
use crate::scratch::{self, Scratch};
use crate::simulated::{self, Simulation};
use crate::socket_client::SocketClient;
use crate::{admin, contents, load, ports, wait};

const START_DEADLINE: Duration = Duration::from_secs(90);
const STOP_DEADLINE: Duration = Duration::from_secs(60);

/// A release of Kafka.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Release {
    #[default]
    Current,
    V4_3,
    V3_9,
    /// With ZooKeeper.
    V2_8,
    /// With ZooKeeper, and without topic ids.
    V2_4,
}

impl Release {
    fn jars(self) -> Jars {
        match self {
            Self::Current => Jars::Kafka,
            Self::V4_3 => Jars::Kafka43,
            Self::V3_9 => Jars::MirrorMaker,
            Self::V2_8 => Jars::Kafka28,
            Self::V2_4 => Jars::Kafka24,
        }
    }
}

/// The options of a cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'a> {
    pub release: Release,
    /// Server properties that override the defaults.
    pub properties: &'a [(&'a str, &'a str)],
    /// Names and passwords for a second listener, SASL_PLAINTEXT with the mechanism PLAIN. With users, the broker has
    /// an authorizer: ACLs limit the users, and clients of the plain listener may do everything.
    pub users: &'a [(&'a str, &'a str)],
    /// More listeners with name, protocol and port. `properties` contains their keys and certificates.
    pub listeners: &'a [(&'a str, &'a str, u16)],
    /// A listener that clients reach under this address of the [network](crate::network), and not under 127.0.0.1.
    pub advertised: Option<(&'a str, Ipv4Addr)>,
    /// The listeners that clients reach under the name `localhost`.
    pub named_listeners: &'a [&'a str],
    /// A directory with Java classes that the properties refer to, such as a policy.
    pub classes: Option<&'a Path>,
    /// More flags for the JVM, such as system properties.
    pub java_flags: &'a [&'a str],
    /// Whether the JVM is set up for speed, and not for a quick start. In a timed run it always is.
    pub is_benchmarked: bool,
}

/// What a process does in its cluster.
#[derive(Clone, Copy)]
enum Role<'a> {
    BrokerAndController,
    Controller,
    /// A broker with this id in the cluster of that controller.
    Broker(i32, &'a KafkaCluster),
}

/// The node id of a controller that is no broker.
const CONTROLLER_ID: i32 = 100;

/// Server properties for clusters of two brokers: each has all partitions, and leads its part of them soon after it starts.
pub const OF_TWO: &[(&str, &str)] = &[
    ("default.replication.factor", "2"),
    ("offsets.topic.replication.factor", "2"),
    ("leader.imbalance.check.interval.seconds", "1"),
];

/// Shared brokers are never killed, and a busy machine must not make their controllers fence them.
const OF_SHARED: &[(&str, &str)] = &[("broker.session.timeout.ms", "60000")];

/// A running broker. When dropped, it is killed and its data removed.
#[derive(Debug)]
pub struct KafkaCluster {
    port: u16,
    bootstrap: String,
    sasl_bootstrap: String,
    /// The node id and address of the controller.
    voter: String,
    scratch: Scratch,
    jars: Jars,
    classes: Option<PathBuf>,
    java_flags: Vec<String>,
    is_benchmarked: bool,
    broker: Mutex<Option<Child>>,
    /// Killed when dropped.
    _zookeeper: Option<Child>,
}

/// The two clusters that all tests of a binary share. Each test must use its own topics and groups.
pub fn shared() -> (&'static KafkaCluster, &'static KafkaCluster) {
    static SHARED: OnceLock<(KafkaCluster, KafkaCluster)> = OnceLock::new();
    let options = Options { properties: OF_SHARED, ..Options::default() };
    let (source, target) = SHARED.get_or_init(|| {
        let (source, target) = KafkaCluster::start_pair("shared", options);
        (with_coordinators(source), with_coordinators(target))
    });
    (source, target)
}

/// A third shared cluster, with [`Options::users`] whose password is `secret`. Each test that changes ACLs must add its own user.
pub fn shared_with_users() -> &'static KafkaCluster {
    static SHARED: OnceLock<KafkaCluster> = OnceLock::new();
    let users = ["alice", "check", "clients", "coverage", "helpers", "identical", "batches", "records", "tenant"]
        .map(|user| (user, "secret"));
    let options = Options { users: &users, properties: OF_SHARED, ..Options::default() };
    SHARED.get_or_init(|| with_coordinators(KafkaCluster::start("shared-users", options)))
}

/// A broker creates its coordinators when they are first used. Whichever test comes first would have to wait for that.
fn with_coordinators(cluster: KafkaCluster) -> KafkaCluster {
    SocketClient::connect(cluster.bootstrap());
    cluster
}

impl KafkaCluster {
    /// Starts a private cluster and waits until it answers.
    pub fn start(name: &str, options: Options<'_>) -> Self {
        if let Some(simulation) = simulated::current() {
            return Self::start_simulated(simulation, name, options);
        }
        let cluster = Self::prepare(name, options, Role::BrokerAndController);
        cluster.start_again();
        cluster
    }

    fn start_simulated(simulation: &dyn Simulation, name: &str, options: Options<'_>) -> Self {
        assert_eq!(options.release, Release::Current, "only the current release is simulated");
        let port = ports::free();
        let bootstrap = format!("127.0.0.1:{port}");
        let authorizer = Vec::from_iter((!options.users.is_empty()).then_some(AUTHORIZER));
        simulation.start_cluster(&bootstrap, &[QUICK_START, &authorizer, options.properties].concat());
        let sasl_bootstrap = format!("127.0.0.1:{}", ports::free());
        simulation.start_proxy(&sasl_bootstrap, &bootstrap);
        Self {
            port,
            bootstrap,
            sasl_bootstrap,
            voter: String::new(),
            scratch: Scratch::new(name),
            jars: Jars::Kafka,
            classes: None,
            java_flags: Vec::new(),
            is_benchmarked: false,
            broker: Mutex::new(None),
            _zookeeper: None,
        }
    }

    /// Starts a controller that is no broker. Brokers that [`Self::join`] it wait until it answers.
    pub fn start_controller(name: &str, options: Options<'_>) -> Self {
        let controller = Self::prepare(&format!("{name}-controller"), options, Role::Controller);
        controller.spawn();
        controller
    }

    /// Starts another broker of this cluster, with an unused id.
    pub fn join(&self, id: i32, options: Options<'_>) -> Self {
        let broker = Self::prepare(&format!("{}-{id}", self.port), options, Role::Broker(id, self));
        broker.start_again();
        broker
    }

    fn prepare(name: &str, options: Options<'_>, role: Role<'_>) -> Self {
        simulated::refuse("a cluster of several processes");
        let (plain, sasl, controller) = (ports::free(), ports::free(), ports::free());
        let scratch = Scratch::new(name);
        let data = scratch.path().join("data");
        let jars = options.release.jars();
        let mut properties =
            vec![("inter.broker.listener.name", "PLAINTEXT".to_owned()), ("log.dirs", data.display().to_string())];
        let (for_clients, for_brokers) = (("PLAINTEXT", plain), ("CONTROLLER", controller));
        let (id, roles, mut listeners) = match role {
            Role::BrokerAndController => (1, "broker,controller", vec![for_clients, for_brokers]),
            Role::Controller => (CONTROLLER_ID, "controller", vec![for_brokers]),
            Role::Broker(id, _) => (id, "broker", vec![for_clients]),
        };
        let (cluster, voter) = match role {
            Role::Broker(_, first) => (first.port, first.voter.clone()),
            Role::BrokerAndController | Role::Controller => (plain, format!("{id}@127.0.0.1:{controller}")),
        };
        let zookeeper = if matches!(options.release, Release::V2_4 | Release::V2_8) {
            listeners = vec![for_clients];
            properties.push(("broker.id", id.to_string()));
            properties.push(("zookeeper.connect", format!("127.0.0.1:{controller}")));
            properties.push(("zookeeper.connection.timeout.ms", START_DEADLINE.as_millis().to_string()));
            Some(start_zookeeper(jars, &scratch, controller))
        } else {
            format_storage(jars, &data, cluster, id);
            properties.push(("process.roles", roles.to_owned()));
            properties.push(("node.id", id.to_string()));
            properties.push(("controller.quorum.voters", voter.clone()));
            properties.push(("controller.listener.names", "CONTROLLER".to_owned()));
            None
        };
        if !options.users.is_empty() {
            listeners.extend((id != CONTROLLER_ID).then_some(("SASL_PLAINTEXT", sasl)));
            let users = options.users.iter().map(|(user, password)| format!(" user_{user}=\"{password}\""));
            let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
            let jaas = format!("{module}{};", users.collect::<String>());
            properties.push(("sasl.enabled.mechanisms", "PLAIN".to_owned()));
            properties.push(("listener.name.sasl_plaintext.plain.sasl.jaas.config", jaas));
            properties.push((AUTHORIZER.0, AUTHORIZER.1.to_owned()));
            properties.push(("super.users", "User:ANONYMOUS".to_owned()));
        }
        let mut protocols = PROTOCOLS.to_owned();
        for (name, protocol, port) in options.listeners {
            listeners.push((name, *port));
            protocols += &format!(",{name}:{protocol}");
        }
        properties.push(("listener.security.protocol.map", protocols));
        let advertised = |name: &str| options.advertised.filter(|(own, _)| *own == name).map(|(_, host)| host);
        let address = |name: &str, port: u16| match advertised(name) {
            None if options.named_listeners.contains(&name) => format!("localhost:{port}"),
            host => format!("{}:{port}", host.unwrap_or(Ipv4Addr::LOCALHOST)),
        };
        let bound = listeners.iter().map(|(name, port)| match advertised(name) {
            Some(_) => format!("{name}://0.0.0.0:{port}"),
            None => format!("{name}://127.0.0.1:{port}"),
        });
        properties.push(("listeners", Vec::from_iter(bound).join(",")));
        if !options.named_listeners.is_empty() || listeners.iter().any(|(name, _)| advertised(name).is_some()) {
            let named = listeners.iter().map(|(name, port)| format!("{name}://{}", address(name, *port)));
            properties.push(("advertised.listeners", Vec::from_iter(named).join(",")));
        }
        properties.extend(QUICK_START.iter().map(|(key, value)| (*key, (*value).to_owned())));
        // The last value of a key wins in Java's properties files.
        properties.extend(options.properties.iter().map(|(key, value)| (*key, (*value).to_owned())));
        let lines: Vec<(&str, &str)> = properties.iter().map(|(key, value)| (*key, value.as_str())).collect();
        scratch.write_properties("server.properties", &lines);
        Self {
            port: plain,
            voter,
            bootstrap: format!("127.0.0.1:{plain}"),
            sasl_bootstrap: address("SASL_PLAINTEXT", sasl),
            scratch,
            jars,
            classes: options.classes.map(Path::to_owned),
            java_flags: options.java_flags.iter().map(ToString::to_string).collect(),
            is_benchmarked: options.is_benchmarked,
            broker: Mutex::new(None),
            _zookeeper: zookeeper,
        }
    }

    /// Starts two private clusters at the same time.
    pub fn start_pair(name: &str, options: Options<'_>) -> (Self, Self) {
        let start = |side: &str| Self::start(&format!("{name}-{side}"), options);
        // Another thread of the scenario could wait for these clusters behind a lock, and then no time would pass.
        if simulated::current().is_some() {
            return (start("source"), start("target"));
        }
        thread::scope(|scope| {
            let source = scope.spawn(|| start("source"));
            let target = scope.spawn(|| start("target"));
            (source.join().expect("start the source cluster"), target.join().expect("start the target cluster"))
        })
    }

    /// The address of the plain listener. Its clients may do everything.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The address of the listener for [`Options::users`].
    pub fn sasl_bootstrap(&self) -> &str {
        &self.sasl_bootstrap
    }

    pub fn is_running(&self) -> bool {
        self.broker().as_mut().is_some_and(|broker| broker.try_wait().is_none())
    }

    pub fn pid(&self) -> u32 {
        self.broker().as_ref().expect("the broker runs").pid()
    }

    /// The user and system time of the broker so far.
    pub fn cpu(&self) -> Duration {
        self.broker().as_ref().expect("the broker runs").cpu()
    }

    /// Sends a signal to the broker. SIGSTOP stalls it, and SIGCONT resumes it.
    pub fn signal(&self, signal: Signal) {
        self.broker().as_mut().expect("the broker runs").signal(signal);
    }

    /// Ends the broker with SIGKILL. Its data remains.
    pub fn kill(&self) {
        if let Some(simulation) = simulated::current() {
            return simulation.set_down(&self.bootstrap, true);
        }
        self.broker().take().expect("the broker runs").kill();
    }

    /// Ends the broker with SIGTERM and waits until it has ended. Its data remains.
    pub fn stop(&self) {
        if simulated::current().is_some() {
            return self.kill();
        }
        let mut broker = self.broker().take().expect("the broker runs");
        broker.signal(Signal::Terminate);
        assert!(broker.wait(STOP_DEADLINE).is_some(), "the broker did not stop:\n{}", self.log_tail());
    }

    /// Starts the broker with the same ports and data after [`Self::kill`] or [`Self::stop`], and waits until it
    /// answers.
    pub fn start_again(&self) {
        if let Some(simulation) = simulated::current() {
            return simulation.set_down(&self.bootstrap, false);
        }
        self.spawn();
        self.wait_until_it_answers();
    }

    fn spawn(&self) {
        match self.jars {
            _ if self.is_benchmarked => self.spawn_with(&["-Xms1g", "-Xmx1g"].map(str::to_owned)),
            _ if time_limit::is_enforced() => self.spawn_with(&["-Xms512m".to_owned()]),
            Jars::Kafka => self.spawn_with(&quick_start_flags()),
            _ => self.spawn_with(&SHORT_LIVED.map(str::to_owned)),
        }
    }

    fn spawn_with(&self, flags: &[String]) {
        let mut java = self.jars.java(512);
        java.args(flags).args(&self.java_flags);
        if let Some(classes) = &self.classes {
            // Java uses the last class path.
            java.arg("-cp").arg(format!("{}/*:{}", self.jars.directory().display(), classes.display()));
        }
        java.arg("kafka.Kafka").arg(self.scratch.path().join("server.properties"));
        java.current_dir(self.scratch.path());
        java.stdout(self.scratch.log("broker.log")).stderr(self.scratch.log("broker.log"));
        let previous = self.broker().replace(child::spawn(java).expect("start java (is Java 25 installed?)"));
        assert!(previous.is_none_or(|mut previous| previous.try_wait().is_some()), "the broker already runs");
    }

    /// After [`Self::kill`], starts an empty cluster with the same address and the same cluster id.
    pub fn rebuild(&self) {
        if simulated::current().is_some() {
            let admin = admin::Admin::new(&self.bootstrap);
            admin.groups().iter().for_each(|group| admin.delete_group(group));
            admin.topics().keys().for_each(|topic| admin.delete_topic(topic));
            return self.start_again();
        }
        let data = self.scratch.path().join("data");
        fs::remove_dir_all(&data).expect("remove the data");
        format_storage(self.jars, &data, self.port, 1);
        self.start_again();
    }

    /// [`Self::stop`] and [`Self::start_again`].
    pub fn restart(&self) {
        self.stop();
        self.start_again();
    }

    /// Removes the latest part of a partition's log, as after a crash of a machine. The broker must be stopped.
    pub fn lose_latest(&self, topic: &str, partition: i32, bytes: u64) {
        simulated::refuse("the disk of a broker");
        let log = self.scratch.path().join(format!("data/{topic}-{partition}/{:020}.log", 0));
        let log = fs::File::options().write(true).open(log).expect("open the log");
        let size = log.metadata().expect("read the size of the log").len();
        log.set_len(size.checked_sub(bytes).expect("the log is larger")).expect("cut off the log");
    }

    /// The files with a partition's batches.
    pub fn segments(&self, topic: &str, partition: i32) -> Vec<PathBuf> {
        simulated::refuse("the disk of a broker");
        let files = fs::read_dir(self.scratch.path().join(format!("data/{topic}-{partition}"))).expect("list the log");
        let paths = files.flatten().map(|file| file.path());
        paths.filter(|path| path.extension().is_some_and(|ending| ending == "log")).collect()
    }

    /// Lets a partition that is created later start at this offset: its log begins with an empty segment.
    pub fn start_log_at(&self, topic: &str, partition: i32, offset: i64) {
        simulated::refuse("the disk of a broker");
        let log = self.scratch.path().join(format!("data/{topic}-{partition}"));
        fs::create_dir(&log)
            .and_then(|()| fs::write(log.join(format!("{offset:020}.log")), ""))
            .expect("create the log");
    }

    /// The size of a partition's batches in bytes.
    pub fn stored_bytes(&self, topic: &str, partition: i32) -> u64 {
        // The broker can delete a segment meanwhile.
        self.segments(topic, partition).iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum()
    }

    /// The last lines of the broker's log.
    pub fn log_tail(&self) -> String {
        scratch::tail(&self.scratch.path().join("broker.log"), 40)
    }

    fn wait_until_it_answers(&self) {
        let mut config = admin::client_config(&self.bootstrap);
        config.set("reconnect.backoff.ms", "20").set("reconnect.backoff.max.ms", "200");
        let client: BaseConsumer = config.create().expect("create a client");
        let answers = wait::until_or_none(START_DEADLINE, || {
            let exit = self.broker().as_mut().and_then(Child::try_wait);
            assert!(exit.is_none(), "the broker ended: {exit:?}\n{}", self.log_tail());
            let metadata = client.fetch_metadata(None, Duration::from_millis(500));
            let is_up =
                |metadata: Metadata| metadata.brokers().iter().any(|broker| broker.port() == i32::from(self.port));
            metadata.is_ok_and(is_up).then_some(())
        });
        assert!(answers.is_some(), "the broker gave no answer within {START_DEADLINE:?}:\n{}", self.log_tail());
    }

    fn broker(&self) -> MutexGuard<'_, Option<Child>> {
        self.broker.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
const PROTOCOLS: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT";

/// Settings for a cluster of one broker that starts and compacts quickly, and does not wait for group members.
const QUICK_START: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("offsets.topic.num.partitions", "8"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("transaction.state.log.num.partitions", "8"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "2"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.initial.rebalance.delay.ms", "0"),
    // A killed broker cannot register again until its old session expires (after 9 s by default).
    ("broker.session.timeout.ms", "3000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("log.cleaner.backoff.ms", "250"),
    ("log.cleaner.dedupe.buffer.size", "8388608"),
    // Keep records with old timestamps by default. If a topic sets a retention, Kafka deletes them within a second.
    ("log.retention.ms", "-1"),
    ("log.retention.check.interval.ms", "1000"),
    ("num.recovery.threads.per.data.dir", "2"),
];

/// The flags of a JVM with the current jars. They include an archive of the classes that a broker loads, which halves the CPU
/// time of its start. A JVM ignores the archive of another version.
pub(crate) fn quick_start_flags() -> Vec<String> {
    let directory = Jars::Kafka.directory().with_extension("classes");
    let flags = |flag: &str, directory: &Path| {
        let archive = format!("-XX:{flag}={}", directory.join("broker.jsa").display());
        SHORT_LIVED.into_iter().chain(["-Xlog:disable", &archive]).map(str::to_owned).collect::<Vec<_>>()
    };
    jars::make_once(&directory, |partial| {
        let broker = KafkaCluster::prepare("classes", Options::default(), Role::BrokerAndController);
        broker.spawn_with(&flags("ArchiveClassesAtExit", partial));
        broker.wait_until_it_answers();
        let admin = admin::Admin::new(broker.bootstrap());
        admin.create_topic("classes", 1, &[]);
        load::fill(broker.bootstrap(), "classes", 1, 1, 0);
        contents::read(broker.bootstrap(), "classes");
        admin.commit("classes", "classes", 0, 1, "");
        broker.stop();
    });
    flags("SharedArchiveFile", &directory)
}

/// Starts ZooKeeper. Brokers wait until it answers.
fn start_zookeeper(jars: Jars, scratch: &Scratch, port: u16) -> Child {
    let (data, port) = (scratch.path().join("zookeeper").display().to_string(), port.to_string());
    let properties = [
        ("dataDir", &*data),
        ("clientPort", &port),
        ("clientPortAddress", "127.0.0.1"),
        ("admin.enableServer", "false"),
    ];
    let mut java = jars.java(128);
    java.arg("org.apache.zookeeper.server.ZooKeeperServerMain");
    java.arg(scratch.write_properties("zookeeper.properties", &properties));
    java.stdout(scratch.log("zookeeper.log")).stderr(scratch.log("zookeeper.log"));
    child::spawn(java).expect("start java (is Java 25 installed?)")
}

/// Copies formatted storage from the cache and changes its ids. Formatting would start a JVM each time.
fn format_storage(jars: Jars, data: &Path, cluster: u16, node: i32) {
    const TEMPLATE_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
    let jars_name =
        jars.directory().file_name().and_then(|name| name.to_str()).expect("the jars' directory has a plain name");
    let template = jars::cache().join(format!("{jars_name}-storage"));
    jars::make_once(&template, |partial| {
        let log_dir = partial.display().to_string();
        let scratch = Scratch::new("format");
        let roles = ("process.roles", "broker,controller");
        let listeners = ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093");
        let quorum = ("controller.quorum.voters", "1@127.0.0.1:9093");
        let names = ("controller.listener.names", "CONTROLLER");
        let properties = [roles, listeners, quorum, names, ("node.id", "1"), ("log.dirs", &log_dir)];
        let file = scratch.write_properties("server.properties", &properties);
        let mut java = jars.java(256);
        java.args(["kafka.tools.StorageTool", "format", "-t", TEMPLATE_ID, "-c"]).arg(file);
        let output = java.output().expect("start java (is Java 25 installed?)");
        let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "formatting the storage failed:\n{text}");
    });
    copy_directory(&template, data).expect("copy the formatted storage");
    let meta = data.join("meta.properties");
    let text = fs::read_to_string(&meta).expect("read meta.properties");
    assert!(text.contains(TEMPLATE_ID), "no cluster id in meta.properties:\n{text}");
    // Kafka requires 22 characters of URL-safe base64. The port makes the id unique on this machine.
    let cluster_id = format!("replisome-tests-{cluster:A>6}");
    // No two brokers of a cluster may have a directory with the same id.
    let directory = |line: &str| match line.starts_with("directory.id=") {
        true => format!("directory.id=replisome-tests-{node:A>5}A"),
        false => line.replace("node.id=1", &format!("node.id={node}")),
    };
    let lines: Vec<String> = text.replace(TEMPLATE_ID, &cluster_id).lines().map(directory).collect();
    fs::write(&meta, lines.join("\n") + "\n").expect("write meta.properties");
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &copy)?;
        } else {
            fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
