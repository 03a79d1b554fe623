#!/usr/bin/env bash
# Usage: tools/dependency-cache.sh restore|save NAME TARGET_DIRECTORY
# Keeps the compiled dependencies of a target directory for other clones. NAME tells kinds of builds apart.
#
# The cache never has our own crates: cargo judges those by the times of their files, so it could accept the build of another
# commit. A cache that cannot be read or written costs only time, and is no error.
set -euo pipefail
shopt -s inherit_errexit

# Of each NAME. With two, a branch that changes the lock file does not evict the main branch.
archives_max=2
# A build has about 1 GiB. Other features of a dependency add files under the same key, until this limit starts it anew.
archive_mib_max=3072

# Cargo itself notices other features and flags, but neither another C compiler nor another OpenSSL.
key() {
  {
    cat Cargo.lock .cargo/config.toml
    sed -n '/^\[profile/,$p' Cargo.toml
    rustc -vV
    cc --version
    pkg-config --modversion openssl 2>/dev/null || true
  } | sha256sum | cut -c -16
}

# Prints the folders of our crates. These have no source in the lock file.
own_folders() { awk -v RS= -F '"' '/^\[\[package/ && !/\nsource = / { print "build/" $2 }' Cargo.lock; }

restore() {
  if [ -e "$build" ]; then return; fi
  if [ ! -e "$archive" ]; then
    echo "the cache has no compiled dependencies for this lock file and toolchain"
    return
  fi
  rm -rf "$build.partial"
  mkdir -p "$build.partial"
  if tar --extract --file "$archive" -C "$build.partial"; then
    mv "$build.partial" "$build"
    touch -c "$archive" || true
    echo "restored the compiled dependencies from $archive"
  else
    rm -rf "$build.partial"
    echo "warning: cannot unpack $archive, so the dependencies are compiled again" >&2
  fi
}

save() {
  local excluded partial=$cache/$name.partial
  excluded=$(own_folders)
  # Cargo holds its lock while it builds, and compares times more exactly than tar's default format keeps them.
  if ! {
    mkdir -p "$cache" && exec 9>"$cache/$name.lock" && flock 9 \
      && flock "$build/.cargo-build-lock" tar --create --format=posix --file "$partial" -C "$build" \
        --anchored --exclude-from=- build <<<"$excluded"
  }; then
    rm -f "$partial" || true
    echo "warning: cannot save the compiled dependencies in $cache" >&2
    return
  fi
  if [ "$(du -m "$partial" | cut -f 1)" -gt "$archive_mib_max" ]; then
    rm -f "$partial" "$archive"
    echo "warning: the compiled dependencies in $build exceed $archive_mib_max MiB, so they are not kept" >&2
    return
  fi
  mv "$partial" "$archive"
  find "$cache" -name "$name-*.tar" -printf '%T@ %p\n' | sort -rn | tail -n "+$((archives_max + 1))" | cut -d ' ' -f 2- \
    | xargs -rd '\n' rm
  echo "saved the compiled dependencies in $archive"
}

if ! [[ "$#:${1:-}:${2:-}" =~ ^3:(restore|save):[a-z]+$ ]]; then
  echo "usage: tools/dependency-cache.sh restore|save NAME TARGET_DIRECTORY" >&2
  exit 2
fi
name=$2
build=$(realpath -m "$3/debug")
cache=$(realpath -m "${REPLISOME_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/replisome}/dependencies")
cd "$(dirname "$0")/.."
archive=$cache/$name-$(key).tar
"$1"
