#!/usr/bin/env bash
# Usage: scripts/standby_deploy.sh RINGKV FIRST_PORT
#
# Compares what "standby run" does with what the files in deploy/ assume, and prints a FAIL line for each mismatch. It uses six loopback
# ports from FIRST_PORT on. TestStandbyDeploy in internal/test/systemtest runs it.
set -u
ringkv=$(realpath "$1") port=$2 work=$(mktemp -d) failed=0
cd "$(dirname "$0")/.." || exit 2
a=127.0.0.1:$port b=127.0.0.1:$((port + 3))
export RINGKV_NODES=http://$a
trap 'kill $(jobs -pr) 2>/dev/null; wait; rm -rf "$work"' EXIT

fail() {
	echo "FAIL: $*"
	failed=1
}

until_true() {
	for _ in $(seq 120); do
		"$@" >/dev/null 2>&1 && return
		sleep 0.5
	done
	echo "timeout: $*"
	tail -n 3 "$work"/*.log
	exit 2
}

# node NAME FIRST_PORT
node() {
	"$ringkv" serve --name "$1" --data-dir "$work/$1" --partitions 4 --http "127.0.0.1:$2" --peer "127.0.0.1:$(($2 + 1))" \
		--gossip "127.0.0.1:$(($2 + 2))" 2>"$work/$1.log" &
}

is_standby() { "$ringkv" status --node "$b" | grep -q 'standby: its data'; }

follow() {
	"$ringkv" standby run "$1" --node "$b" 2>"$work/follower.log" &
	follower=$!
}

# ended waits for the follower's exit, and sets code.
ended() {
	until_true eval "! kill -0 $follower"
	wait "$follower"
	code=$?
	echo "  exit $code: $(tail -2 "$work/follower.log" | cut -c1-200)"
}

stop() {
	kill "$1"
	wait "$1"
}

node a "$port"
node b $((port + 3))
until_true "$ringkv" put k v --node "$a"
until_true "$ringkv" count --node "$b"
"$ringkv" archive run "$work/archive" --node "$a" 2>"$work/archiver.log" &
archiver=$!
until_true "$ringkv" archive extract "$work/archive" "$work/x.backup" --at latest

echo "1. the follower has a wrong target"
mkdir "$work/typo"
follow "$work/typo"
ended
"$ringkv" status --node "$b" | head -1
curl -s "http://$b/metrics" | grep -x 'ringkv_standby 0' || fail "the cluster does not export that it is no standby"
grep -qE 'ringkv_standby[^_ ]*\)? == 0' deploy/prometheus/ringkv.rules.yml || fail "no rule alerts on a standby site that is no standby"

echo "2. the standby is given up beside a supervised follower"
follow "$work/archive"
until_true is_standby
"$ringkv" restore --undo --yes --node "$b"
ended
if ! grep -qE "^RestartPreventExitStatus=.*\b$code\b" deploy/systemd/ringkv-standby.service && [ "$code" != 0 ]; then
	follow "$work/archive" # as Restart=on-failure does
	until_true is_standby
	fail "after an undo the service restarts, and the cluster is a standby again"
	stop "$follower"
fi

echo "3. the archive is damaged, and the source is gone"
if ! is_standby; then
	follow "$work/archive"
	until_true is_standby
	stop "$follower"
fi
"$ringkv" put k2 v --node "$a" >/dev/null
until_true eval "'$ringkv' archive changes '$work/archive' --initial | grep k2"
stop "$archiver"
rm -r "${work:?}/archive"/*
follow "$work/archive"
ended
if grep -q 'kubectl exec.*deployment/ringkv-standby' deploy/kubernetes/standby/kustomization.yaml docs/standby*.md docs/failover.md; then
	fail "the failover needs a running follower, which has just exited with $code"
fi
"$ringkv" standby promote "$work/archive" --node "$b" --yes --force || fail "--force does not promote"
[ "$("$ringkv" get k --node "$b")" = v ] || fail "the promoted standby lacks its key"
exit $failed
