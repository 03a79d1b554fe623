#!/usr/bin/env bash
# Usage: tools/test.sh quick|faults|long|release|one NAME
# Runs one tier of the tests, or the tests whose names contain NAME. CONTRIBUTING.md describes the tiers. `make` installs
# the tools first.
set -euo pipefail
cd "$(dirname "$0")/.."
source tools/sections.sh

# Most tests wait for other processes, so more of them run at once than there are cores.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) > 6 ? 12 : 2 * $(nproc)))}
target=$(tools/target-directory.sh)
export REPLISOME_CHECK_INVARIANTS=1
export REPLISOME_BIN=$target/debug/replisome

# The test binaries that need no Kafka. `--lib` stands for the unit tests of all libraries.
without_kafka=(--lib --test tidy --test sections --test bad_input --test commands --test librdkafka)
# The test programs with unit tests of their own.
programs=(--bin replisome-chaos --bin replisome-sim)

run() { tools/cargo.sh test --no-fail-fast --config "target.'cfg(unix)'.runner = 'tools/test-runner.sh'" "$@"; }

# Leaves more of the cores to the brokers. Limits on time apply to an optimised binary.
use_optimised_binary() { # CONFIGURATION
  REPLISOME_BIN=$target/optimized/replisome
  build_section "optimised build" tools/optimized.sh "$1"
}

provide_previous_release() {
  [ -z "${REPLISOME_PREVIOUS:-}" ] || return 0
  export REPLISOME_PREVIOUS=$target/optimized/replisome-previous
  build_section "build the previous release" tools/previous-release.sh "$REPLISOME_PREVIOUS"
}

# A test that starts many JVMs counts for four. If more of them run at once, they starve each other.
threads_with_many_brokers=$(((RUST_TEST_THREADS + 3) / 4))

quick() {
  build_section "build" tools/cargo.sh test --no-run "${without_kafka[@]}" --test seeds --test quick
  section "unit, property and CLI tests, and the simulation" run "${without_kafka[@]}" --test seeds
  section "the demo, and the main jobs on real Kafka" run --test quick
}

# These need an idle machine, so they run only among the timed tests of the long tier.
only_timed=(distant_controllers_catch_up a_million_records_are_read)
# These are slow, so they run only in the long tier. In CI, the broker outages, the crash points, the generated
# migrations, the simulation and unit tests cover the same classes of faults.
slow_variants=(
  a_broker_survives_signals_kill_and_restart
  a_mirror_killed_at_random_times_repeats_only_what_its_engine_allows::records
  a_failback_stops_for_a_group_that_would_read_recovered_records
  a_frozen_worker_that_wakes_after_the_start_returns_no_record
  a_new_leader_trusts_no_commit_of_a_tester_and_no_deletion_of_an_idle_group
  a_renaming_route_rolls_one_topic_cancels_rolls_all_and_fails_back
  a_switch_skips_no_record_of_early_producers_and_leaves_a_running_group_at_home
  both_routes_change_their_producer_ids_under_load
  commits_at_the_standby_move_no_group_until_an_operator_chooses
  groups_move_and_return_before_and_after_a_switch_and_an_election
  resets_and_deletions_follow_only_while_the_commit_at_the_standby_is_known
)

faults() {
  local skipped=(broker_outages:: three_brokers:: "${only_timed[@]}" "${slow_variants[@]}")
  use_optimised_binary tools/optimized-copy-path.toml
  build_section "build the tests" tools/cargo.sh test --no-run "${programs[@]}" --test faults
  build_section "build chaos" tools/cargo.sh build --bin replisome-chaos
  section "unit tests of the test programs" run "${programs[@]}"
  section "faults on real Kafka" run --test faults -- "${skipped[@]/#/--skip=}"
  section "broker outages" run --test faults -- broker_outages:: --test-threads $(((RUST_TEST_THREADS + 1) / 2))
  section "three brokers" run --test faults -- three_brokers:: --test-threads "$threads_with_many_brokers"
  section "generated migrations" "$target/debug/replisome-chaos" migrations --rounds 20
  # These assert limits on time.
  section "chaos" "$target/debug/replisome-chaos" short
  section "a lost site" "$target/debug/replisome-chaos" lost-site
}

long() {
  local all=("${without_kafka[@]}" --test quick --test faults --test long)
  build_section "build" tools/cargo.sh test --no-run "${all[@]}"
  use_optimised_binary tools/optimized.toml
  provide_previous_release
  # CI does not assert these limits, so they are the most likely to fail, and come first.
  REPLISOME_TIMED=1 section "limits on time, and the previous release" run "${all[@]}" -- _timed --test-threads 1
  REPLISOME_PREVIOUS='' section "chaos with the engine records" tools/chaos.sh short --engine records
  section "random faults on clusters of three brokers" tools/chaos.sh random --minutes 5
  section "a lost majority, and a site that is cut off" tools/chaos.sh lost-majority cut-off-site
  section "generated migrations" tools/chaos.sh migrations
  section "slow variants of the faults" run --test faults -- "${slow_variants[@]}"
  section "old brokers and MirrorMakers" run --test long -- --skip _timed --skip three_brokers::
  section "three brokers" run --test long -- three_brokers:: --test-threads "$threads_with_many_brokers"
  section "planted bugs" tools/bugs.sh
  # This is the build of tools/bugs.sh. It plants a bug only on request.
  build_section "build the simulation" \
    tools/cargo.sh build --config tools/optimized.toml --features replisome-sim/bugs --bin replisome-sim
  section "simulation" "$target/debug/replisome-sim" --seed "${REPLISOME_TEST_SEED:-1}" --seeds 100 --twice-each 20
  section "simulated switches" "$target/debug/replisome-sim" --seed $((2000000 + ${REPLISOME_TEST_SEED:-1})) --seeds 300 --twice-each 20
  section "simulated rolling switches" "$target/debug/replisome-sim" --seed $((3000000 + ${REPLISOME_TEST_SEED:-1})) --seeds 100 --twice-each 20
  section "fuzzing" tools/fuzz.sh 30
}

release() {
  if [ "$(id -u)" -ne 0 ]; then
    echo "error: the package tests start a container, so run make release-check as root" >&2
    exit 1
  fi
  resume_sections "$target/release-check"
  long
  # The packages must run with their defaults.
  unset REPLISOME_CHECK_INVARIANTS
  build_section "build the packages" tools/dist.sh
  section "test the packages" tools/dist-test.sh
}

one() {
  local names all=("${without_kafka[@]}" "${programs[@]}" --test seeds --test quick --test faults --test long)
  build_section "build" tools/cargo.sh test --no-run "${all[@]}"
  if ! names=$(run -q "${all[@]}" -- --list "$1" | grep ': test$'); then
    echo "no test has \"$1\" in its name" >&2
    exit 2
  fi
  echo "$names"
  case $names in *previous_release::*) provide_previous_release ;; esac
  section "$1" run -q "${all[@]}" -- --nocapture "$1"
}

case "$#:${1:-}:${2:-}" in
  1:quick: | 1:faults: | 1:long: | 1:release: | 2:one:?*) "$@" ;;
  *) echo "usage: tools/test.sh quick|faults|long|release|one NAME, or: make test-one NAME=part_of_a_name" >&2; exit 2 ;;
esac
printf '\n=== all tests passed\n'
print_times
