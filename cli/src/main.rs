//! The binary `replisome`. Its code is a library, so that the fuzz targets can call it.

#[cfg(feature = "jemalloc")]
common::use_jemalloc!();

fn main() -> std::process::ExitCode {
    // tools/commit.sh provides it. No other crate reads it, so a new commit rebuilds only this file.
    common::version::set_commit(option_env!("REPLISOME_COMMIT").unwrap_or_default());
    replisome::main()
}
