#!/usr/bin/env bash
# Usage: tools/fuzz.sh [SECONDS [TARGET...]]
# Runs fuzz targets, one on each core: by default all, for 600 s each. Inputs and logs stay in the target directory.
set -euo pipefail
cd "$(dirname "$0")/.."

export seconds=${1:-600}
targets=("${@:2}")
[ $# -gt 1 ] || targets=(batches certificates files messages responses tables)

RUSTC_WORKSPACE_WRAPPER="$PWD/tools/fuzz-rustc.sh" tools/cargo.sh build --bin replisome-fuzz
out=$(tools/target-directory.sh)/fuzz
export out
# Another build can replace the binary with one without counters.
install -D "$(tools/target-directory.sh)/debug/replisome-fuzz" "$out/replisome-fuzz"

fuzz() {
  local log=$out/$1.log inputs=("$out/$1")
  case $1 in
    certificates) inputs+=(kafka/net/tests/stores) ;;
    files) inputs+=(tests/fuzz/examples/files deploy/trial) ;;
    messages) inputs+=(tests/fuzz/examples/messages) ;;
    tables) inputs+=(cli/tests/commands/released) ;;
  esac
  mkdir -p "$out/$1"
  if REPLISOME_FUZZ=$1 "$out/replisome-fuzz" -seed="${REPLISOME_TEST_SEED:-1}" -max_total_time="$seconds" -max_len=8192 \
    -timeout=120 -artifact_prefix="$out/$1-" "${inputs[@]}" >"$log" 2>&1; then
    echo "$1: $(tail -n 1 "$log"), $(grep -o 'cov: [0-9]*' "$log" | tail -n 1)"
  else
    tail -n 40 "$log"
    echo "$1 has failed. To repeat it: REPLISOME_FUZZ=$1 $out/replisome-fuzz $(sed -n 's/.*Test unit written to //p' "$log" | tail -n 1)"
    return 1
  fi
}
export -f fuzz
# shellcheck disable=SC2016 # The inner shell expands $0.
printf '%s\n' "${targets[@]}" | xargs -P "$(nproc)" -n 1 bash -c 'fuzz "$0"'
