#!/usr/bin/env bash
# Usage: scripts/dashboard-picture.sh FILE.png
#
# Takes the README's picture with Chromium. It starts "ringkv dev" on its default ports, sends 2,000 requests a second for LOAD_SECONDS
# (default 900, which fills the dashboard's curves), and kills n3 40 s before the end. RINGKV names a binary to use in place of this
# checkout's. Run it on a quiet machine, or the picture shows warnings about the disk.
set -euo pipefail

if [ $# -ne 1 ] || [[ $1 == -* ]]; then
	sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
	exit 2
fi
seconds=${LOAD_SECONDS:-900}
work=$(mktemp -d)
pids=()
trap 'kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
ringkv=${RINGKV:-$work/ringkv}
[ -n "${RINGKV:-}" ] || go -C "$(dirname "$0")/.." build -o "$ringkv" ./cmd/ringkv

touch "$work/log"
"$ringkv" dev --restart=false >>"$work/log" 2>&1 &
pids+=($!)
until grep -q 'Ctrl-C stops all nodes' "$work/log"; do
	kill -0 "${pids[0]}" 2>/dev/null || { cat "$work/log" >&2 && exit 1; }
	sleep 1
done
n3=$(awk '$1 == "n3" && $3 == "pid" { print $4; exit }' "$work/log")

"$ringkv" bench mix --node 127.0.0.1:8081,127.0.0.1:8082 --clients 16 --rate 2000 --keys 100000 --duration 24h >/dev/null &
pids+=($!)
sleep $((seconds - 40))
kill -9 "$n3"
sleep 40

# Root has no sandbox. The browser resolves no name, so it reaches only the node. On a busy machine it sometimes hangs.
for attempt in 1 2 3; do
	timeout 60 chromium --headless --no-sandbox --disable-gpu --hide-scrollbars --user-data-dir="$work/browser$attempt" --window-size=1400,860 \
		--host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' --virtual-time-budget=1500 --screenshot="$1" http://127.0.0.1:8081/ui/ && exit
done
exit 1
