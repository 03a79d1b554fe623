#!/usr/bin/env bash
# Usage: tools/cargo.sh build|test ARGUMENT...
# Runs cargo with the packages and features of the demo and of all tests. With any other selection, cargo compiles many
# dependencies again. So choose what to build with --bin, --lib and --test, and not with --package.
set -euo pipefail
cd "$(dirname "$0")/.."

REPLISOME_COMMIT=$(tools/commit.sh) exec cargo "$1" --locked --workspace --features replisome/crash-points,replisome/bugs "${@:2}"
