#!/usr/bin/env bash
# Makes the pictures in docs/images from the fleet of `replisome demo --keep`. Takes about three minutes, so that the charts have a history.
# REPLISOME_BIN names a binary to use instead of building one.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/setup.sh test-faults
hash curl jq
[ -n "${REPLISOME_BIN:-}" ] || tools/cargo.sh build --bin replisome
replisome=${REPLISOME_BIN:-$(tools/target-directory.sh)/debug/replisome}
work=$(mktemp -d)
mkfifo "$work/fleet"
"$replisome" demo --keep -o json >"$work/fleet" &
demo=$!
trap 'kill "$demo"; wait "$demo" || true; rm -rf "$work"' EXIT
read -r fleet <"$work/fleet"
url=$(jq -r .console <<<"$fleet")
route=$(jq -r .route <<<"$fleet")
REPLISOME_CONTROLLERS=$(jq -r .controllers <<<"$fleet")
export REPLISOME_CONTROLLERS

# Usage: picture NAME HEIGHT
# Draws a saved page, because a failover is over before a browser has started.
picture() {
  local flags=(--headless --disable-gpu --disable-background-networking --hide-scrollbars --force-device-scale-factor=1.5)
  [ "$(id -u)" -ne 0 ] || flags+=(--no-sandbox)
  chromium "${flags[@]}" --user-data-dir="$work/profile" --window-size="1200,$2" --screenshot="docs/images/$1.png" \
    "file://$work/$1.html" 2>"$work/chromium.log"
}
save() { curl --silent --fail --noproxy '*' --output "$work/$1" "$url$2"; }

# These times shape the charts: a pause, its backlog, and a steady stream.
sleep 15
"$replisome" route pause "$route"
sleep 25
"$replisome" route resume "$route"
sleep 60

save style.css style.css
save icon.svg icon.svg
save fleet.html ""
kill -9 "$(jq '[.processes[] | select(.role == "worker")][1].pid' <<<"$fleet")"
for _ in $(seq 100); do
  save route.html "route?route=$route"
  if grep -q 'class="worker-[0-9] waiting"' "$work/route.html"; then break; fi
done
grep -q 'class="worker-[0-9] waiting"' "$work/route.html" || { echo "the page never showed the dead worker" >&2; exit 1; }

mkdir -p docs/images
picture fleet 1010
picture route 815
