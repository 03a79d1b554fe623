//! Faults of controllers and workers: `[[fleet]]`. Each one ends when its members are back.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use replisome_tests::child::Signal;
use replisome_tests::network::{Effect, Network, Rule};
use replisome_tests::wait;
use serde::Deserialize;

use super::{Context, Fault, Part, Whom, counted, join};
use crate::faults::site::Side;
use crate::faults::world::{ROUTE, lock, until};

/// How long a starved process runs in each second, and how long it is stopped.
const STARVED_RUNS: Duration = Duration::from_millis(20);
const STARVED_STOPS: Duration = Duration::from_millis(980);
/// Long enough for a worker to read its new certificate.
const CERTIFICATE_LIFE: Duration = Duration::from_secs(12);
/// How long a controller gets changes while its disk is full. An older log reuses its space, and can need no more.
const FULL_DISK_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "fault", deny_unknown_fields, rename_all = "kebab-case")]
pub enum Kind {
    /// SIGKILL, and later a start.
    Kill { whom: Whom },
    /// SIGSTOP, and later SIGCONT.
    Freeze { whom: Whom },
    /// The processes run for 2% of the time.
    Starve { whom: Whom },
    /// The wall clock jumps by so many hours, then as far into the opposite direction, and then back.
    ClockJump { whom: Whom, hours: i16 },
    /// The disk of the leader fills up.
    FullDisk {},
    /// The certificate of a worker expires, and its connections break. Then it gets a new one.
    ExpiredCertificate {},
    /// The fleet starts with the previous release. Its members are restarted one by one with the binary under test.
    Upgrade {},
    /// The application moves to the target with `route switch`.
    Switch {},
}

impl Fault for Kind {
    fn parts(&self) -> Vec<Part> {
        match *self {
            Self::Kill { whom } | Self::Freeze { whom } | Self::Starve { whom } | Self::ClockJump { whom, .. } => {
                vec![if matches!(whom, Whom::Worker | Whom::Workers) { Part::Workers } else { Part::Controllers }]
            }
            Self::FullDisk {} => vec![Part::Controllers],
            Self::ExpiredCertificate {} => vec![Part::Workers],
            Self::Upgrade {} | Self::Switch {} => vec![Part::WholeRun],
        }
    }

    fn inject(&self, cx: &Context<'_>) -> Result<String, String> {
        match *self {
            Self::Kill { whom } => take_down(cx, whom, false),
            Self::Freeze { whom } => take_down(cx, whom, true),
            Self::Starve { whom } => starve(cx, whom),
            Self::ClockJump { whom, hours } => jump(cx, whom, hours.into()),
            Self::FullDisk {} => fill_disk(cx),
            Self::ExpiredCertificate {} => expire(cx),
            Self::Upgrade {} => upgrade(cx),
            Self::Switch {} => Ok(switch(cx)),
        }
    }
}

fn take_down(cx: &Context<'_>, whom: Whom, freezes: bool) -> Result<String, String> {
    let (fleet, members) = (&cx.world.fleet, cx.members(whom));
    let table = until("the table can be read", || fleet.table_of(ROUTE));
    let effect = match whom {
        Whom::Worker | Whom::Workers => counted(
            members.iter().map(|worker| table.of(&worker.name).len()).sum::<usize>(),
            "partitions lost their worker",
        ),
        _ if members.iter().any(|member| member.name == fleet.leader().name) => {
            Ok("the fleet lost its leader".to_owned())
        }
        _ => Err("another controller leads".to_owned()),
    };
    cx.note(format_args!("{}: {}", cx.names(whom), if freezes { "frozen" } else { "killed" }));
    members.iter().for_each(|member| if freezes { member.signal(Signal::Stop) } else { member.kill() });
    cx.hold();
    cx.note(format_args!("{}: running again", cx.names(whom)));
    members.iter().for_each(|member| if freezes { member.signal(Signal::Continue) } else { member.start() });
    members.iter().for_each(|member| fleet.wait_for(member, true));
    effect
}

fn starve(cx: &Context<'_>, whom: Whom) -> Result<String, String> {
    let (members, mut stops) = (cx.members(whom), 0);
    cx.note(format_args!("{}: running for only {:?} of each second", cx.names(whom), STARVED_RUNS));
    thread::scope(|scope| {
        let holding = scope.spawn(|| cx.hold());
        while !holding.is_finished() {
            for (signal, time) in [(Signal::Stop, STARVED_STOPS), (Signal::Continue, STARVED_RUNS)] {
                members.iter().for_each(|member| member.signal(signal));
                wait::pass(time);
            }
            stops += members.iter().filter(|member| member.exit().is_none()).count();
        }
        join(holding);
    });
    cx.note(format_args!("{}: running all the time again", cx.names(whom)));
    counted(stops, "stops of a second")
}

fn jump(cx: &Context<'_>, whom: Whom, hours: i64) -> Result<String, String> {
    let members = cx.members(whom);
    let readings = || members.iter().map(|member| member.shifted_readings()).sum::<i64>();
    let before = readings();
    for hours in [hours, -hours] {
        cx.note(format_args!("{}: the clock is off by {hours:+} hours", cx.names(whom)));
        members.iter().for_each(|member| member.shift_clock(hours * 3_600));
        cx.hold();
    }
    members.iter().for_each(|member| member.shift_clock(0));
    cx.note(format_args!("{}: the clock is right again", cx.names(whom)));
    counted(readings() - before, "readings of a wrong time")
}

fn fill_disk(cx: &Context<'_>) -> Result<String, String> {
    let (fleet, leader) = (&cx.world.fleet, cx.leader);
    let ballast = leader.disk.join("ballast");
    cx.note(format_args!("the disk of {} is full", cx.names(Whom::Leader)));
    let mut changes = ["freeze", "unfreeze"].into_iter().cycle();
    let exit = wait::until_or_none(FULL_DISK_MAX, || {
        let file = File::options().create(true).append(true).open(&ballast);
        let error = file.and_then(|mut file| io::copy(&mut io::repeat(0), &mut file)).expect_err("the disk is small");
        assert_eq!(error.kind(), ErrorKind::StorageFull, "{error}");
        // Each change is written to the disk. The one that does not fit has no result.
        fleet.run(&["rebalance", changes.next()?]);
        leader.exit()
    });
    fleet.ok(&["rebalance", "unfreeze"]);
    cx.hold();
    cx.note(format_args!("the operator frees the disk of {}", leader.name));
    fs::remove_file(ballast).expect("free the disk");
    let exit = exit.or_else(|| leader.exit()).ok_or("all changes have fitted into the space that its log had")?;
    assert_eq!(exit.code, Some(1), "the exit code of {}", leader.name);
    leader.start();
    fleet.wait_for(leader, true);
    Ok("the leader ended with exit code 1".to_owned())
}

fn expire(cx: &Context<'_>) -> Result<String, String> {
    let (fleet, worker) = (&cx.world.fleet, cx.worker);
    let (name, mentions) = (format!("worker/{}", worker.name), || worker.output().matches("expired").count());
    let before = mentions();
    fleet.certificates("issue", &[&name, "--ttl", &format!("{}s", CERTIFICATE_LIFE.as_secs())]);
    wait::pass(CERTIFICATE_LIFE + Duration::from_secs(1));
    cx.note(format_args!(
        "the certificate of {} has expired, and its connections to the controllers break",
        worker.name
    ));
    let to = fleet.controllers.iter().map(|controller| controller.host.address).collect();
    let broken =
        Network::get().apply(Rule { from: vec![worker.host.address], to, both_ways: true, effect: Effect::Forget });
    fleet.wait_for(worker, false);
    cx.hold();
    let is_refused = mentions() > before;
    cx.note(format_args!("the operator renews the certificate of {}", worker.name));
    fleet.certificates("issue", &[&name]);
    fleet.wait_for(worker, true);
    drop(broken);
    if is_refused {
        Ok("the worker was out until the renewal".to_owned())
    } else {
        Err("its log names no expiry".to_owned())
    }
}

fn upgrade(cx: &Context<'_>) -> Result<String, String> {
    let (fleet, mut upgraded) = (&cx.world.fleet, 0);
    for member in fleet.members() {
        cx.note(format_args!("{} is restarted with the new release", member.name));
        upgraded += usize::from(member.restart());
        fleet.wait_for(member, true);
        cx.hold();
    }
    counted(upgraded, "members upgraded")
}

fn switch(cx: &Context<'_>) -> String {
    let world = cx.world;
    world.stop_application();
    let (began, mut attempts) = (Instant::now(), 0);
    until("the switch succeeds", || {
        attempts += 1;
        cx.note("the operator runs `route switch`");
        let output = world.fleet.run(&["route", "switch", ROUTE]);
        if output.code != 0 {
            cx.note(format_args!(
                "it ends with exit code {}: {}",
                output.code,
                output.stderr.lines().last().unwrap_or_default()
            ));
        }
        (output.code == 0).then_some(())
    });
    let effect = format!("switched after {} s, with attempt {attempts}", began.elapsed().as_secs());
    for stay in lock(&world.stays).iter_mut() {
        let clients = stay.groups.iter().map(|group| (group, group.client(world.site.bootstrap(Side::Target))));
        stay.continued_at =
            Some(clients.map(|(group, client)| until("the coordinator answers", || group.stored(&client))).collect());
    }
    world.start_application(Side::Target);
    cx.hold();
    effect
}
