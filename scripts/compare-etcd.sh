#!/usr/bin/env bash
# Usage: scripts/compare-etcd.sh [TABLE...] [--rounds N] [--seconds N] [--keys LIST] [--rows LIST] [--only SYSTEM]
#                                [--profiles DIR] [--plot FILE] [--cache DIR] [--commit COMMIT] [--nodes LIST] [--share N]
#                                [--clients LIST] [--deadline DURATION] [--quota N] [--cores N] [--partitions LIST]
#                                [--seed N] [--through LIST] [--size SIZE]
#
# Compares ringkv to etcd and PostgreSQL on this machine (Linux) and prints tables in Markdown. One program, scripts/tools/compare,
# measures all: with the same keys, values and clients, in alternating rounds, on new clusters whose settings are the defaults.
# Only PostgreSQL gets 1 GB of shared buffers. Beside each load on ringkv, a second client sends one put a second.
#
#   goals        the loads for which ringkv has a goal, each with the wanted ratio
#   operations   put, get and transaction; put with a million keys (default)
#   sizes        puts and a mix with 100,000, 1 million and 10 million keys
#   nodes        3, 5, 7 and 9 nodes, with 64 clients and with 64 for every three nodes
#   values       64 KiB and 1 MiB
#   connections  up to 5,000 clients with a connection each
#   watchers     up to 2,000 watchers of one prefix
#   listings     0, 10 and 100 of 50,000 keys, within a tag and over 64 and 1,024 partitions; takes about two minutes
#   orders       up to 2,000 buyers of one article and of 100,000
#   scale        3, 6 and 9 nodes that have the same share of a core each, with messages, system calls and fsyncs for each
#                operation; needs root or a delegated CPU controller, and takes about three minutes for each round
#
# etcd takes no part in these tables, which docs/benchmarks.md and docs/benchmark-methods.md explain:
#
#   shop         transfers, orders, carts and indexes beside PostgreSQL, over plain HTTP and through the Go SDK;
#                --rows spread,order,hot,few,cart,search,state; --nodes 3; --clients 64
#   neighbors    the carts of two shops, each alone and both together; --clients 32, for each shop
#   outage       carts while each node in turn fails for --seconds; --rows kill,freeze
#   crowds       callers that share a client; --rows sdk-few,sdk-cart,python-few,python-cart; --clients 2000
#   callers      callers of Txn with a client each; --rows txn-hot,txn-few; --clients 4,16,128,2000
#   hotkeys      orders with idempotency keys, sales at the Redis port, and Txn on a shared client; --clients 600,2000;
#                --rows hot,idempotent-hot,order,idempotent-order,lua,multi,txn-hot,txn-few,pipeline
#   puts         puts over plain HTTP, beside --commit; --clients 1,64
#   uncontended  the CPU time of a transfer over plain HTTP, beside --commit
#   ledgers      orders with journals and documents, beside those with plain counters; --clients 600
#   floods       payments beside the flood of another token; --clients 256,2000;
#                --rows small,values,listing,field,wide,sdk-values,sdk-wide,redis-values,redis-pipeline
#   work         the estimate of work beside the CPU time, for these floods and for
#                --rows read,pay,page,put-mib,get-mib,include,lock,sdk-put,sdk-get,redis-get,script
#   totals       sums and counts of a million records, beside PostgreSQL with jsonb;
#                --rows sum,sum-indexed,count-indexed,count,count-beside
#   pacing       transfers beside continuous totals; --rows one-total,four-totals,small-totals; --clients 8
#   footprint    DBSIZE, and the memory of totals, with the highest number of --keys; --keys 10000000
#   bulk         an import, a back-fill and a delete of 200,000 records, on an idle cluster and beside a service;
#                --rows idle,beside-update,beside-import,beside-delete; --clients 16
#   claims       dispatchers that claim due jobs, beside PostgreSQL's SKIP LOCKED; --rows backlog,light,rare; --clients 2,8,32;
#                backlog and light take two fifths of --seconds, and rare runs only with the first number of --clients
#   breadth      each feature through each interface beside PostgreSQL, on small and large inputs that are drawn from --seed
#                (default: a new one). --commit also uses the clients of that commit. One --keys sets the large number of records.
#                --through http,sdk,python,asyncio,redis,cli,redis-server; --size small,large; --keys 1000000;
#                --rows get,put,put-once,append,watch,patch,add,transfer,write16,lock,get-many,put-many,entries,consume,import,export,
#                list,csv,du,count,total,backup,index,query-page,query,update-all,delete,restore
#
# The flags behind each table show its defaults. --deadline, such as 5s, limits each call of the Go SDK and of Python.
# --quota, such as 0.25, gives each node of these tables that share of a core, and leaves out PostgreSQL. It needs root or a
# delegated CPU controller. --cores sets GOMAXPROCS of the nodes of floods and work, as a pod sees all cores of its host.
#
# --rounds is how often each system is measured (default 2), --seconds how long a measurement lasts (default 5; those of
# sizes and the put with a million keys take four times as long, those of listings two fifths). --keys replaces the numbers of
# keys of the table sizes: --keys 100000,1000000 leaves out the one that takes longest. --only measures one SYSTEM: etcd or ringkv.
# goals and shop run ringkv with 64 partitions and with 1; --partitions selects others, such as 64,16,1.
# --commit runs with the first.
# --commit also measures the nodes of another COMMIT. --plot draws the table orders or scale into FILE, as SVG.
# docs/performance.md explains the columns.
#
# For scale, --nodes lists the clusters (default 3,6,9,3x3; the last is three clusters of three nodes at once). Each node gets
# --share of a core (default 0.15) and --clients (default 32). --commit runs in the first cluster and in the largest.
# With --partitions 1 only the first cluster runs, since one partition cannot use more nodes.
#
# --rows selects rows of goals, from put,get,transfer,add,read16,write16,event,large,partitions,many; scale has the first four.
# All but many take about 5 minutes together.
# many is the put with the highest number of --keys; it has one round. --profiles keeps a CPU profile
# of each ringkv node for each measurement in DIR, named by the second in which the measurement began.
#
# The first time it builds etcd, through the Go module proxy. It keeps all binaries in DIR (default: ringkv-compare in
# $XDG_CACHE_HOME or ~/.cache). As root it installs the Debian packages that a table needs: postgresql, python3,
# python3-redis and redis-server.
# Data is in a temporary directory, in $TMPDIR if that is set, and is deleted at the end.
set -euo pipefail
called_in=$PWD
cd "$(dirname "$0")/.."
export LC_ALL=C
unset "${!ETCD_@}" "${!RINGKV_@}" # both as they are by default

readonly server_version=v3.7.3
readonly etcd_tables='goals operations sizes nodes values connections watchers listings orders scale'
readonly own_tables='shop neighbors outage crowds callers hotkeys puts uncontended ledgers floods work totals pacing footprint bulk claims'
readonly all_tables="$etcd_tables $own_tables breadth"

rounds=2
seconds=5
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ringkv-compare
keys=100000,1000000,10000000
only=''
plot=''
commit=''
options=() # further flags of the load generator
tables=()
work=''  # the temporary directory
child='' # the command that runs

die() {
	printf '%s\n' "compare-etcd: $*" >&2
	exit 1
}
say() { printf '%4ds  %s\n' "$SECONDS" "$*" >&2; }

usage() { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "scripts/${0##*/}"; }

parse_flags() {
	while [ $# -gt 0 ]; do
		case $1 in
		-h | --help) usage && exit ;;
		--rounds | --seconds | --keys | --rows | --profiles | --plot | --cache | --only | --commit | --nodes | --share | \
			--clients | --deadline | --quota | --cores | --partitions | --seed | --through | --size)
			[ $# -ge 2 ] || die "$1 wants a value"
			;;
		-*) die "unknown flag $1; see --help" ;;
		*)
			[[ " $all_tables " == *" $1 "* ]] || die "unknown table $1: want one of $all_tables"
			tables+=("$1")
			shift
			continue
			;;
		esac
		case $1 in
		--rounds) rounds=$2 ;;
		--seconds) seconds=$2 ;;
		--keys) keys=$2 ;;
		--only) only=$2 ;;
		--commit) commit=$2 ;;
		--rows | --nodes | --share | --clients | --deadline | --quota | --cores | --partitions | --seed | --through | --size)
			options+=("$1" "$2")
			;;
		--profiles) options+=(-profiles "$(cd "$called_in" && mkdir -p "$2" && realpath "$2")") ;;
		--plot) [[ $2 == /* ]] && plot=$2 || plot=$called_in/$2 ;;
		--cache) [[ $2 == /* ]] && cache=$2 || cache=$called_in/$2 ;;
		esac
		shift 2
	done
	[ "${#tables[@]}" -gt 0 ] || tables=(operations)
	[[ -z $plot || ${tables[*]} =~ ^(orders|scale)$ ]] || die "--plot wants one table: orders or scale"
	[[ $rounds =~ ^[1-9][0-9]?$ ]] || die "--rounds $rounds: want 1 to 99"
	[[ $seconds =~ ^[1-9][0-9]?$ ]] || die "--seconds $seconds: want 1 to 99"
	[[ $keys =~ ^[1-9][0-9]{0,7}(,[1-9][0-9]{0,7})*$ ]] || die "--keys $keys: want numbers up to 99999999, separated by commas"
	[[ $only =~ ^(|etcd|ringkv)$ ]] || die "--only $only: want etcd or ringkv"
	[ "$only" != etcd ] || ! wants "$own_tables breadth" || die "--only etcd wants tables among $etcd_tables"
}

require() {
	[ "$(uname)" = Linux ] || die "processes can be accounted on Linux only"
	command -v go >/dev/null || die "go is not installed"
}

# wants TABLES: succeeds if one of the chosen tables is in this list.
wants() {
	local table
	for table in "${tables[@]}"; do
		[[ " $1 " != *" $table "* ]] || return 0
	done
	return 1
}

clean_up() {
	local status=$?
	trap - EXIT
	trap '' INT TERM HUP
	if [ -n "$child" ]; then
		kill "$child" 2>/dev/null || true
		wait "$child" 2>/dev/null || true
	fi
	rm -rf "$work"
	exit "$status"
}

# await COMMAND...: in the background, so that a signal to this script need not wait for the command's end.
await() {
	local status=0
	"$@" &
	child=$!
	wait "$child" || status=$?
	child=''
	return "$status"
}

# build_etcd sets $etcd to the binary. There is one for each Go, so that ringkv has the same. It is built in a module of its
# own, because go install refuses etcd's replace directives.
build_etcd() {
	local dir package=go.etcd.io/etcd/server/v3
	dir=$cache/etcd-$server_version-$(go env GOVERSION)
	etcd=$dir/etcd
	if [ -x "$etcd" ]; then
		return 0
	fi
	say "build etcd $server_version: this takes a while"
	mkdir -p "$work/module" "$dir"
	printf 'module compare\n' >"$work/module/go.mod"
	local build=(env GOWORK=off GOFLAGS='-mod=mod -trimpath' GOTOOLCHAIN="$(go env GOVERSION)" go -C "$work/module")
	await "${build[@]}" get "$package@$server_version"
	await "${build[@]}" build -o "$work/etcd" "$package"
	mv "$work/etcd" "$etcd.new" # perhaps onto another disk, so not at once
	mv "$etcd.new" "$etcd"
}

# build_here NAME MODULE PACKAGE builds a program of this checkout as $work/NAME. Go links it again only if the cached one is out of date.
build_here() {
	local cached
	cached=$cache/checkout-$(cksum <<<"$PWD" | cut -d' ' -f1)/$1
	await go -C "$2" build -trimpath -o "$cached" "$3"
	cp "$cached" "$work/$1"
}

# build_commit sets $other to the binary of $commit.
build_commit() {
	local id
	id=$(git rev-parse --verify --quiet "$commit^{commit}") || die "--commit $commit: this repository has no such commit"
	other=$cache/ringkv-$id-$(go env GOVERSION)
	if [ -x "$other" ]; then
		return 0
	fi
	say "build $commit"
	mkdir -p "$work/source" "$cache"
	git archive "$id" | tar -x -C "$work/source"
	await go -C "$work/source" build -trimpath -o "$other.$$" ./cmd/ringkv
	mv "$other.$$" "$other"
}

# build_clients_of_commit puts the clients of $commit beside a copy of its binary, and lets $other name that. The caller is today's.
build_clients_of_commit() {
	local caller=scripts/tools/compare/caller
	mkdir -p "$work/clients" "$work/other-python"
	git archive "$commit" | tar -x -C "$work/clients"
	rm -rf "$work/clients/scripts"
	mkdir -p "$work/clients/$caller"
	cp -R "$caller/." "$work/clients/$caller"
	await go -C "$work/clients" build -trimpath -o "$work/other-caller" "./$caller"
	cp "$work/clients/api/python/ringkv.py" "$work/other-python"
	cp "$other" "$work/other"
	other=$work/other
}

install_package() {
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		die "install the Debian package $1, or run this script as root on Debian"
	fi
	say "install $1"
	await apt-get update -q >&2
	await env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$1" >&2
}

# find_postgres sets $postgres to the directory of the newest server's programs.
find_postgres() {
	local servers='/usr/lib/postgresql/*/bin/postgres'
	compgen -G "$servers" >/dev/null || install_package postgresql
	postgres=$(dirname "$(compgen -G "$servers" | sort -V | tail -n 1)")
}

parse_flags "$@"
require
work=$(mktemp -d "${TMPDIR:-/tmp}/ringkv-compare-XXXXXX")
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

systems=()
versions=ringkv
if [ "$only" != ringkv ] && wants "$etcd_tables"; then
	build_etcd
	systems+=(-etcd "$etcd")
	versions+=", etcd $server_version"
fi
if [ "$only" != ringkv ] && wants 'shop totals claims breadth'; then
	find_postgres
	systems+=(-postgres "$postgres")
	versions+=", $("$postgres/postgres" --version)"
	chmod go+x "$work" # its servers run as nobody if this script runs as root
fi
if wants crowds && ! command -v python3 >/dev/null; then
	install_package python3
fi
if [ "$only" != etcd ]; then
	build_here ringkv . ./cmd/ringkv
	systems+=(-ringkv "$work/ringkv")
fi
if [ -n "$commit" ]; then
	build_commit
fi
if wants breadth; then
	/usr/bin/python3 -c 'import redis' 2>/dev/null || install_package python3-redis
	command -v redis-server >/dev/null || install_package redis-server
	build_here ringkv-caller scripts/tools/compare ./caller
	mkdir "$work/ringkv-python"
	cp api/python/ringkv.py "$work/ringkv-python"
	[ -z "$commit" ] || build_clients_of_commit
fi
[ -z "$commit" ] || systems+=(-other "$other")
build_here compare scripts/tools/compare .
if [ -n "$plot" ]; then
	await go -C scripts/tools/plot build -o "$work/plot" .
	options+=(-points "$work/points.csv")
fi
say "$versions, $(go env GOVERSION), $(nproc) processors, data on $(df -PT "$work" | awk 'NR == 2 { print $2 }')"
mkdir -m 711 "$work/data"
await "$work/compare" -dir "$work/data" -rounds "$rounds" -seconds "$seconds" -keys "$keys" "${options[@]}" "${systems[@]}" "${tables[@]}"
if [ -n "$plot" ]; then
	"$work/plot" "${tables[0]}" <"$work/points.csv" >"$plot"
fi
