#!/usr/bin/env bash
# Usage: scripts/deb-test.sh [BINARY]
#
# Does with the Debian package what its users do, under systemd in a throw-away copy of this machine: install, start, write,
# restart, crash, back up, vacuum, archive, follow, upgrade while it runs, remove, install again, purge. Then it installs the units without
# the package, for a node without TLS. Packs BINARY, or builds ringkv first. Needs root on Linux, and systemd.
set -euo pipefail

step() { printf '%4ds  %s\n' "$SECONDS" "$*"; }
die() {
	echo "FAIL: $*" >&2
	journalctl -u ringkv -u ringkv-archive -u ringkv-standby -u ringkv-vacuum --no-pager 2>/dev/null | tail -20 >&2
	exit 1
}

# reads KEY VALUE
reads() {
	local got
	got=$(ringkv get "$1") || die "get $1"
	[ "$got" = "$2" ] || die "get $1: '$got' instead of '$2'"
}

install_package() { dpkg -i "/mnt/$1.deb" >/tmp/dpkg.log 2>&1 </dev/null || die "dpkg -i: $(cat /tmp/dpkg.log)"; }
main_pid() { systemctl show --property MainPID --value ringkv; }

# await_restart PID: until another process than PID serves.
await_restart() {
	local -r end=$((SECONDS + 60))
	until [ "$(main_pid)" != "$1" ] && systemctl is-active --quiet ringkv; do
		[ "$SECONDS" -lt "$end" ] || return 1
		sleep 0.2
	done
}

# await_standby NODE: until the standby has a restore point.
await_standby() {
	local -r end=$((SECONDS + 60))
	until ringkv status --node "$1" 2>&1 | grep -q 'standby: its data'; do
		[ "$SECONDS" -lt "$end" ] || die "the standby has loaded no restore point"
		sleep 0.2
	done
}

# undo_standby NODE: the service must end for good. While systemd waits to restart it, its state is "activating".
undo_standby() {
	local -r end=$((SECONDS + 30))
	ringkv restore --undo --yes --node "$1" >/dev/null || die "the standby is not given up"
	until systemctl is-failed --quiet ringkv-standby; do
		[ "$SECONDS" -lt "$end" ] || die "the standby's service does not end after an undo"
		sleep 0.2
	done
	[ "$(systemctl show --property ExecMainStatus --value ringkv-standby)" = 4 ] || die "after an undo, the follower's exit code is not 4"
}

# follow_archive starts a second cluster, and has the standby's service follow the archive into it. It gives the standby up, starts the
# service again, and promotes the standby.
follow_archive() {
	local -r node=127.0.0.1:9080
	systemd-run --quiet --unit site-b ringkv serve --name b --data-dir /var/lib/site-b --secret-file /etc/ringkv/cluster.secret \
		--http "$node" --peer 127.0.0.1:9947 --gossip 127.0.0.1:9946
	echo "RINGKV_NODES=$node" >>/etc/ringkv/standby.env
	systemctl enable --quiet --now ringkv-standby || die "the standby's service does not start"
	await_standby "$node"
	undo_standby "$node"
	systemctl start ringkv-standby || die "the standby's service does not start again"
	await_standby "$node"
	local -r end=$((SECONDS + 60))
	ringkv standby promote /var/lib/ringkv-archive/default --yes --node "$node" >/dev/null || die "the standby is not promoted"
	[ "$(ringkv get first --node "$node")" = 1 ] || die "the promoted standby lacks a key"
	until [ "$(systemctl show --property ActiveState --value ringkv-standby)" = inactive ]; do
		[ "$SECONDS" -lt "$end" ] || die "the standby's service does not end after the promotion"
		sleep 0.2
	done
	systemctl stop site-b
}

# await_archived KEY: until the service's archive can restore KEY.
await_archived() {
	local -r end=$((SECONDS + 60))
	until ringkv restore /var/lib/ringkv-archive/default --at latest --prefix "$1" --into "copy-$1" 2>&1 | grep -q 'restored 1 keys'; do
		[ "$SECONDS" -lt "$end" ] || die "$1 is not archived"
		sleep 0.2
	done
}

# await WHAT COMMAND...: until COMMAND succeeds.
await() {
	local -r what=$1 end=$((SECONDS + 60))
	shift
	until "$@"; do
		[ "$SECONDS" -lt "$end" ] || die "timeout: $what"
		sleep 0.2
	done
}

status_says() { ringkv status | grep "$1" >/dev/null; }
status_lacks() { status_says '^vacuum:' && ! status_says "$1"; }
vacuum_is() { [ "$(systemctl show --property SubState --value ringkv-vacuum)" = "$1" ]; }

# bind_node gives the node an address that is none of the commands' defaults, as on one of several machines.
bind_node() {
	sed -Ei 's/^#(http|peer|gossip): 10.0.0.1/\1: 127.0.0.5/' /etc/ringkv/ringkv.yaml
	export RINGKV_NODES=127.0.0.5:8080
}

# delete_value VALUE leaves a deleted value in the node's files.
delete_value() {
	ringkv put person "$1" >/dev/null || die "put person"
	ringkv delete person >/dev/null || die "delete person"
	grep -rq "$1" /var/lib/ringkv || die "the deleted value is in no file"
}

is_erased() { ! grep -rq "$1" /var/lib/ringkv 2>/dev/null; }

# reboot_units does to the node and the vacuum what a reboot does: it stops them, and starts those that are enabled.
reboot_units() {
	systemctl stop ringkv-vacuum.timer ringkv-vacuum.service ringkv
	systemctl start ringkv ringkv-vacuum.timer
}

# vacuum_after_reboot has the service fail and wait for its retry. After a reboot it must run again, but not after the next one.
vacuum_after_reboot() {
	local before
	delete_value erase-after-the-reboot
	install -d -o ringkv -g ringkv /var/lib/ringkv/replaced{,/former}
	systemctl start ringkv-vacuum.service
	await "the service waits for its retry" vacuum_is auto-restart
	await "the warning about the refused vacuum" status_says 'A vacuum was refused'
	rmdir /var/lib/ringkv/replaced/former
	reboot_units
	await "the vacuum after the reboot" is_erased erase-after-the-reboot
	await "the end of the service" vacuum_is dead
	await "the end of the warning" status_lacks 'A vacuum was refused'
	before=$(ringkv status | grep '^vacuum:')
	reboot_units
	systemctl start ringkv-vacuum-resume.service # returns when it has run
	vacuum_is dead && status_says "$before" && return
	die "a reboot has repeated a completed vacuum"
}

# upgrade_under_policy: an operator forbids restarts by packages.
upgrade_under_policy() {
	local -r before=$(main_pid)
	printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin /usr/sbin/policy-rc.d
	install_package 1.0.0
	[ "$(main_pid)" = "$before" ] || die "the installation restarted the node against policy-rc.d"
	rm /usr/sbin/policy-rc.d
}

# without_package runs the commands of docs/install.md for other systems, and then a node without TLS and its services.
without_package() {
	rm -r /var/lib/ringkv /var/lib/ringkv-archive /etc/ringkv
	userdel ringkv
	(cd /mnt && sed 's/^sudo //' install.sh | sh -e >/dev/null) || die "the commands of the manual fail"
	unset RINGKV_SECRET_FILE
	bind_node
	sed -Ei 's/^#(secret-file|insecure):/\1:/' /etc/ringkv/ringkv.yaml
	systemctl enable --quiet --now ringkv ringkv-vacuum.timer || die "the units do not start"
	delete_value erase-without-tls
	systemctl start ringkv-vacuum.service
	await "the vacuum without TLS" is_erased erase-without-tls
	ringkv put plain 1 >/dev/null || die "put plain"
	systemctl enable --quiet --now ringkv-archive || die "the archiver does not start"
	await_archived plain
}

# inside is what the users do. It runs in the copy.
inside() {
	local before signal
	export RINGKV_SECRET_FILE=/etc/ringkv/cluster.secret
	rm -f /usr/sbin/policy-rc.d # the images of containers forbid all starts of services

	install_package 1.0.0
	grep -q 'systemctl enable --now ringkv' /tmp/dpkg.log || die "the installation does not say how to start: $(cat /tmp/dpkg.log)"
	systemctl is-active --quiet ringkv && die "the installation started a node before its settings were made"
	systemd-analyze verify ringkv.service || die "systemd-analyze finds faults in the unit"
	systemd-analyze security --threshold=15 ringkv.service >/tmp/security || die "the unit is more exposed than before: $(tail -1 /tmp/security)"
	step "installed; $(tail -1 /tmp/security | tr -cd '[:alnum:] .:')"

	bind_node
	systemctl enable --quiet --now ringkv || die "the service does not start" # returns once the node serves
	ringkv put first 1 >/dev/null || die "put first"
	reads first 1
	[ "$(ps -o user= -p "$(main_pid)")" = ringkv ] || die "the node runs as $(ps -o user= -p "$(main_pid)")"
	RINGKV_SECRET_FILE='' ringkv get first >/dev/null 2>&1 && die "the node answers without a credential"
	systemctl stop ringkv
	[ "$(systemctl show --property Result --value ringkv)" = success ] || die "the node did not stop by itself"
	systemctl start ringkv
	reads first 1
	step "started, written, stopped and started again"

	for signal in SEGV QUIT HUP; do
		before=$(main_pid)
		kill -s "$signal" "$before"
		await_restart "$before" || die "the node was not restarted after SIG$signal: $(systemctl show --property Result ringkv)"
		reads first 1
	done
	step "restarted by systemd after SIGSEGV, SIGQUIT and SIGHUP"

	ringkv token create archiver --backup | install -m 640 -g ringkv /dev/stdin /etc/ringkv/archive.token
	ringkv ca >/etc/ringkv/ca.pem
	systemd-run --quiet --wait --collect --uid ringkv -E RINGKV_CA=/etc/ringkv/ca.pem -E RINGKV_TOKEN_FILE=/etc/ringkv/archive.token \
		-E RINGKV_NODES="$RINGKV_NODES" ringkv backup /var/lib/ringkv/test.backup || die "a unit cannot back up"
	rm /var/lib/ringkv/test.backup
	step "backed up by a unit with a token for backups"

	grep %d /usr/lib/systemd/system/ringkv* && die "a unit needs systemd 251"
	systemd-analyze verify ringkv-vacuum{.timer,.service,-resume.service} || die "systemd-analyze finds faults in the vacuum's units"
	delete_value erase-this-value
	systemctl enable --quiet --now ringkv-vacuum.timer || die "the vacuum's timer does not start"
	systemctl start ringkv-vacuum.service || die "the vacuum's service does not start"
	await "the end of the service" vacuum_is dead
	is_erased erase-this-value || die "the vacuum has left the deleted value"
	step "vacuumed by the service of the weekly timer"
	vacuum_after_reboot
	step "vacuumed after a refusal and a reboot"

	systemd-analyze verify ringkv-archive.service || die "systemd-analyze finds faults in the archiver's unit"
	echo 'ARCHIVE_FLAGS=--interval 200ms' >>/etc/ringkv/archive.env
	systemctl enable --quiet --now ringkv-archive || die "the archiver does not start"
	await_archived first
	step "archived by the second service, with the secret"

	sed -Ei 's/^#(RINGKV_(SECRET_FILE|CA|TOKEN_FILE)=)/\1/' /etc/ringkv/archive.env
	mv /etc/ringkv/cluster.secret /tmp
	systemctl restart ringkv-archive || die "the archiver does not start without the secret"
	mv /tmp/cluster.secret /etc/ringkv
	ringkv put token 1 >/dev/null || die "put token"
	await_archived token
	step "archived with the token, on a machine without the secret"

	systemd-analyze verify ringkv-standby.service || die "systemd-analyze finds faults in the standby's unit"
	follow_archive
	step "followed into a second cluster by the third service, given up, followed again, and promoted"

	echo '# changed by the operator' >>/etc/ringkv/ringkv.yaml
	upgrade_under_policy
	before=$(main_pid)
	install_package 1.0.1
	[ "$(main_pid)" != "$before" ] || die "the upgrade did not restart the node"
	reads first 1
	grep -q 'changed by the operator' /etc/ringkv/ringkv.yaml || die "the upgrade replaced the settings"
	ringkv put second 2 >/dev/null || die "put second"
	await_archived second
	step "upgraded while it ran, with a restart only if policy-rc.d allows it"

	dpkg --remove ringkv >/tmp/dpkg.log 2>&1 </dev/null || die "dpkg --remove: $(cat /tmp/dpkg.log)"
	[ "$(main_pid)" = 0 ] || die "the node runs after the removal"
	systemctl is-active --quiet ringkv-archive && die "the archiver runs after the removal"
	systemctl is-active --quiet ringkv-vacuum.timer && die "the vacuum's timer runs after the removal"
	install_package 1.0.1
	systemctl start ringkv
	reads second 2
	dpkg --purge ringkv >/tmp/dpkg.log 2>&1 </dev/null || die "dpkg --purge: $(cat /tmp/dpkg.log)"
	grep -q 'data stays in /var/lib/ringkv' /tmp/dpkg.log || die "purge does not say where the data is: $(cat /tmp/dpkg.log)"
	[ -e /var/lib/ringkv/node.json ] || die "purge deleted the data"
	[ ! -e /etc/ringkv/ringkv.yaml ] || die "purge left the settings"
	step "removed, installed again with its data, and purged"

	without_package
	step "installed without the package, and vacuumed and archived without TLS"
}

if [ "${1:-}" = --inside ]; then
	inside
	exit
fi
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ $# -gt 0 ]; then
	cp "$1" "$work/ringkv"
else
	CGO_ENABLED=0 go build -o "$work/ringkv" ./cmd/ringkv
fi
cp LICENSE "$work/LICENSES"
export DPKG_DEB_COMPRESSOR_TYPE=none
for version in 1.0.0 1.0.1; do
	scripts/deb.sh "$version" "$(dpkg --print-architecture)" "$work" "$work/$version.deb"
done
cp -r deploy "$work"
sed -n '/^sudo install ringkv \/usr\/bin/,/^sudo ringkv secret/p' docs/install.md >"$work/install.sh"
cp scripts/deb-test.sh "$work/test.sh"
scripts/with-systemd.sh "$work" /mnt/test.sh --inside
step "PASS: the Debian package"
