//! A KDC of MIT Kerberos with one realm, and brokers that accept its tickets. Owns its process, port and files. Never
//! reads the system's krb5.conf, and never looks for a KDC in DNS.

use std::net::TcpStream;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{env, fs};

use crate::child::{self, Child, Signal};
use crate::kafka_cluster::{KafkaCluster, Options};
use crate::scratch::Scratch;
use crate::{ports, wait};

/// The principal of each broker.
pub const BROKER: &str = "kafka/127.0.0.1";
const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
const START_DEADLINE: Duration = Duration::from_secs(30);

/// A running KDC; killed when dropped.
#[derive(Debug)]
pub struct Kdc {
    realm: String,
    address: String,
    process: Mutex<Option<Child>>,
    files: Scratch,
}

/// The text of a krb5.conf with these realms, of which the first is the default. `defaults` are more lines.
pub fn krb5_conf(kdcs: &[&Kdc], defaults: &str) -> String {
    let mut text = format!(
        "[libdefaults]\n{defaults}\ndefault_realm = {}\ndns_lookup_kdc = false\ndns_lookup_realm = false\nrdns = false\n\
         dns_canonicalize_hostname = false\nqualify_shortname = \"\"\n[realms]\n",
        kdcs[0].realm
    );
    for Kdc { realm, address, .. } in kdcs {
        text += &format!("{realm} = {{\nkdc = {address}\n}}\n");
    }
    text
}

/// The value of `sasl.jaas.config` for a keytab.
pub fn keytab_login(principal: &str, keytab: &str) -> String {
    format!("{MODULE} required useKeyTab=true storeKey=true keyTab=\"{keytab}\" principal=\"{principal}\";")
}

/// The value of `sasl.jaas.config` for a ticket cache.
pub fn cache_login(cache: &str) -> String {
    format!("{MODULE} required useTicketCache=true ticketCache=\"{cache}\" refreshKrb5Config=true doNotPrompt=true;")
}

impl Kdc {
    /// Creates a realm with the principal [`BROKER`], and starts its KDC.
    pub fn start(realm: &str, ticket_lifetime: Duration) -> Self {
        let address = format!("127.0.0.1:{}", ports::free());
        let files = Scratch::new("kdc");
        let profile = format!(
            "[kdcdefaults]\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n[logging]\ndefault = FILE:{0}/kdc.log\n\
             [realms]\n{realm} = {{\ndatabase_name = {0}/principals\nkey_stash_file = {0}/stash\nmax_life = {1}s\n}}\n",
            files.path().display(),
            ticket_lifetime.as_secs()
        );
        files.write("kdc.conf", &profile);
        let kdc = Self { realm: realm.to_owned(), address, process: Mutex::default(), files };
        kdc.files.write("krb5.conf", &krb5_conf(&[&kdc], ""));
        kdc.run("kdb5_util", &["create", "-s", "-P", "master"]);
        kdc.add_principal(BROKER);
        kdc.start_again();
        kdc
    }

    /// Starts a cluster with the listener `KERBEROS`, on which only `user` has permissions. Returns its address too.
    pub fn start_broker(&self, protocol: &str, user: &str, properties: &[(&str, &str)]) -> (KafkaCluster, String) {
        let port = ports::free();
        let login = self.login(BROKER).replace(';', " isInitiator=false;");
        let users = format!("User:ANONYMOUS;User:{user}");
        let own = [
            ("sasl.kerberos.service.name", "kafka"),
            ("listener.name.kerberos.gssapi.sasl.jaas.config", &login),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", &users),
            ("broker.session.timeout.ms", "60000"),
        ];
        let options = Options {
            listeners: &[("KERBEROS", protocol, port)],
            properties: &[&own, properties].concat(),
            java_flags: &[&format!("-Djava.security.krb5.conf={}", self.config())],
            ..Options::default()
        };
        (KafkaCluster::start("kerberos", options), format!("127.0.0.1:{port}"))
    }

    /// Adds a principal with a keytab. As in Active Directory, it needs pre-authentication.
    pub fn add_principal(&self, name: &str) {
        self.run("kadmin.local", &["addprinc", "-randkey", "+requires_preauth", name]);
        self.rotate_key(name);
    }

    /// Gives a principal a new key, and replaces its keytab by one with only that key.
    pub fn rotate_key(&self, name: &str) {
        let new = self.keytab(name) + ".new";
        self.run("kadmin.local", &["ktadd", "-k", &new, name]);
        fs::rename(new, self.keytab(name)).expect("replace the keytab");
    }

    /// Writes a new ticket into the cache file with this name, and returns its path.
    pub fn kinit(&self, name: &str, cache: &str, lifetime: &str) -> String {
        let cache = self.path(cache);
        self.run("kinit", &["-k", "-t", &self.keytab(name), "-c", &cache, "-l", lifetime, name]);
        cache
    }

    pub fn has_valid_ticket(&self, cache: &str) -> bool {
        self.command("klist").args(["-s", cache]).status().expect("run klist").success()
    }

    /// The path of a principal's keytab.
    pub fn keytab(&self, name: &str) -> String {
        self.path(&format!("{}.keytab", name.replace('/', "-")))
    }

    /// The value of `sasl.jaas.config` for a principal.
    pub fn login(&self, name: &str) -> String {
        keytab_login(&format!("{name}@{}", self.realm), &self.keytab(name))
    }

    /// The path of a krb5.conf with this realm alone.
    pub fn config(&self) -> String {
        self.path("krb5.conf")
    }

    /// How many tickets for [`BROKER`] a principal has received.
    pub fn service_tickets(&self, name: &str) -> usize {
        let log = fs::read_to_string(self.path("kdc.log")).expect("read the log of the KDC");
        let names = format!(" {name}@{} for {BROKER}", self.realm);
        log.lines().filter(|line| line.contains("ISSUE") && line.contains(&names)).count()
    }

    /// SIGSTOP makes the KDC silent, and SIGCONT resumes it.
    pub fn signal(&self, signal: Signal) {
        self.process().as_mut().expect("the KDC runs").signal(signal);
    }

    pub fn kill(&self) {
        self.process().take().expect("the KDC runs").kill();
    }

    /// Starts the KDC after [`Self::kill`], and waits until it listens.
    pub fn start_again(&self) {
        let mut command = self.command("krb5kdc");
        command.arg("-n").stderr(self.files.log("stderr.log"));
        *self.process() = Some(child::spawn(command).expect("start krb5kdc"));
        wait::until_true("the KDC listens", START_DEADLINE, || TcpStream::connect(&self.address).is_ok());
    }

    fn run(&self, program: &str, args: &[&str]) {
        let output = self.command(program).args(args).output();
        let output = output.unwrap_or_else(|error| panic!("{program}: {error}; run tools/setup.sh test-faults"));
        assert!(output.status.success(), "{program} {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("PATH", format!("{}:/usr/sbin:/sbin", env::var("PATH").unwrap_or_default()));
        command.env("KRB5_CONFIG", self.config()).env("KRB5_KDC_PROFILE", self.path("kdc.conf"));
        command.env("KRB5CCNAME", "MEMORY:");
        command
    }

    fn path(&self, name: &str) -> String {
        self.files.path().join(name).display().to_string()
    }

    fn process(&self) -> MutexGuard<'_, Option<Child>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
