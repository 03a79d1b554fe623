//! Kafka's jars. Downloads them once with Maven into a cache outside the tree: `$REPLISOME_CACHE`,
//! `$XDG_CACHE_HOME/replisome` or `~/.cache/replisome`. Only one process downloads at a time.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::{env, process};

/// Flags for a JVM that lives for seconds. They save CPU time at its start, and lower its top speed.
pub const SHORT_LIVED: [&str; 5] =
    ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms128m", "-Xmn32m", "-XX:-UsePerfData"];

/// A set of jars, defined by a pom in `tests/jars/`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Jars {
    /// The brokers under test and Kafka's own tools.
    Kafka,
    /// Kafka 2.4 and ZooKeeper.
    Kafka24,
    /// Kafka 2.8 and ZooKeeper.
    Kafka28,
    Kafka43,
    /// Kafka 3.9, the last version with MirrorMaker 1.
    MirrorMaker,
    /// Kafka Connect with MirrorMaker 2.
    Connect,
    Streams,
    Flink,
}

impl Jars {
    /// The directory with the jars and the logging configuration. The first call downloads them.
    ///
    /// # Panics
    /// If Maven is missing or fails; the message contains its output.
    pub fn directory(self) -> &'static Path {
        static KAFKA: OnceLock<PathBuf> = OnceLock::new();
        static KAFKA_2_4: OnceLock<PathBuf> = OnceLock::new();
        static KAFKA_2_8: OnceLock<PathBuf> = OnceLock::new();
        static KAFKA_4_3: OnceLock<PathBuf> = OnceLock::new();
        static MIRROR_MAKER: OnceLock<PathBuf> = OnceLock::new();
        static CONNECT: OnceLock<PathBuf> = OnceLock::new();
        static FLINK: OnceLock<PathBuf> = OnceLock::new();
        static STREAMS: OnceLock<PathBuf> = OnceLock::new();
        match self {
            Self::Kafka => KAFKA.get_or_init(|| self.fetch()),
            Self::Kafka24 => KAFKA_2_4.get_or_init(|| self.fetch()),
            Self::Kafka28 => KAFKA_2_8.get_or_init(|| self.fetch()),
            Self::Kafka43 => KAFKA_4_3.get_or_init(|| self.fetch()),
            Self::MirrorMaker => MIRROR_MAKER.get_or_init(|| self.fetch()),
            Self::Connect => CONNECT.get_or_init(|| self.fetch()),
            Self::Flink => FLINK.get_or_init(|| self.fetch()),
            Self::Streams => STREAMS.get_or_init(|| self.fetch()),
        }
    }

    /// A `java` command with these jars on the class path. It has no logging configuration and no input.
    pub fn java_without_logging(self, heap_mib_max: u32) -> Command {
        let mut command = Command::new("java");
        command.arg(format!("-Xmx{heap_mib_max}m")).arg("-cp").arg(self.directory().join("*"));
        command.stdin(Stdio::null());
        command
    }

    /// A `java` command with these jars on the class path. It logs to stdout and has no input.
    pub fn java(self, heap_mib_max: u32) -> Command {
        let mut command = self.java_without_logging(heap_mib_max);
        let logging = self.directory().join(self.logging().0);
        match self {
            Self::Kafka | Self::Kafka43 | Self::Connect | Self::Streams | Self::Flink => {
                command.arg(format!("-Dlog4j2.configurationFile={}", logging.display()))
            }
            Self::Kafka24 | Self::Kafka28 | Self::MirrorMaker => {
                command.arg(format!("-Dlog4j.configuration=file:{}", logging.display()))
            }
        };
        command
    }

    /// Compiles a Java class with these jars into a directory.
    ///
    /// # Panics
    /// If the compiler is missing or rejects the source; the message contains its output.
    pub fn compile(self, class: &str, source: &str, directory: &Path) {
        let file = directory.join(format!("{class}.java"));
        fs::write(&file, source).expect("write the Java source");
        let mut javac = Command::new("javac");
        // Log4j has annotation processors, which would run for each program.
        javac.arg("-proc:none").args(SHORT_LIVED.map(|flag| format!("-J{flag}")));
        javac.arg("-cp").arg(self.directory().join("*")).arg("-d").arg(directory).arg(file);
        let output = javac.output().expect("run javac (is a JDK installed?)");
        assert!(output.status.success(), "javac failed:\n{}", String::from_utf8_lossy(&output.stderr));
    }

    fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Kafka24 => "kafka-2.4",
            Self::Kafka28 => "kafka-2.8",
            Self::Kafka43 => "kafka-4.3",
            Self::MirrorMaker => "mirror-maker",
            Self::Connect => "connect",
            Self::Streams => "streams",
            Self::Flink => "flink",
        }
    }

    fn pom(self) -> &'static str {
        match self {
            Self::Kafka => include_str!("../jars/kafka.xml"),
            Self::Kafka24 => include_str!("../jars/kafka-2.4.xml"),
            Self::Kafka28 => include_str!("../jars/kafka-2.8.xml"),
            Self::Kafka43 => include_str!("../jars/kafka-4.3.xml"),
            Self::MirrorMaker => include_str!("../jars/mirror-maker.xml"),
            Self::Connect => include_str!("../jars/connect.xml"),
            Self::Streams => include_str!("../jars/streams.xml"),
            Self::Flink => include_str!("../jars/flink.xml"),
        }
    }

    fn logging(self) -> (&'static str, &'static str) {
        match self {
            Self::Kafka | Self::Kafka43 | Self::Connect | Self::Streams | Self::Flink => {
                ("log4j2.xml", include_str!("../jars/log4j2.xml"))
            }
            Self::Kafka24 | Self::Kafka28 | Self::MirrorMaker => {
                ("log4j.properties", include_str!("../jars/log4j.properties"))
            }
        }
    }

    /// The name of the directory contains a hash of the pom and the logging configuration, so each version has its own
    /// directory.
    fn fetch(self) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        (self.pom(), self.logging()).hash(&mut hasher);
        let directory = cache().join(format!("{}-{:016x}", self.name(), hasher.finish()));
        make_once(&directory, |partial| {
            eprintln!("fetching the jars of {} into {}", self.name(), directory.display());
            let pom = partial.join("pom.xml");
            fs::write(&pom, self.pom()).expect("write the pom");
            fs::write(partial.join(self.logging().0), self.logging().1).expect("write the logging configuration");
            let mut maven = Command::new("mvn");
            maven.args(["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-f"]).arg(&pom);
            maven.arg(format!("-DoutputDirectory={}", partial.display())).stdin(Stdio::null());
            let output = maven.output().unwrap_or_else(|error| panic!("run mvn (is Maven installed?): {error}"));
            let text = [output.stdout, output.stderr].concat();
            assert!(output.status.success(), "mvn failed:\n{}", String::from_utf8_lossy(&text));
        });
        directory
    }
}

/// Creates `directory` with `make`, exactly once among all processes. The directory appears only when it is complete.
pub fn make_once(directory: &Path, make: impl FnOnce(&Path)) {
    if directory.exists() {
        return;
    }
    let parent = directory.parent().expect("a cached directory has a parent");
    let name = directory.file_name().and_then(|name| name.to_str()).expect("a cached directory has a plain name");
    fs::create_dir_all(parent).expect("create the cache");
    let lock = File::create(parent.join(format!("{name}.lock"))).expect("create a lock file in the cache");
    lock.lock().expect("lock the cache");
    if directory.exists() {
        return;
    }
    let partial = parent.join(format!("{name}.partial-{}", process::id()));
    fs::create_dir_all(&partial).expect("create a directory in the cache");
    make(&partial);
    fs::rename(&partial, directory).expect("move the finished directory into its place");
}

/// The cache outside the tree.
pub fn cache() -> PathBuf {
    crate::simulated::refuse("a Java program");
    let from = |variable: &str| env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    from("REPLISOME_CACHE")
        .or_else(|| from("XDG_CACHE_HOME").map(|path| path.join("replisome")))
        .or_else(|| from("HOME").map(|path| path.join(".cache/replisome")))
        .unwrap_or_else(|| env::temp_dir().join("replisome-cache"))
}
