#!/usr/bin/env bash
# Usage: tools/actionlint.sh ARGUMENT...
# Runs a fixed version of actionlint. The first call installs it into the cache: from conda-forge if micromamba is there,
# which is faster, and otherwise from its source with Go.
set -euo pipefail

version=1.7.12
directory=${REPLISOME_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/replisome}/actionlint-$version

if [ ! -x "$directory/bin/actionlint" ]; then
  echo "installing actionlint $version" >&2
  rm -rf "$directory"
  if command -v micromamba >/dev/null; then
    micromamba create --yes --quiet --prefix "$directory" --channel conda-forge "actionlint=$version" >&2
  else
    GOBIN=$directory/bin go install "github.com/rhysd/actionlint/cmd/actionlint@v$version"
  fi
fi
exec "$directory/bin/actionlint" "$@"
