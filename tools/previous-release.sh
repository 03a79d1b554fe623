#!/usr/bin/env bash
# Usage: tools/previous-release.sh FILE
# Writes the binary of the previous release to FILE. Builds it from the git history, unless the cache has it.
set -euo pipefail
cd "$(dirname "$0")/.."

# Change this after each release.
commit=7066d6c
cached=${REPLISOME_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/replisome}/replisome-$commit

if [ ! -x "$cached" ]; then
  if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "commit $commit is not in this clone: run git fetch --unshallow, or name its binary as CONTRIBUTING.md describes" >&2
    exit 1
  fi
  target=$(tools/target-directory.sh)
  tree=$(mktemp -d)
  trap 'rm -rf "$tree"' EXIT
  # With a copy of our build and with our settings, cargo compiles only what differs. The sources must be newer than the copy.
  mkdir -p "$tree/target/debug"
  cp -a "$target"/debug/build "$tree/target/debug"
  git archive "$commit" | tar -x -m -C "$tree"
  cp -r .cargo rust-toolchain.toml "$tree"
  sed -i '/^\[profile/,$d' "$tree/Cargo.toml"
  sed -n '/^\[profile/,$p' Cargo.toml >>"$tree/Cargo.toml"
  cp tools/optimized.toml "$tree"
  (cd "$tree" && REPLISOME_COMMIT=$commit CARGO_TARGET_DIR=target \
    cargo build --locked --workspace --bin replisome --config optimized.toml)
  install -D "$tree/target/debug/replisome" "$cached.partial"
  mv "$cached.partial" "$cached"
fi
install -D "$cached" "$1"
