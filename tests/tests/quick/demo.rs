//! `replisome demo` proves its claims. Its claims about pauses are limits on time.

use std::time::Duration;

use replisome_tests::process::Replisome;

const END_DEADLINE: Duration = Duration::from_secs(300);

fn seconds(number: &str) -> Duration {
    Duration::from_secs_f64(number.parse().expect("a number of seconds"))
}

#[test]
fn all_claims_of_the_demo_are_true_timed() {
    let mut demo = Replisome::start(["demo"]);
    let exit = demo.wait(END_DEADLINE);
    let stdout = demo.stdout();
    let is_true = |line: &&str| line.starts_with("true ");
    let claims: Vec<&str> = stdout.lines().filter(|line| is_true(line) || line.starts_with("UNTRUE ")).collect();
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
