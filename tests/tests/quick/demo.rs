//! `replisome demo` proves its claims. Its claims about pauses are limits on time.

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use replisome_tests::child::Signal;
use replisome_tests::fleet::{TIMEOUT, run_cli};
use replisome_tests::process::Replisome;
use replisome_tests::wait;
use serde_json::Value;

const END_DEADLINE: Duration = Duration::from_secs(300);

fn seconds(number: &str) -> Duration {
    Duration::from_secs_f64(number.parse().expect("a number of seconds"))
}

#[test]
fn all_claims_of_the_demo_are_true_timed() {
    let mut demo = Replisome::start(["demo", "--keep", "-o", "json"]);
    demo.wait_for_output("}]}\n", END_DEADLINE);
    let report: Value = serde_json::from_str(&demo.stdout()).expect("JSON");
    use_the_kept_fleet(&mut demo, &report);
    demo.signal(Signal::Interrupt);
    let exit = demo.wait(TIMEOUT);
    for process in report["processes"].as_array().expect("a list") {
        assert!(!Path::new(&format!("/proc/{}", process["pid"])).exists(), "{process} is left");
    }

    let stderr = demo.stderr();
    assert!(stderr.contains("true   0 records arrived twice, with the engine batches"), "{}", demo.tail());
    let is_true = |line: &&str| line.starts_with("true ");
    let claims: Vec<&str> = stderr.lines().filter(|line| is_true(line) || line.starts_with("UNTRUE ")).collect();
    assert_eq!(claims.len(), 7, "{}", demo.tail());
    for claim in &claims {
        match claim.split_once(" s at most (limit ") {
            Some((before, after)) => {
                let (what, measured) = before["UNTRUE ".len()..].rsplit_once(' ').expect("words before the time");
                let what = format!("demo: {}", what.trim_end_matches(':'));
                time_limit::check(&what, seconds(measured), seconds(after.split(' ').next().unwrap_or_default()));
            }
            None => assert!(is_true(claim), "{claim}\n{}", demo.tail()),
        }
    }
    assert_eq!(exit.code, Some(i32::from(!claims.iter().all(is_true))), "{}", demo.tail());
}

fn use_the_kept_fleet(demo: &mut Replisome, report: &Value) {
    let text = |key: &str| report[key].as_str().expect("a text");
    assert!(demo.stderr().contains(text("console")), "{}", demo.tail());
    TcpStream::connect(text("console").split('/').nth(2).expect("a URL")).expect("the console listens");
    let processes = report["processes"].as_array().expect("a list");
    let workers: Vec<&Value> = processes.iter().filter(|process| process["role"] == "worker").collect();
    assert_eq!((processes.len(), workers.len()), (7, 3), "{report:#}");

    // While a busy machine delays the leader, a follower shows a page without routes.
    let status = wait::until("the leader shows the status", TIMEOUT, || {
        let status = run_cli(&["status", "--controllers", text("controllers")], &[]).stdout;
        (!status.contains("[not-leader]")).then_some(status)
    });
    assert!(status.contains("west-east") && !status.contains("group-sync-failed"), "{status}");

    let kill = format!("kill -9 {}", workers[0]["pid"]);
    assert!(Command::new("sh").args(["-c", &kill]).status().expect("run sh").success());
    demo.wait_for_output("w1 has ended", TIMEOUT);
    let next_offset = || {
        let rows = run_cli(&["assignment", "list", "-o", "json", "--controllers", text("controllers")], &[]).json();
        rows[0]["next_offset"].as_i64()
    };
    let before = wait::until("the first partition is copied", TIMEOUT, next_offset);
    wait::until_true("the producer still writes", TIMEOUT, || next_offset() > Some(before));
}
