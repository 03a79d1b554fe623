//! Three controllers and three workers with mutual TLS, each on a host of its own. Several threads can use it at once.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use replisome_tests::child::{self, Child, Exit, Signal};
use replisome_tests::fleet::{Cli, Output, Place, Table};
use replisome_tests::network::{Host, shell};
use replisome_tests::process;
use replisome_tests::scratch::Scratch;
use serde_json::Value;

use super::site::{self, USER};
use super::world::{lock, until};

pub const PORT: u16 = 7401;
/// The exit codes of a command without a leader or without an answer. The manual allows to repeat it.
const REPEATABLE: [i32; 2] = [5, 6];

pub struct Fleet {
    pub controllers: Vec<Member>,
    pub workers: Vec<Member>,
    files: Scratch,
}

pub struct Member {
    /// `c1` or `w1`.
    pub name: String,
    pub host: &'static Host,
    /// A small file system of its own.
    pub disk: PathBuf,
    /// The output of all its processes.
    pub log: PathBuf,
    role: &'static str,
    environment: Vec<(&'static str, String)>,
    binary: Mutex<PathBuf>,
    process: Mutex<Option<Child>>,
    /// The file of `tests/c/clock.c`.
    clock: File,
}

impl Fleet {
    /// Starts all members with this binary. Their logs go into the folder `logs`.
    pub fn start(binary: &Path, bug: Option<&str>, logs: &Path) -> Self {
        let fleet = Self::prepare(binary, bug, logs);
        for member in fleet.members() {
            member.start();
        }
        fleet
    }

    /// The same, but starts no member.
    pub fn prepare(binary: &Path, bug: Option<&str>, logs: &Path) -> Self {
        let mut fleet = Self { controllers: Vec::new(), workers: Vec::new(), files: Scratch::new("fleet") };
        let (source, library) =
            (fleet.files.write("clock.c", include_str!("../../../c/clock.c")), fleet.path("clock.so"));
        shell(&format!(
            "cc -std=c23 -Wall -Wextra -Werror -O2 -shared -fPIC -o '{library}' '{}' -ldl",
            source.display()
        ));
        fleet.files.write("password", USER.1);
        let names = [1, 2, 3].map(|id| format!("controller/{id} worker/w{id}")).join(" ") + " operator/chaos";
        fleet.certificates("init", &Vec::from_iter(names.split(' ')));
        let members: Vec<String> = (1..).zip(addresses()).map(|(id, address)| format!("{id}={address}")).collect();
        for (index, host) in site::hosts().iter().enumerate() {
            let (role, id) = (if index < 3 { "controller" } else { "worker" }, index % 3 + 1);
            let name = format!("{}{id}", &role[..1]);
            let (disk, clock) = (fleet.path(&name), fleet.files.write(&format!("{name}.clock"), &"\0".repeat(16)));
            shell(&format!("mkdir '{disk}'; mount -t tmpfs -o size=256m tmpfs '{disk}'"));
            let mut environment = match role {
                "controller" => vec![
                    ("REPLISOME_NODE_ID", id.to_string()),
                    ("REPLISOME_LISTEN", format!("{}:{PORT}", host.address)),
                    ("REPLISOME_INITIAL_MEMBERS", members.join(",")),
                    ("REPLISOME_DATA_DIR", format!("{disk}/data")),
                    ("REPLISOME_TLS", fleet.path(&format!("tls/controller/{id}"))),
                ],
                _ => vec![
                    ("REPLISOME_ID", name.clone()),
                    ("RUST_LOG", "info,replisome_kafka_net::wire::read_ahead=debug".to_owned()),
                    ("REPLISOME_CONTROLLERS", addresses().join(",")),
                    ("REPLISOME_TLS", fleet.path(&format!("tls/worker/{name}"))),
                ],
            };
            environment.extend([("LD_PRELOAD", library.clone()), ("CLOCK_SHIFT_FILE", clock.display().to_string())]);
            environment.extend(bug.map(|bug| ("REPLISOME_BUG", bug.to_owned())));
            let member = Member {
                log: logs.join(format!("{name}.log")),
                name,
                host,
                disk: disk.into(),
                role,
                environment,
                binary: Mutex::new(binary.to_owned()),
                process: Mutex::new(None),
                clock: File::options().read(true).write(true).open(clock).expect("it was just written"),
            };
            if index < 3 { fleet.controllers.push(member) } else { fleet.workers.push(member) }
        }
        fleet
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.controllers.iter().chain(&self.workers)
    }

    /// The path of one of its files.
    pub fn path(&self, name: &str) -> String {
        self.files.path().join(name).display().to_string()
    }

    /// Runs `tls init` or `tls issue`.
    pub fn certificates(&self, verb: &str, args: &[&str]) {
        self.run(&[&["tls", verb, &self.path("tls")], args].concat()).expect(0, &[]);
    }

    /// Runs a command once.
    pub fn run(&self, args: &[&str]) -> Output {
        let controllers = addresses().join(",");
        let tls = self.path("tls/operator/chaos");
        let environment = [("REPLISOME_CONTROLLERS", controllers.as_str()), ("REPLISOME_TLS", tls.as_str())];
        let cli = Cli { limit: Duration::MAX, environment: &environment };
        cli.run(args).unwrap_or_else(|unfinished| unfinished.output)
    }

    /// Runs a command that must succeed as soon as a controller leads.
    #[track_caller]
    pub fn ok(&self, args: &[&str]) -> Output {
        let output = self.answer(args);
        output.expect(0, &[]);
        output
    }

    /// Runs a command until a leader answers.
    pub fn answer(&self, args: &[&str]) -> Output {
        until("a leader answers", || Some(self.run(args)).filter(|output| !REPEATABLE.contains(&output.code)))
    }

    /// The JSON of a command, if it succeeds.
    pub fn ask(&self, args: &[&str]) -> Option<Value> {
        let output = self.run(&[args, &["-o", "json", "--timeout", "3s"]].concat());
        (output.code == 0).then(|| output.json())
    }

    pub fn table_of(&self, route: &str) -> Option<Table> {
        Some(Table::from_json(&self.ask(&["assignment", "list", "--route", route])?))
    }

    /// Waits until a route has committed these offsets.
    pub fn wait_until_copied(&self, route: &str, ends: &BTreeMap<Place, i64>) {
        until(&format!("route {route} has copied up to {ends:?}"), || {
            let table = self.table_of(route)?;
            let is_copied = |place, end| table.rows.get(place).is_some_and(|row| row.stored_offset >= Some(end));
            ends.iter().all(|(place, end)| is_copied(place, *end)).then_some(())
        });
    }

    /// Starts a controller without data, and adds it.
    pub fn add_controller(&self, controller: &Member) {
        let starts = || controller.output().matches("opened the data directory").count();
        let before = starts();
        controller.start();
        until("the controller has started", || (starts() > before).then_some(()));
        let id = controller.name.trim_start_matches('c');
        self.ok(&["controller", "add", id, "--address", &format!("{}:{PORT}", controller.host.address)]);
    }

    /// A finding for each member that has panicked or does not run.
    pub fn crashes(&self) -> Vec<String> {
        let crashed = self.members().filter(|member| member.output().contains("panicked") || member.exit().is_some());
        crashed.map(|member| format!("{} has panicked or ended: see its log", member.name)).collect()
    }

    /// Waits until exactly one controller leads.
    pub fn leader(&self) -> &Member {
        until("a controller leads", || {
            // A controller that is cut off answers late, so this needs the default time limit.
            let controllers =
                Some(self.run(&["controller", "list", "-o", "json"])).filter(|output| output.code == 0)?.json();
            let leaders: Vec<&Value> = controllers.as_array()?.iter().filter(|one| one["role"] == "leader").collect();
            let [leader] = leaders[..] else { return None };
            self.controllers.get(leader["id"].as_u64()? as usize - 1)
        })
    }

    /// Waits until the fleet reports a member as live or as a follower, or until it does so no longer.
    pub fn wait_for(&self, member: &Member, is_wanted_up: bool) {
        until(&format!("{} is {}", member.name, if is_wanted_up { "up" } else { "down" }), || {
            let is_up = |one: &Value| match member.role {
                "worker" => one["id"] == member.name && one["state"] == "live",
                _ => format!("c{}", one["id"]) == member.name && (one["role"] == "follower" || one["role"] == "leader"),
            };
            (self.ask(&[member.role, "list"])?.as_array()?.iter().any(is_up) == is_wanted_up).then_some(())
        });
    }
}

fn addresses() -> Vec<String> {
    site::hosts()[..3].iter().map(|host| format!("{}:{PORT}", host.address)).collect()
}

impl Member {
    pub fn start(&self) {
        let process = child::spawn(self.command(&["run"])).expect("run nsenter (is util-linux installed?)");
        *lock(&self.process) = Some(process);
    }

    /// Kills a controller, and removes its data.
    pub fn wipe(&self) {
        self.kill();
        fs::remove_dir_all(self.disk.join("data")).expect("remove the data directory");
    }

    pub fn restore(&self, backup: &str) {
        let status = self.command(&["restore", backup]).status().expect("run nsenter");
        assert!(status.success(), "the restore has failed: see the log of {}", self.name);
    }

    /// A subcommand of its role, on its host and with its configuration.
    fn command(&self, args: &[&str]) -> Command {
        let log = || File::options().create(true).append(true).open(&self.log).expect("open the log");
        let mut command = self.host.command(&*lock(&self.binary));
        command.arg(self.role).args(args).envs(self.environment.clone());
        command.stdin(Stdio::null()).stdout(log()).stderr(log());
        command
    }

    pub fn signal(&self, signal: Signal) {
        lock(&self.process).iter_mut().for_each(|process| process.signal(signal));
    }

    /// How the last process has ended, if it has.
    pub fn exit(&self) -> Option<Exit> {
        lock(&self.process).as_mut()?.try_wait()
    }

    pub fn kill(&self) {
        lock(&self.process).iter_mut().for_each(|process| _ = process.kill());
    }

    /// Stops it with SIGTERM, and starts it with the binary under test. Returns whether it had another one.
    pub fn restart(&self) -> bool {
        self.signal(Signal::Terminate);
        let exit = until(&format!("{} ends", self.name), || self.exit());
        assert_eq!(exit.code, Some(0), "the exit code of {}", self.name);
        let before = std::mem::replace(&mut *lock(&self.binary), process::binary());
        self.start();
        before != process::binary()
    }

    /// Sets how far its wall clock is from the real time.
    pub fn shift_clock(&self, seconds: i64) {
        self.clock.write_all_at(&seconds.to_ne_bytes(), 0).expect("write the shift");
    }

    /// How often it has read a shifted clock.
    pub fn shifted_readings(&self) -> i64 {
        let mut count = [0; 8];
        self.clock.read_exact_at(&mut count, 8).expect("read the count");
        i64::from_ne_bytes(count)
    }

    pub fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).expect("read the log")).into_owned()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
        // The mount ends with the namespace at the latest.
        let _ = Command::new("umount").arg("--lazy").arg(&self.disk).status();
    }
}
