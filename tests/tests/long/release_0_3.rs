//! Routes and fleets of 0.3.0 keep their behaviour in all later releases. Only that release can create them.

mod rolling;
mod schemas;
mod switch;
mod targets;

use std::env;
use std::path::PathBuf;

fn binary() -> PathBuf {
    env::var_os("REPLISOME_0_3").expect("REPLISOME_0_3 names the binary of 0.3.0").into()
}
