#!/usr/bin/env bash
# Makes the pictures in docs/images from the fleet of `replisome demo --keep`. Takes about five minutes, so that the charts have a history.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/setup.sh test-faults
command -v jq >/dev/null || { echo "install jq first" >&2; exit 1; }
tools/cargo.sh build --bin replisome
replisome=$(tools/target-directory.sh)/debug/replisome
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

# Usage: picture NAME PAGE HEIGHT [FLAG]
picture() {
  local flags=(--headless --disable-gpu --disable-background-networking --hide-scrollbars --force-device-scale-factor=1.5)
  [ "$(id -u)" -ne 0 ] || flags+=(--no-sandbox)
  chromium "${flags[@]}" --user-data-dir="$work/profile" --window-size="1200,$3" --screenshot="docs/images/$1.png" "${@:4}" \
    "$url$2" 2>"$work/chromium.log"
}

# A pause gives the charts a backlog to show.
sleep 60
"$replisome" route pause "$route"
sleep 30
"$replisome" route resume "$route"
"$replisome" route wait "$route"
sleep 60

mkdir -p docs/images
picture fleet "" 860
kill -9 "$(jq '[.processes[] | select(.role == "worker")][1].pid' <<<"$fleet")"
until "$replisome" worker list -o json | jq -e 'any(.state == "lost")' >/dev/null; do sleep 0.2; done
"$replisome" route wait "$route"
picture route "route?route=$route" 860 --force-dark-mode
