//! Runs the container of a pod as its specification says: arguments, variables, volumes, user and host name. It is process 1, and has
//! a read-only root and an address of its own. The binary under test and the system's libraries stand for the image.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use replisome_tests::child::{self, Child};
use replisome_tests::network::shell;
use replisome_tests::process::binary;
use replisome_tests::scratch::{self, Scratch};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::api::{self, items, text};
use super::tools::tool;

/// The address of the bridge between all pods.
pub const GATEWAY: &str = "10.74.0.1";

pub struct Pod {
    pub object: Value,
    pub ip: String,
    number: u8,
    scratch: Scratch,
    sandbox: Vec<String>,
    process: Child,
}

/// Creates the bridge. It passes connections to 127.0.0.1 on to the brokers of the test.
pub fn create_network() {
    shell(&format!(
        "ip link add pods type bridge; ip link set pods address 02:00:00:00:00:01 up; ip address add {GATEWAY}/24 dev pods
         echo 1 >/proc/sys/net/ipv4/conf/pods/route_localnet"
    ));
}

impl Pod {
    /// Starts a pod with the address that ends with `number`. `node` is the directory with the file `hosts` and the claimed volumes.
    pub fn start(object: Value, number: u8, node: &Path) -> Self {
        let ip = format!("10.74.0.{number}");
        shell(&format!(
            "ip netns add pod{number}; ip link add pod{number} type veth peer name eth0 netns pod{number}
             ip link set pod{number} master pods up
             nsenter --net=/run/netns/pod{number} sh -ec '
               ip link set lo up; ip address delete 127.0.0.1/8 dev lo; echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
               ip link set eth0 up; ip address add {ip}/24 dev eth0; ip route add default via {GATEWAY}'"
        ));
        let scratch = Scratch::new(text(&object["metadata"]["name"]));
        let sandbox = sandbox(&object, &scratch, node);
        let process = spawn(number, &sandbox, &scratch);
        Self { object, ip, number, scratch, sandbox, process }
    }

    pub fn name(&self) -> &str {
        text(&self.object["metadata"]["name"])
    }

    /// Starts the container again after its end.
    pub fn restart(&mut self) {
        self.process = spawn(self.number, &self.sandbox, &self.scratch);
    }

    /// The exit code of the container, if it has ended.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.process.try_wait().map(|exit| exit.code.expect("bwrap reports a signal as a code"))
    }

    /// Sends a signal to the container, if it runs. bwrap does not pass signals on.
    pub fn signal(&self, signal: Signal) {
        let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", self.process.pid()));
        if let Some(pid) = children.ok().and_then(|pid| Pid::from_raw(pid.trim().parse().ok()?)) {
            // It may have ended meanwhile.
            let _ = kill_process(pid, signal);
        }
    }

    /// Whether all probes of the container succeed now.
    pub fn is_ready(&self) -> bool {
        let container = &self.object["spec"]["containers"][0];
        let probes = ["startupProbe", "livenessProbe", "readinessProbe"].map(|probe| &container[probe]["httpGet"]);
        probes.into_iter().filter(|probe| probe.is_object()).all(|probe| {
            let port = items(&container["ports"]).iter().find(|port| port["name"] == probe["port"]).expect("a port");
            let response =
                api::call(&format!("{}:{}", self.ip, port["containerPort"]), "GET", text(&probe["path"]), "");
            response.is_some_and(|response| response.status == 200)
        })
    }

    /// Runs the binary beside the container, with one more variable and a file that was copied to the pod.
    pub fn exec(&self, (name, value): (&str, &str), (file, path): (&str, &str), arguments: &[&str]) -> Child {
        let flags = self.sandbox.iter().map(String::as_str).take_while(|word| *word != "--");
        let more = ["--setenv", name, value, "--ro-bind", file, path, "--", "/replisome"];
        let all: Vec<String> = flags.chain(more).chain(arguments.iter().copied()).map(str::to_owned).collect();
        spawn(self.number, &all, &self.scratch)
    }

    pub fn tail(&self) -> String {
        format!("=== {}\n{}\n", self.name(), scratch::tail(&self.scratch.path().join("container.log"), 15))
    }

    /// Removes the network of a pod that has ended. Its address then does not answer at all.
    pub fn remove(&self) {
        shell(&format!("ip netns delete pod{}", self.number));
    }
}

fn spawn(number: u8, sandbox: &[String], scratch: &Scratch) -> Child {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/run/netns/pod{number}")).arg(tool("bwrap")).args(sandbox);
    command.stdout(scratch.log("container.log")).stderr(scratch.log("container.log"));
    child::spawn(command).expect("run nsenter")
}

/// The arguments for bwrap.
fn sandbox(pod: &Value, scratch: &Scratch, node: &Path) -> Vec<String> {
    let (spec, name) = (&pod["spec"], text(&pod["metadata"]["name"]));
    let [container] = items(&spec["containers"]) else { panic!("{name} must have one container") };
    let user = &spec["securityContext"];
    let fixed = format!(
        "--die-with-parent --clearenv --unshare-user --uid {} --gid {} --unshare-uts --hostname {name} --unshare-pid --as-pid-1 \
         --proc /proc --dev /dev --ro-bind /usr /usr --ro-bind /lib /lib --ro-bind-try /lib64 /lib64",
        user["runAsUser"], user["runAsGroup"]
    );
    let mut all: Vec<String> = fixed.split(' ').map(str::to_owned).collect();
    let mut bind =
        |flag: &str, from: &Path, to: &str| all.extend([flag, &from.display().to_string(), to].map(str::to_owned));
    bind("--ro-bind", &binary(), "/replisome");
    bind("--ro-bind", &node.join("hosts"), "/etc/hosts");
    bind("--ro-bind", &scratch.write("nsswitch.conf", "hosts: files\n"), "/etc/nsswitch.conf");
    for mount in items(&container["volumeMounts"]) {
        let volume = items(&spec["volumes"]).iter().find(|volume| volume["name"] == mount["name"]).expect("a volume");
        let directory = provide(volume, text(&pod["metadata"]["namespace"]), scratch, node);
        bind(if mount["readOnly"] == true { "--ro-bind" } else { "--bind" }, &directory, text(&mount["mountPath"]));
    }
    let mut variables: Vec<(&str, String)> = Vec::new();
    for variable in items(&container["env"]) {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            // A missing label gives an empty value.
            Some(field) if field.starts_with("metadata.labels['") => {
                let label = field.split('\'').nth(1).expect("a label");
                pod["metadata"]["labels"][label].as_str().unwrap_or_default().to_owned()
            }
            Some(field) => text(field.split('.').fold(pod, |object, key| &object[key])).to_owned(),
            None => expand(text(&variable["value"]), &variables),
        };
        all.extend(["--setenv", text(&variable["name"]), &value].map(str::to_owned));
        variables.push((text(&variable["name"]), value));
    }
    all.extend(["--remount-ro", "/", "--", "/replisome"].map(str::to_owned));
    all.extend(items(&container["args"]).iter().map(|argument| expand(text(argument), &variables)));
    all
}

/// Replaces each `$(NAME)` of an earlier variable.
fn expand(text: &str, variables: &[(&str, String)]) -> String {
    variables.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("$({name})"), value))
}

/// The directory of a volume, with its files.
fn provide(volume: &Value, namespace: &str, scratch: &Scratch, node: &Path) -> PathBuf {
    let get = |kind: &str, name: &Value| {
        let path = format!("/api/v1/namespaces/{namespace}/{kind}/{}", text(name));
        api::get(&path).unwrap_or_else(|| panic!("{path} does not exist"))
    };
    if let Some(claim) = volume.get("persistentVolumeClaim") {
        let directory = node.join(text(&get("persistentvolumeclaims", &claim["claimName"])["metadata"]["uid"]));
        fs::create_dir_all(directory.join("lost+found")).expect("create a volume");
        return directory;
    }
    let directory = scratch.path().join(text(&volume["name"]));
    if volume.get("emptyDir").is_some() {
        fs::create_dir_all(&directory).expect("create a volume");
    }
    let write = |path: &str, content: &[u8]| {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().expect("a directory"))
            .and_then(|()| fs::write(&path, content))
            .expect("write a file");
    };
    let decoded = |value: &Value| openssl::base64::decode_block(text(value)).expect("base64");
    if let Some(map) = volume.get("configMap") {
        for (key, value) in get("configmaps", &map["name"])["data"].as_object().expect("data") {
            write(key, text(value).as_bytes());
        }
    }
    if let Some(secret) = volume.get("secret") {
        for (key, value) in get("secrets", &secret["secretName"])["data"].as_object().expect("data") {
            write(key, &decoded(value));
        }
    }
    for source in items(&volume["projected"]["sources"]) {
        let secret = get("secrets", &source["secret"]["name"]);
        for item in items(&source["secret"]["items"]) {
            write(text(&item["path"]), &decoded(&secret["data"][text(&item["key"])]));
        }
    }
    directory
}
