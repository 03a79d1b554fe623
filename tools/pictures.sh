#!/usr/bin/env bash
# Makes the pictures of the console in docs/images from the playground. Takes about three minutes, so that the charts have a history.
set -euo pipefail
cd "$(dirname "$0")/.."

tools/setup.sh test-faults
hash curl
work=$(mktemp -d)
mkfifo "$work/output"
tools/playground.sh >"$work/output" &
playground=$!
trap 'kill "$playground"; wait "$playground" || true; rm -rf "$work"' EXIT
exec 3<"$work/output"
url=$(sed -n '/^Console: /{s/^Console: *//p;q}' <&3)
cat <&3 >/dev/null &
# shellcheck source=/dev/null
. data/playground.env

route=west-east
kafka-topics --bootstrap-server "$WEST" --alter --topic orders --partitions 12
kafka-topics --bootstrap-server "$WEST" --create --topic clicks --partitions 12
kafka-topics --bootstrap-server "$WEST" --create --topic invoices --partitions 6
kafka-console-consumer --bootstrap-server "$WEST" --topic payments --group billing --from-beginning --max-messages 3
replisome cluster add west --bootstrap "$WEST"
replisome cluster add east --bootstrap "$EAST"
replisome route add "$route" --source west --target east --include '.*' --groups billing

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
replisome route pause "$route"
sleep 25
replisome route resume "$route"
sleep 60

save style.css style.css
save icon.svg icon.svg
save fleet.html ""
playground kill w3
for _ in $(seq 100); do
  save route.html "route?route=$route"
  if grep -q 'class="worker-[0-9] waiting"' "$work/route.html"; then break; fi
done
grep -q 'class="worker-[0-9] waiting"' "$work/route.html" || { echo "the page never showed the dead worker" >&2; exit 1; }

mkdir -p docs/images
picture fleet 904
picture route 770
