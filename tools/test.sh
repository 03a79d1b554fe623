#!/usr/bin/env bash
# Usage: tools/test.sh quick|scenarios|histories|faults|long|release|tls BINARY|one NAME [REPEAT]
# Runs one tier of the tests, or the tests whose names contain NAME. docs/testing.md describes the tiers. `make` installs
# the tools first. Each tier ends with the times of its sections.
#
# `release` runs the long tier, builds and tests the packages, and runs `make demo` with an empty target directory. It relies on
# CI: of the other tiers it repeats only the tests with time limits, to assert the exact limits. The simulation and the build of
# the packages run in the background at the lowest priority, with their output in target/background.log.
#
# Each section of `long` and `release` has a time limit. At the limit, the script lists the section's processes, ends them, and
# fails. On a slow machine, TIME_LIMIT_FACTOR=2 doubles all limits.
#
# After a failure or Ctrl-C, run `release` again. It refuses uncommitted changes, updates the builds, and runs the sections that
# have not passed. New commits repeat further sections:
#
#   they change only Markdown files or docs/images   the commands of the manual, and the tests of the packages
#   only one folder of tests, or tools/dist-test*    the sections that run those tests, and the tests of the packages
#   anything else                                    all sections; so does deleting target/release-check
#
# A test counts as a command of the manual if its module contains a string that ends with `.md`.
set -euo pipefail
cd "$(dirname "$0")/.."
source tools/sections.sh

# Most tests wait for other processes, so more of them run at once than there are cores.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) > 6 ? 12 : 2 * $(nproc)))}
target=$(tools/target-directory.sh)
export REPLISOME_CHECK_INVARIANTS=1
export REPLISOME_BIN=$target/debug/replisome
chaos=$target/debug/replisome-chaos
simulation=$target/optimized/replisome-sim
seed=${REPLISOME_TEST_SEED:-1}

# The test binaries that need no Kafka. `--lib` stands for the unit tests of all libraries.
without_kafka=(--lib --test tidy --test sections --test build_scripts --test bad_input --test commands --test librdkafka)
# The test programs with unit tests of their own.
programs=(--bin replisome-bench --bin replisome-chaos --bin replisome-sim)

run() { tools/cargo.sh test --no-fail-fast --config "target.'cfg(unix)'.runner = 'tools/test-runner.sh'" "$@"; }

provide_previous_release() {
  [ -z "${REPLISOME_PREVIOUS:-}" ] || return 0
  export REPLISOME_PREVIOUS=$target/optimized/replisome-previous
  build_section "build the previous release" within 30m tools/previous-release.sh "$REPLISOME_PREVIOUS"
}

# A test that starts many JVMs counts for four. If more of them run at once, they starve each other.
threads_with_many_brokers=$(((RUST_TEST_THREADS + 3) / 4))
threads_with_outages=$(((RUST_TEST_THREADS + 1) / 2))
mapfile -t slow_variants < <(sed -E 's/#.*//; s/[[:space:]]+//g; /^$/d' tools/slow-variants.txt)

quick() {
  build_section "build" tools/cargo.sh test --no-run "${without_kafka[@]}" --test seeds --test quick
  section "unit, property and CLI tests" run "${without_kafka[@]}"
  start_in_background "$target/simulation.log" at_low_priority run --test seeds
  section "the demo, and the main jobs on real Kafka" run --test quick -- "${slow_variants[@]/#/--skip=}"
  section "finish the simulation" finish_background 30m
}

# A test with its own clock can use the time in which other tests wait for brokers.
at_low_priority() { # COMMAND...
  renice -n 19 -p "$BASHPID" >/dev/null
  "$@"
}

# They only compute, so one for each core is enough.
scenarios() {
  build_section "build the scenarios" tools/cargo.sh test --no-run --test faults
  section "scenarios in simulated time" run --test faults -- ::simulated --test-threads "$(nproc)"
}

histories() {
  build_section "build the histories" tools/cargo.sh test --no-run --test histories
  section "histories in simulated time" run_histories in_simulated_time
}

# A search prints its table also if it passes, because that counts the known faults.
run_histories() { run --test histories -- --nocapture "$1"; }

# CI runs the first 200.
run_all_histories() { REPLISOME_FIRST_HISTORY=0 REPLISOME_HISTORIES=5000 run_histories in_simulated_time; }

# These cannot share the cores with other tests, so they run only among the timed tests of the long tier.
only_timed=(distant_controllers_catch_up a_million_records_are_read)
# The fault tier runs so many of the 300 generated migrations, and the long tier the others.
short_migrations=8

faults() {
  local skipped=(--skip=::simulated "${only_timed[@]/#/--skip=}" "${slow_variants[@]/#/--skip=}")
  scenarios
  build_section "build the tests" tools/cargo.sh test --no-run "${programs[@]}" --test histories
  build_section "build the programs" tools/cargo.sh build --bin replisome --bin replisome-chaos
  section "unit tests of the test programs" run "${programs[@]}"
  start_in_background "$target/histories.log" at_low_priority run_histories in_simulated_time
  section "faults on real Kafka" run --test faults -- --skip=broker_outages:: --skip=three_brokers:: "${skipped[@]}"
  section "broker outages" run --test faults -- broker_outages:: "${skipped[@]}" --test-threads "$threads_with_outages"
  section "three brokers" run --test faults -- three_brokers:: "${skipped[@]}" --test-threads "$threads_with_many_brokers"
  section "generated migrations" "$chaos" migrations --rounds "$short_migrations"
  section "finish the histories" finish_background 30m
  # It asserts limits on time.
  section "chaos" "$chaos" short
}

# The time limit of each of the following sections is about three times its duration on two cores, because some machines
# need 1.7 times as long, and a first run also downloads programs.
long() { # [COMMAND...], which runs in the background after the simulation
  build_long
  # The generated migrations find the most faults of the product, and each fix repeats all sections. So they come first.
  chaos_section "generated migrations" within 120m \
    "$chaos" migrations --fleets 2 --seed "$short_migrations" --rounds $((300 - short_migrations))
  start_in_background "$target/background.log" long_in_background "$@"
  long_with_limits_on_time
  long_on_shared_cores
  build_section "finish the work in the background" finish_background 90m
}

build_long() {
  REPLISOME_BIN=$target/optimized/replisome
  build_section "build" within 60m tools/cargo.sh test --no-run "${without_kafka[@]}" --test quick --test faults --test long \
    --test histories
  build_section "optimised build" within 30m tools/optimized.sh
  build_section "build chaos" within 15m tools/cargo.sh build --bin replisome-chaos
  build_section "build the simulation" within 15m build_simulation
  provide_previous_release
}

build_simulation() {
  # The simulation plants a bug only on request.
  tools/cargo.sh build --config tools/optimized.toml --features replisome-sim/bugs --bin replisome-sim
  # There, no other build replaces it.
  install -D "$target/debug/replisome-sim" "$simulation"
}

# With the idle policy, this work gets only the time that the other sections leave.
long_in_background() { # [COMMAND...]
  times=()
  chrt --idle --pid 0 "$BASHPID"
  # One search shows that the simulation still finds each bug. `make bugs` also measures how quickly.
  simulation_section "planted bugs" within 40m "$simulation" --bugs --searches 1
  simulation_section "simulation" within 40m "$simulation" --seed "$seed" --seeds 100 --twice-each 20
  simulation_section "simulated switches" within 30m "$simulation" --seed $((2000000 + seed)) --seeds 300 --twice-each 20
  simulation_section "simulated rolling switches" within 30m "$simulation" --seed $((3000000 + seed)) --seeds 100 --twice-each 20
  simulation_section "simulated consistent failovers" within 30m "$simulation" --seed $((4000000 + seed)) --seeds 100 --twice-each 20
  "$@"
  printf '\n=== the work in the background has ended\n'
  print_times
}

# CI does not assert these limits on time, so they come before the other tests.
long_with_limits_on_time() {
  section "limits on time without Kafka" within 10m run_timed "${without_kafka[@]}"
  section_reading tests/tests/quick "limits on time of the main jobs" within 20m run_timed --test quick
  section_reading tests/tests/faults "limits on time of the faults" within 45m run_timed --test faults
  section_reading tests/tests/long "limits on time at scale, and the previous release" within 45m run_timed --test long
  chaos_section "chaos with the engine records" within 6m env REPLISOME_PREVIOUS= "$chaos" short --engine records
  chaos_section "a lost site, a lost majority, and a site that is cut off" within 18m \
    "$chaos" lost-site lost-majority cut-off-site
  chaos_section "lost sites with a careless operator" within 30m \
    "$chaos" name-moves-first name-moves-later drill old-fleet old-backup
  chaos_section "random faults on clusters of three brokers" within 20m "$chaos" random --minutes 5 --seed "$seed"
}

long_on_shared_cores() {
  local faults_and_long="tests/tests/faults tests/tests/long"
  section_reading tests/tests/histories "histories in simulated time" within 150m run_all_histories
  section_reading tests/tests/histories "histories on real Kafka" within 30m run_histories on_kafka
  section_reading tests/tests/faults "scenarios on real Kafka" within 60m run_group scenarios "$RUST_TEST_THREADS" faults
  section_reading "tests/tests/quick tests/tests/faults" "slow variants" within 60m \
    run_group other "$RUST_TEST_THREADS" quick faults
  section_reading "$faults_and_long" "slow broker outages" within 20m run_group broker_outages "$threads_with_outages" faults long
  section_reading "$faults_and_long" "three brokers" within 60m run_group three_brokers "$threads_with_many_brokers" faults long
  section_reading tests/tests/long "tests at scale, and with other programs" within 60m run_group other "$RUST_TEST_THREADS" long
  section_reading "$faults_and_long *.md docs/images" "the commands of the manual" within 30m \
    run_group documents "$RUST_TEST_THREADS" faults long
  section_reading tests/fuzz "fuzzing" within 20m tools/fuzz.sh 30
}

chaos_section() { section_reading tests/chaos "$@"; }
simulation_section() { section_reading tests/sim "$@"; }

run_timed() { REPLISOME_TIMED=1 run "$@" -- _timed --skip=::simulated --test-threads 1; }

# Runs one group of the long tier's tests. Each test belongs to one group, so none runs twice.
run_group() { # GROUP THREADS BINARY...
  local binary all name names filters
  for binary in "${@:3}"; do
    filters=()
    # CI runs the other tests of this binary.
    if [ "$binary" != long ]; then filters=("${slow_variants[@]:?tools/slow-variants.txt lists no test}"); fi
    all=$(run -q --test "$binary" -- --list "${filters[@]}" | sed -n 's/: test$//p')
    names=()
    for name in $all; do
      if [ "$(group_of "$binary" "$name")" = "$1" ]; then names+=("$name"); fi
    done
    if [ "${#names[@]}" -gt 0 ]; then run --test "$binary" -- --exact "${names[@]}" --test-threads "$2"; fi
  done
}

group_of() { # BINARY TEST
  local module=${2%%::*}
  if [[ $2 == *_timed* ]]; then
    echo timed
  elif [[ $2 == *::kafka_before_release ]]; then
    echo scenarios
  elif git grep -qF '.md"' -- "tests/tests/$1/$module.rs" "tests/tests/$1/$module/"; then
    echo documents
  elif [[ $module == broker_outages || $module == three_brokers ]]; then
    echo "$module"
  elif [[ $module == consistent || $module == drill ]]; then
    echo three_brokers
  else
    echo other
  fi
}

release() {
  if [ "$(id -u)" -ne 0 ]; then
    echo "error: the package tests start a container, so run make release-check as root" >&2
    exit 1
  fi
  resume_sections "$target/release-check" '*.md' docs/images 'tools/dist-test*' \
    tests/{bench,chaos,fuzz,scale,sim} tests/tests/{quick,faults,histories,long}
  long build_section "build the packages" env -u REPLISOME_CHECK_INVARIANTS tools/dist.sh
  # The packages must run with their defaults. They contain the documents, too.
  section_reading . "test the packages" within 15m env -u REPLISOME_CHECK_INVARIANTS tools/dist-test.sh
  section "the demo from an empty target directory" within 45m first_demo
}

# CI keeps its compiled dependencies, so only this shows that the first build of a new user works.
first_demo() {
  rm -rf "$target/first-build"
  env -u REPLISOME_CHECK_INVARIANTS CARGO_TARGET_DIR="$target/first-build" make demo </dev/null
  rm -rf "$target/first-build"
}

# The tests' own build uses the OpenSSL of the system. The binary of the packages has another one.
tls() { # BINARY
  REPLISOME_BIN=$1
  build_section "build" tools/cargo.sh test --no-run --test quick
  section "TLS on real Kafka with $1" run --test quick -- kafka_tls::
}

one() { # NAME [REPEAT]
  local binaries round tests='' repeat=${2:-1}
  if ! [[ $repeat =~ ^[1-9][0-9]{0,5}$ ]]; then
    echo "error: REPEAT=$repeat: give a whole number from 1 to 999999, such as 20" >&2
    exit 2
  fi
  mapfile -t binaries < <(tools/test-binaries.sh "$1")
  if [ "${#binaries[@]}" -gt 0 ]; then
    build_section "build" build_tests "${binaries[@]}"
    tests=$(run -q "${binaries[@]}" -- --list "$1" | sed -n '/: test$/p')
  fi
  if [ -z "$tests" ]; then
    echo "no test has \"$1\" in its name" >&2
    exit 2
  fi
  echo "$tests"
  case $tests in *previous_release::*) provide_previous_release ;; esac
  for ((round = 1; round <= repeat; round++)); do
    section "$1, run $round of $repeat" run -q "${binaries[@]}" -- --nocapture "$1"
  done
}

build_tests() { # BINARY...
  local binary
  for binary in "$@"; do
    # Cargo does not know that these run replisome. In one command, both get the same features.
    case $binary in --test=quick | --test=faults | --test=long) tools/cargo.sh build --bin replisome "$binary" ;; esac
  done
  tools/cargo.sh test --no-run "$@"
}

case "$#:${1:-}:${2:-}" in
  1:quick: | 1:scenarios: | 1:histories: | 1:faults: | 1:long: | 1:release: | 2:tls:?* | [23]:one:?*) "$@" ;;
  *) echo "usage: tools/test.sh quick|scenarios|histories|faults|long|release|tls BINARY|one NAME [REPEAT], or: make test-one NAME=part_of_a_name" >&2; exit 2 ;;
esac
printf '\n=== all tests passed\n'
print_times
