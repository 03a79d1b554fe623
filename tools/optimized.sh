#!/usr/bin/env bash
# Usage: tools/optimized.sh PROGRAM...
# Builds optimised programs, and copies them to the folder `optimized` of the target directory. There, no other build
# replaces them.
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(tools/target-directory.sh)
tools/cargo.sh build --config tools/optimized.toml "${@/#/--bin=}"
install -D -t "$target/optimized" "${@/#/$target/debug/}"
