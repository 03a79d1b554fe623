#!/usr/bin/env bash
# Usage: tools/licenses.sh [TARGET]
# Prints the license texts and notices of all crates that the binary is built from, and of the C libraries in them.
# The default target is that of this machine.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."
export LC_ALL=C

target=${1:-$(rustc --print host-tuple)}
# Only `cargo tree` knows the features of this one binary. Our own crates have a path behind their version.
crates=$(cargo tree --locked -p replisome --target "$target" --edges normal,build --prefix none --format '{p}|{l}|{r}|' \
  | sed -E '/^[^|]* \(\//d; s/ \((proc-macro|\*)\)//g; s/ v/-/' | sort -u)
directories=$(cargo metadata --locked --format-version 1 --filter-platform "$target" \
  | grep -o '"manifest_path":"[^"]*' | sed 's/.*:"//; s|Cargo.toml$||')

texts_in() { # DIRECTORY
  find "$1" -type f \( -iname 'licen[sc]e*' -o -iname 'copying*' -o -iname 'copyright*' -o -iname 'notice*' \
    -o -iname 'unlicense*' -o -ipath "$1licenses/*" \) ! -name '*.rs' ! -name '*.pm' -printf '%P\n' | sort
}

echo "Replisome is built from the following software. Each text is printed once."
declare -A printed
while IFS='|' read -r crate license repository _; do
  directory=$(grep -F -m 1 "/$crate/" <<<"$directories") || { echo "error: cannot find the source of $crate" >&2; exit 1; }
  printf '\n======== %s\nLicense: %s\nSource: %s\n' "$crate" "$license" "${repository:-crates.io}"
  mapfile -t texts < <(texts_in "$directory")
  [ "${#texts[@]}" -gt 0 ] || echo "The crate contains no text of its own. The standard text of its license applies."
  for text in "${texts[@]}"; do
    checksum=$(sha256sum <"$directory$text")
    if [ -n "${printed[$checksum]:-}" ]; then
      printf '\n-------- %s: the same text as %s\n' "$text" "${printed[$checksum]}"
    else
      printed[$checksum]=$crate/$text
      printf '\n-------- %s\n\n' "$text"
      cat "$directory$text"
    fi
  done
done <<<"$crates"
