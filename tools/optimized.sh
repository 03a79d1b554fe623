#!/usr/bin/env bash
# Usage: tools/optimized.sh
# Builds an optimised replisome with the allocator of a release, and copies it to the folder `optimized` of the target
# directory. There, no other build replaces it.
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(tools/target-directory.sh)
tools/cargo.sh build --config tools/optimized.toml --features replisome/jemalloc --bin replisome
install -D -t "$target/optimized" "$target/debug/replisome"
