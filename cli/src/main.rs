//! The binary `replisome`. Its code is a library, so that the fuzz targets can call it.

common::use_jemalloc!();

fn main() -> std::process::ExitCode {
    replisome::main()
}
