//! The attribute `#[scenario]`. The crate `replisome-scenario` exports and explains it.

use proc_macro::{TokenStream, TokenTree};

/// Makes these tests of a function `NAME`:
///
/// | test | it runs the function |
/// | --- | --- |
/// | `NAME::simulated` | in simulated time |
/// | `NAME::kafka_before_release` | on real Kafka, in `make test-long` |
/// | `NAME::kafka_in_ci` | the same in each run of CI; instead of that one, with `#[scenario(in_ci)]` |
/// | `NAME::simulated_elections`, `NAME::simulated_failed_requests` | once for each step, with that fault there; only with `#[scenario(faults)]` |
#[proc_macro_attribute]
pub fn scenario(options: TokenStream, function: TokenStream) -> TokenStream {
    let options = Vec::from_iter(options.into_iter().map(|option| option.to_string()).filter(|option| option != ","));
    let has = |option: &str| options.iter().any(|given| given == option);
    assert!(options.iter().all(|option| ["in_ci", "faults"].contains(&&**option)), "{options:?}: give in_ci or faults");
    let mut tokens = function.clone().into_iter().skip_while(|token| token.to_string() != "fn");
    let Some(TokenTree::Ident(name)) = tokens.nth(1) else { panic!("a scenario is a function") };

    let simulated =
        |test: &str, fault: &str| format!("#[test] fn {test}() {{ ::scenario::run(super::{name}, {fault}); }}");
    let mut tests = simulated("simulated", "None");
    if has("faults") {
        tests += &simulated("simulated_elections", "Some(::scenario::Fault::Election)");
        tests += &simulated("simulated_failed_requests", "Some(::scenario::Fault::FailedRequest)");
    }
    let on_kafka = if has("in_ci") { "kafka_in_ci" } else { "kafka_before_release" };
    let module = format!("mod {name} {{ {tests} #[test] fn {on_kafka}() {{ super::{name}(); }} }}");
    TokenStream::from_iter([function, module.parse().expect("the module is valid Rust")])
}
