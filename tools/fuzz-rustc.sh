#!/usr/bin/env bash
# Runs rustc with the coverage counters of libFuzzer. cargo calls it only for the crates of this workspace, so the fuzz targets
# share their dependencies with the tests. Generic decoders of dependencies are compiled in these crates, and get counters too.
set -euo pipefail

case ${CARGO_CRATE_NAME:-} in
  "" | build_script_build) exec "$@" ;;
  # Optimizing these takes minutes, and little of their code decodes anything.
  replisome | replisome_controller* | replisome_worker) level=0 ;;
  *) level=1 ;;
esac
exec "$@" -Copt-level="$level" -Cpasses=sancov-module \
  -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares}
