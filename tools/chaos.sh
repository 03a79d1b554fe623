#!/usr/bin/env bash
# Builds the binary under test and runs chaos scenarios against it. Takes the arguments of replisome-chaos. `make chaos`
# installs the tools first.
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(tools/target-directory.sh)
export REPLISOME_CHECK_INVARIANTS=1
export REPLISOME_BIN=$target/optimized/replisome
tools/optimized.sh
if [[ " $* " =~ \ (upgrade|faults|all)\  && " $* " != *" --previous"* && -z ${REPLISOME_PREVIOUS:-} ]]; then
  tools/previous-release.sh "$target/optimized/replisome-previous"
  set -- --previous "$target/optimized/replisome-previous" "$@"
fi
tools/cargo.sh build --bin replisome-chaos
exec "$target/debug/replisome-chaos" "$@"
