#!/usr/bin/env bash
# Prints the commit that a build puts into its version, with `-dirty` if tracked files have changed. REPLISOME_COMMIT takes
# precedence. Prints nothing without git, or outside a clone.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ -n "${REPLISOME_COMMIT:-}" ]; then
  echo "$REPLISOME_COMMIT"
elif [ -e .git ]; then
  git describe --always --dirty --abbrev=7 --exclude '*' 2>/dev/null || true
fi
