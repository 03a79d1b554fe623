#!/usr/bin/env bash
# Usage: tools/test-binaries.sh NAME
# Prints cargo's arguments for the test binaries that may have a test whose name contains NAME. It builds nothing, but looks for
# a module or a private function for each part of the name. So it may print too many.
set -euo pipefail
cd "$(dirname "$0")/.."

[[ $1 =~ ^[A-Za-z0-9_:]+$ ]] || exit 0
read -ra parts <<<"${1//:/ }"

print_if_found() { # ARGUMENT PATHSPEC...
  local part pattern
  for part in "${parts[@]}"; do
    pattern="^ *((pub[^ ]* )?mod|(async )?fn) [a-z0-9_]*$part"
    if [[ "batches records" == *"$part"* ]]; then pattern+='|with_both_engines!'; fi
    if [[ "simulated_elections simulated_failed_requests kafka_in_ci kafka_before_release" == *"$part"* ]]; then
      pattern+='|^#\[scenario'
    fi
    git grep --untracked -qE "$pattern" -- "${@:2}" || return 0
  done
  echo "$1"
}

for program in bench chaos sim; do print_if_found "--bin=replisome-$program" "tests/$program/src"; done
git ls-files --cached --others --exclude-standard -- ':(glob)**/tests/*.rs' ':(glob)*/**/tests/*/main.rs' | while read -r file; do
  sources=${file%/main.rs}
  print_if_found "--test=$(basename "$sources" .rs)" "$sources"
done

# With --package, cargo would select other features and compile dependencies again. So the other libraries are excluded
# instead. The test programs depend on all of them, which keeps the features.
excluded=()
has_library=false
while read -r library; do
  package=${library%/src/lib.rs}
  if [ -n "$(print_if_found --lib "$package/src")" ]; then
    has_library=true
  elif [ -z "$(print_if_found --test "$package/tests")" ]; then
    excluded+=("--exclude=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$package/Cargo.toml")")
  fi
done < <(git ls-files --cached --others --exclude-standard -- '*/src/lib.rs')
if "$has_library"; then printf '%s\n' --lib "${excluded[@]}"; fi
