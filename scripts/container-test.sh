#!/usr/bin/env bash
# Usage: scripts/container-test.sh [FILE]
#
# Runs the example at the top of the Dockerfile twice on one volume, and three containers that advertise one name.
# Brings docker-compose.yml up for real and does to it what happens to clusters: puts on one node, reads on another,
# stops a node, kills another, takes a third off the network and back, adds a fourth and removes it, restarts all, and recreates all
# on their volumes, at last with docker-compose.secure.yml. Fails over between the sites of docker-compose.sites.yml.
# Copies the image's binary to FILE, for other tests.
# Every value that was acknowledged must be read back, byte for byte, at every step. Leaves nothing behind.
#
# A read may be refused while leaders change (it is tried again until a deadline); a wrong or missing value is never
# tolerated, not once.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly deadline=${RINGKV_TEST_DEADLINE:-90} # seconds that the cluster may take to recover from anything
readonly project=ringkv-test-$$
readonly stage=$project-build
readonly example=$project-example # the container and the volume of the Dockerfile's example
readonly alike=$project-alike     # the network and the containers of test_shared_name
export COMPOSE_PROJECT_NAME=$project RINGKV_IMAGE=$project
export RINGKV_PORT1='' RINGKV_PORT2='' RINGKV_PORT3='' RINGKV_PORT4='' # docker chooses: the usual ones may be in use
export RINGKV_REDIS_PORT1='' RINGKV_REDIS_PORT2='' RINGKV_REDIS_PORT3=''

made_base=''
access=()   # curl's options for access to secured nodes
scheme=http
declare -A at # node: the address that docker publishes it on; it changes whenever the container starts
base=$(awk '$1 == "FROM" { print $2; exit }' Dockerfile)

step() { printf '%4ds  %s\n' "$SECONDS" "$*"; }
die() {
	printf '%4ds  FAIL: %s\n' "$SECONDS" "$*" >&2
	exit 1
}

compose() {
	if docker compose version >/dev/null 2>&1; then
		docker compose "$@"
	else
		docker-compose "$@"
	fi
}

require_docker() {
	command -v docker >/dev/null || die "docker is not installed"
	docker compose version >/dev/null 2>&1 || command -v docker-compose >/dev/null ||
		die "neither 'docker compose' nor 'docker-compose' is installed"
	if ! docker info >/dev/null 2>&1 && [ "$(id -u)" = 0 ]; then
		service docker start >/dev/null 2>&1 || true
		wait_for 30 "docker's daemon" docker info
	fi
	docker info >/dev/null 2>&1 || die "docker's daemon does not answer: $(docker info 2>&1 | tail -1)"
}

# check_go_version: the stand-in has this machine's Go; what users pull has the tag's, which go.mod must allow.
check_go_version() {
	local want have=${base#golang:}
	want=$(go list -m -f '{{.GoVersion}}')
	printf '%s\n' "$want" "${have%%-*}" | sort -VC || die "Dockerfile builds with Go ${have%%-*}, go.mod wants $want"
}

clean_up() {
	local status=$?
	trap - EXIT
	if [ "$status" -ne 0 ]; then
		compose logs --tail 40 2>&1 || true
		docker logs --tail 40 "$example" 2>&1 || true
	fi
	remove_shared
	docker rm -f "$example" >/dev/null 2>&1 || true
	docker volume rm "$example" >/dev/null 2>&1 || true
	compose --profile n4 --profile archiver down --volumes --timeout 5 >/dev/null 2>&1 || true
	COMPOSE_FILE=docker-compose.sites.yml compose down --volumes --timeout 5 >/dev/null 2>&1 || true
	docker rmi -f "$RINGKV_IMAGE" "$stage" >/dev/null 2>&1 || true
	if [ -n "$made_base" ]; then
		docker rmi -f "$base" >/dev/null 2>&1 || true
	fi
	rm -rf "$work"
	exit "$status"
}

# wait_for SECONDS WHAT COMMAND...: until COMMAND succeeds.
wait_for() {
	local end=$((SECONDS + $1)) what=$2
	shift 2
	until "$@" >/dev/null 2>&1; do
		[ "$SECONDS" -lt "$end" ] || die "waited in vain for $what"
		sleep 0.3
	done
}

container() {
	docker ps -aq --filter "label=com.docker.compose.project=$project" --filter "label=com.docker.compose.service=$1"
}

locate() { at[$1]=$(docker port "$(container "$1")" 8080/tcp | head -1); }

# request NODE PATH CURL-ARGS...: the body goes to $work/body, the status to stdout; 000 if there was no answer.
request() {
	local node=$1 path=$2
	shift 2
	: >"$work/body"
	curl -s -m 10 -o "$work/body" -w '%{http_code}' "${access[@]}" "$@" "$scheme://${at[$node]}/$path" || true
}

# put NODE KEY VALUE: until it is acknowledged. Nobody else writes KEY, so that sending it again is harmless.
put() {
	local end=$((SECONDS + deadline)) status
	while :; do
		status=$(request "$1" "v1/kv/$2" -X PUT --data-binary "$3")
		case $status in
		200 | 201) break ;;
		000 | 503 | 504) [ "$SECONDS" -lt "$end" ] || die "put $2 on $1: still $status: $(cat "$work/body")" ;;
		*) die "put $2 on $1: $status: $(cat "$work/body")" ;;
		esac
		sleep 0.2
	done
	echo "$2 $3" >>"$written"
}

# read_back NODE KEY VALUE
read_back() {
	local end=$((SECONDS + deadline)) status
	while status=$(request "$1" "v1/kv/$2") && ! is_right "$1" "$2" "$3" "$status" "$work/body"; do
		[ "$SECONDS" -lt "$end" ] || die "get $2 on $1: still $status: $(cat "$work/body")"
		sleep 0.2
	done
}

# is_right NODE KEY VALUE STATUS FILE: whether the answer in FILE has the value. It may be a refusal; all else fails the test.
is_right() {
	case $4 in
	200) [ "$(<"$5")" = "$3" ] || die "get $2 on $1: '$(<"$5")' instead of '$3'" ;;
	000 | 503 | 504) return 1 ;;
	*) die "get $2 on $1: $4 instead of the value: $(cat "$5")" ;;
	esac
}

# put_some PREFIX NODE...: 12 new keys through each node.
put_some() {
	local prefix=$1 node i
	shift
	for node in "$@"; do
		for i in {1..12}; do
			put "$node" "$prefix/$node/$i" "$prefix-$RANDOM-$i"
		done
	done
}

# read_all NODE...: everything acknowledged so far, through each node. One curl asks for all keys; what a node refuses is asked for again.
read_all() {
	local node key value status i
	for node in "$@"; do
		i=0
		while read -r key value; do
			printf 'url = "%s://%s/v1/kv/%s"\noutput = "%s/all/%d"\n' "$scheme" "${at[$node]}" "$key" "$work" "$i"
			i=$((i + 1))
		done <"$written" >"$work/urls"
		rm -rf "$work/all"
		curl -s -m 10 --fail-early --create-dirs -w '%{http_code}\n' "${access[@]}" -K "$work/urls" >"$work/statuses" || true
		i=0
		while read -r key value; do
			read -r status <&3 || status=000 # none after a request without an answer
			is_right "$node" "$key" "$value" "$status" "$work/all/$i" || read_back "$node" "$key" "$value"
			i=$((i + 1))
		done <"$written" 3<"$work/statuses"
	done
}

# full: the ring of every node shows three replicas for every partition.
full() {
	local node all three
	for node in n1 n2 n3; do
		[ "$(request "$node" v1/ring)" = 200 ] || return 1
		all=$(grep -o '"replicas":' "$work/body" | wc -l)
		three=$(grep -oE '"replicas":\["n[123]","n[123]","n[123]"\]' "$work/body" | wc -l)
		[ "$all" -gt 0 ] && [ "$all" = "$three" ] || return 1
	done
}

ready() { locate "$1" && [ "$(request "$1" readyz)" = 200 ]; }
healthy() { [ "$(docker inspect -f '{{.State.Health.Status}}' "$(container "$1")")" = healthy ]; }

# wait_nodes NODE...
wait_nodes() {
	local node
	for node in "$@"; do
		wait_for "$deadline" "$node to be ready" ready "$node"
		wait_for "$deadline" "$node to be healthy" healthy "$node"
	done
}

# inside NODE ARGS...: runs the binary in the node's container, against that node.
inside() {
	local node=$1
	shift
	timeout 30 docker exec -e RINGKV_NODES=127.0.0.1:8080 "$(container "$node")" /ringkv "$@"
}

check_confinement() {
	local node got
	for node in n1 n2 n3; do
		got=$(docker inspect -f '{{.Config.User}} {{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}}' \
			"$(container "$node")")
		[ "$got" = '65532:65532 true [ALL]' ] || die "$node runs with: $got"
		got=$(docker port "$(container "$node")" | grep -v ' -> 127\.0\.0\.1:' || true)
		[ -z "$got" ] || die "$node publishes beyond loopback: $got"
	done
}

# start_example runs the "docker run" of the Dockerfile's comment, with the image and a volume of this test, on a port that docker chooses.
start_example() {
	local -a words
	local i
	read -ra words <<<"$(sed -n '/^# *docker run /,/[^\\]$/p' Dockerfile | tr -d '#\\\n')"
	[[ ${words[*]} == 'docker run '*' ringkv' ]] || die "the Dockerfile's example is: ${words[*]}"
	words[-1]=$RINGKV_IMAGE
	for i in "${!words[@]}"; do
		case ${words[i]} in
		ringkv:/data) words[i]=$example:/data ;;
		127.0.0.1:8080:8080) words[i]=127.0.0.1::8080 ;;
		esac
	done
	docker run -d --name "$example" "${words[@]:2}" >/dev/null
	at[example]=$(docker port "$example" 8080/tcp | head -1)
	wait_for "$deadline" "the Dockerfile's example to be ready" curl -fs -m 10 "http://${at[example]}/readyz"
}

# test_example replaces the container of the Dockerfile's example, as an upgrade does. The second one has another host name.
test_example() {
	local written=$work/example # the cluster does not have these keys
	start_example
	put_some example example
	[[ $(curl -s -m 10 -H 'Host: other.example' "http://${at[example]}/v1/kv?limit=1") == *RINGKV_ALLOW_HOST* ]] ||
		die "the Dockerfile's example answers a request for an unknown host name"
	docker stop "$example" >/dev/null
	docker rm "$example" >/dev/null
	start_example
	read_all example
	docker rm -f "$example" >/dev/null
}

# test_transaction sends the README's transaction to n2, and reads its keys at n3. The idempotency key makes repeating it safe.
test_transaction() {
	local -r payment=$(sed -n "/v1\/txn -d '/,/}'\$/p" README.md | tr -d '\n' | cut -d "'" -f 2)
	put n1 acct/1 150
	put n1 order/8 '{"status":"new"}'
	wait_for "$deadline" "the README's transaction" commits n2 "$payment"
	sed -i -e '/^acct\/1 /d' -e '/^order\/8 /d' "$written"
	printf '%s\n' 'acct/1 90' 'acct/2 60' 'order/8 {"status":"paid"}' >>"$written"
	read_all n3
}

commits() { [ "$(request "$1" v1/txn -H 'Idempotency-Key: payment' -d "$2")" = 200 ]; }

test_disconnect() {
	local net=${project}_ringkv
	docker network disconnect "$net" "$(container n3)"
	# Cut off, n3 can know nothing for certain: it must neither answer a read nor acknowledge a write, as long as its client tries.
	inside n3 get first/n1/1 >"$work/read" 2>&1 &
	local -r read=$!
	inside n3 put cut/n3 lost >"$work/write" 2>&1 &
	local -r write=$!
	put_some cut n1 n2
	read_all n1 n2
	! wait "$read" || die "n3 answered a read while cut off: $(cat "$work/read")"
	! wait "$write" || die "n3 acknowledged a write while cut off"
	docker network connect --alias n3 "$net" "$(container n3)"
	wait_nodes n3
	read_all n3
	put_some healed n3
}

# test_fourth adds and removes a node with the commands of docs/install.md.
test_fourth() {
	compose up -d --no-build n4 >"$work/up.log" 2>&1 || die "compose up n4: $(cat "$work/up.log")"
	wait_nodes n4
	read_all n4
	put_some fourth n4
	timeout "$deadline" docker exec "$(container n1)" /ringkv remove n4 >"$work/body" 2>&1 || die "remove n4: $(cat "$work/body")"
	compose rm -fs n4 >/dev/null 2>&1
	docker volume rm "${project}_n4" >/dev/null
	read_all n1 n2 n3
}

# test_archiver starts the archiver with a token for backups, deletes a key, and brings it back.
test_archiver() {
	local -x ARCHIVE_TOKEN_FILE=$work/archive.token RINGKV_CA=$work/ca.pem
	inside n1 token create archiver --backup >"$ARCHIVE_TOKEN_FILE"
	chmod a+r "$ARCHIVE_TOKEN_FILE" "$RINGKV_CA" # for the image's user
	compose up -d --no-build archiver >"$work/up.log" 2>&1 || die "compose up archiver: $(cat "$work/up.log")"
	local -r id=$(container archiver)
	wait_for "$deadline" "the archive's first moment" docker exec "$id" /ringkv archive verify /data/archive
	local -r moment=$(docker exec "$id" /ringkv archive status /data/archive | awk 'NR == 2 { print $2 }')
	inside n1 delete --prefix first/ >/dev/null
	compose run --rm -T -v "$RINGKV_SECRET_FILE:/secret:ro" archiver restore /data/archive --at "$moment" --prefix first/ \
		--secret-file /secret >"$work/body" 2>&1 || die "restore: $(cat "$work/body")"
	read_all n1
}

# test_sites follows the comment of docker-compose.sites.yml.
test_sites() {
	local -x COMPOSE_FILE=docker-compose.sites.yml
	local written=$work/sites # the cluster does not have these keys
	local -r shared=$(comm -12 <(compose config --services | sort) \
		<(COMPOSE_FILE=docker-compose.yml compose --profile n4 --profile archiver config --services | sort))
	[ -z "$shared" ] || die "the sites would replace these services of docker-compose.yml: $shared"
	compose up -d --no-build >"$work/up.log" 2>&1 || die "compose up of the sites: $(cat "$work/up.log")"
	wait_nodes a b
	put_some site a
	wait_for "$deadline" "the last write in the archive" archived site/a/12
	wait_for "$deadline" "the standby's first restore point" standby_is_ready
	compose kill a archiver-a >/dev/null 2>&1
	compose run --rm -T follower standby promote /data/archive --yes >"$work/body" 2>&1 || die "promote: $(cat "$work/body")"
	read_all b
	put_some promoted b
	compose down --volumes --timeout 5 >/dev/null 2>&1
}

# test_shared_name starts three containers that advertise one name, and then the node that they join. Each must be refused with the cause.
test_shared_name() {
	local node
	docker network create "$alike" >/dev/null
	for node in a b c; do
		run_shared "$node" node --join first:7946
	done
	run_shared first first
	for node in a b c; do
		wait_for "$deadline" "the refusal of $node" is_refused "$node"
	done
	remove_shared
}

# run_shared NODE HOST ARGS...: starts a node that has the name HOST in its network, and advertises it.
run_shared() {
	docker run -d --name "$alike-$1" --network "$alike" --network-alias "$2" "$RINGKV_IMAGE" serve --insecure --name "$1" --advertise "${@:2}" >/dev/null
}

is_refused() { [[ $(docker logs "$alike-$1" 2>&1) == *'peer address is taken'* ]]; }

remove_shared() {
	docker rm -fv "$alike"-{first,a,b,c} >/dev/null 2>&1 || true
	docker network rm "$alike" >/dev/null 2>&1 || true
}

archived() { [[ $(docker exec "$(container archiver-a)" /ringkv archive changes /data/archive --initial) == *"\"$1\""* ]]; }
standby_is_ready() { [[ $(inside b status) == *'standby: its data'* ]]; }

# test_secured turns security on: the containers are recreated with docker-compose.secure.yml. From then on, requests use HTTPS.
test_secured() {
	local -r dir=$work/secret
	mkdir -m 777 "$dir" # the image's user creates the file, so that the nodes can read it
	docker run --rm -v "$dir:/secret" "$RINGKV_IMAGE" secret /secret/cluster.secret >/dev/null
	docker run --rm -v "$dir:/secret" "$RINGKV_IMAGE" ca --secret-file /secret/cluster.secret >"$work/ca.pem"
	access=(--cacert "$work/ca.pem")
	scheme=https
	compose down --timeout 20 >/dev/null 2>&1
	export COMPOSE_FILE=docker-compose.yml:docker-compose.secure.yml:docker-compose.redis.yml RINGKV_SECRET_FILE=$dir/cluster.secret
	compose up -d --no-build >"$work/up.log" 2>&1 || die "compose up: $(cat "$work/up.log")"
	wait_nodes n1 n2 n3
	check_confinement
	[ "$(request n1 v1/kv/first/n1/1)" = 401 ] || die "n1 answers without a token: $(cat "$work/body")"
	printf 'header = "Authorization: Bearer %s"\n' "$(inside n1 token create test --read-all --write-all)" >"$work/token.conf"
	access+=(-K "$work/token.conf")
	read_all n1 n2 n3
	put_some secured n1 n2 n3
	read_all n1 n2 n3
}

# redis_reads TOKEN: reads a key at the Redis port of n2.
redis_reads() {
	local -r address=$(docker port "$(container n2)" 6379/tcp | head -1)
	[ "$(REDISCLI_AUTH=$1 redis-cli --tls --cacert "$work/ca.pem" -h "${address%:*}" -p "${address##*:}" EXISTS first/n1/1)" = 1 ]
}

require_docker
check_go_version
exec 9<Dockerfile
flock 9 # one run at a time: runs share the stand-in for the base image
work=$(mktemp -d)
written=$work/written # a line for each acknowledged put: key value
trap clean_up EXIT
trap 'exit 130' INT TERM

step "base image $base"
made_base=$(scripts/container-base.sh "$base")
step "build"
# The tag on the build stage lets clean_up find all that a classic builder leaves.
docker build -q --target build -t "$stage" . >/dev/null
[ "$(compose --profile n4 config | grep -c '^    build:')" = 1 ] || die "the nodes share an image, so only one may build it"
compose build >"$work/build.log" 2>&1 || die "compose build: $(tail -20 "$work/build.log")"
commit=$(sh scripts/commit.sh)
version=$(docker run --rm "$RINGKV_IMAGE" version)
[[ $version == *"${commit:0:12}"* ]] || die "the image calls itself '$version', and is of commit $commit"
step "image: $(docker image inspect -f '{{.Size}}' "$RINGKV_IMAGE") bytes"
if [ $# -gt 0 ]; then
	id=$(docker create "$RINGKV_IMAGE")
	docker cp "$id:/ringkv" "$1" >/dev/null
	docker rm -v "$id" >/dev/null
fi

test_example
step "the Dockerfile's example has started twice on one volume, in different containers: everything is there"

test_shared_name
step "three containers that advertise one name are refused with the cause"

test_sites
step "site A killed, and its standby promoted: everything is there"

compose up -d --no-build >"$work/up.log" 2>&1 || die "compose up: $(cat "$work/up.log")"
wait_nodes n1 n2 n3
check_confinement
wait_for "$deadline" "three replicas of every partition" full
step "three nodes are up, confined, and hold three replicas of every partition"

put_some first n1 n2 n3
read_all n1 n2 n3
step "put on each node, read on every other"

test_transaction
step "the README's transaction has committed"

printf 'key,value\npiped,1\n' | docker exec -i "$(container n1)" /ringkv import - >"$work/body" 2>&1 || die "import -: $(cat "$work/body")"
echo 'piped 1' >>"$written"
step "imported from a pipe"

test_fourth
step "a fourth node added and removed again: everything is there"

docker stop "$(container n2)" >/dev/null
put_some stopped n1 n3
read_all n1 n3
docker start "$(container n2)" >/dev/null
wait_nodes n2
read_all n2
step "n2 stopped: reads and writes went on; started: it has everything"

docker kill "$(container n1)" >/dev/null
put_some killed n2 n3
read_all n2 n3
docker start "$(container n1)" >/dev/null
wait_nodes n1
read_all n1
step "n1, the first node, killed with SIGKILL: likewise"

test_disconnect
step "n3 off the network: the others went on, it answered nothing; reconnected: it has everything"

for node in n1 n2 n3; do docker kill "$(container "$node")" >/dev/null; done
for node in n3 n2 n1; do docker start "$(container "$node")" >/dev/null; done
wait_nodes n1 n2 n3
read_all n1 n2 n3
step "all killed, started the other way round: everything is there"

compose down --timeout 20 >/dev/null 2>&1
compose up -d --no-build >"$work/up.log" 2>&1 || die "compose up: $(cat "$work/up.log")"
wait_nodes n1 n2 n3
read_all n1 n2 n3
put_some last n1 n2 n3
step "containers recreated on their volumes, with new addresses: everything is there"

test_secured
step "recreated with a secret: HTTPS with a token only, and everything is there"

wait_for "$deadline" "a key at the Redis port" redis_reads "$(inside n1 token create redis --read-all)"
step "the Redis port serves the same keys"

test_archiver
step "the archiver has brought deleted keys back"

step "PASS: $(wc -l <"$written") acknowledged writes, all read back"
