#!/usr/bin/env bash
# Builds and runs the playground of docs/tutorial.md. `make playground` installs the tools first.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/cargo.sh build --bin replisome --bin playground
target=$(tools/target-directory.sh)

# The variables of another fleet would override the configuration files of the playground's controllers and workers.
for variable in "${!REPLISOME_@}"; do
  [ "$variable" = REPLISOME_CACHE ] || unset "$variable"
done
REPLISOME_BIN=$target/debug/replisome exec "$target/debug/playground" run
