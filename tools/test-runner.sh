#!/usr/bin/env bash
# Usage: tools/test-runner.sh TEST-BINARY ARGUMENT...
# Runs a test binary for cargo, so that it prints the time of each test. That option is unstable. Cargo itself must not get the
# variable that allows it, or it compiles dependencies again.
RUSTC_BOOTSTRAP=1 exec "$1" -Zunstable-options --report-time "${@:2}"
