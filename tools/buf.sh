#!/usr/bin/env bash
# Usage: tools/buf.sh ARGUMENT...
# Runs a fixed version of buf. The first call installs its makers' binary from PyPI into the cache.
set -euo pipefail

version=1.75.0
directory=${REPLISOME_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/replisome}/buf-$version

if [ ! -x "$directory/bin/buf" ]; then
  echo "installing buf $version" >&2
  python3 -m venv --clear "$directory"
  "$directory/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "buf-bin==$version"
fi
exec "$directory/bin/buf" "$@"
