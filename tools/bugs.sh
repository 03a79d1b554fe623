#!/usr/bin/env bash
# Plants each known bug, and counts the simulated fleets that it takes to find it.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/cargo.sh build --config tools/optimized.toml --features replisome-sim/bugs --bin replisome-sim
exec "$(tools/target-directory.sh)/debug/replisome-sim" --bugs
