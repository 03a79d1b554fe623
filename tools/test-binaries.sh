#!/usr/bin/env bash
# Usage: tools/test-binaries.sh NAME
# Prints cargo's argument for each test binary that may have a test whose name contains NAME. It builds nothing, but looks for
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
    git grep --untracked -qE "$pattern" -- "${@:2}" || return 0
  done
  echo "$1"
}

# Cargo can select a single library only with other features, for which it would compile dependencies again.
print_if_found --lib '*/src/*.rs' ':!tests/bench' ':!tests/chaos'
for program in bench chaos sim; do print_if_found "--bin=replisome-$program" "tests/$program/src"; done
git ls-files --cached --others --exclude-standard -- ':(glob)**/tests/*.rs' ':(glob)*/**/tests/*/main.rs' | while read -r file; do
  sources=${file%/main.rs}
  print_if_found "--test=$(basename "$sources" .rs)" "$sources"
done
