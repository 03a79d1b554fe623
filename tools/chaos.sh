#!/usr/bin/env bash
# Builds the binary under test and runs chaos scenarios against it. Takes scenario names. `make chaos` installs the
# tools first.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/optimized.sh
tools/cargo.sh build --bin replisome-chaos
target=$(tools/target-directory.sh)
REPLISOME_BIN="$target/optimized/replisome" exec "$target/debug/replisome-chaos" "$@"
