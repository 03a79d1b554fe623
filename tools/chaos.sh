#!/usr/bin/env bash
# Builds the binary under test and runs chaos scenarios against it. Takes scenario names. `make chaos` installs the
# tools first.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/cargo.sh build --bin replisome --bin replisome-chaos
programs=$(tools/target-directory.sh)/debug
REPLISOME_BIN=${REPLISOME_BIN:-$programs/replisome} exec "$programs/replisome-chaos" "$@"
