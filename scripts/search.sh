#!/usr/bin/env bash
# Usage: scripts/search.sh [PART...]
#
# The search looks for bugs that the gate (.ci/run) has no time for. Without arguments it runs all parts:
#   seeds       all tests in one process, with a new seed
#   race        the same tests with the race detector
#   fuzz        every fuzz target, briefly
#   system      all tests with real processes, among them the upgrade from the latest release and the data of all
#   packages    what people install: the container image, the Debian package and the manifests for Kubernetes
#
# TEST_SEED=N replaces the new seed. As root, the search installs what it lacks. It goes on after a failure, and ends with the command
# that repeats each one. It leaves no container, network, volume or image of its own.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/sections.sh
source scripts/sections.sh

all_parts=(seeds race fuzz system packages)

# The long tests of these packages start real nodes, commands or a browser. Those rightly time out when they get no CPU, so nothing
# runs beside them.
process_packages=(./cmd/ringkv ./cmd/ringkv/redissource ./api/web ./api/python ./internal/test/systemtest)

# These packages and their tests share no data between goroutines, so the race detector can find nothing there.
sequential_packages=(
	./api ./api/internal/batchwire ./api/internal/strictjson ./cluster/members/bootstrap ./cluster/replication/meta
	./cluster/replication/readindex ./cluster/replication/replica ./internal/test/sim ./cluster/network/wire ./cmd/ringkv/importfile
	./internal/codec ./ring ./storage/command ./storage/layout ./txn
)

# In these the race detector gets only TestWholeNodes, and the tests whose names end with Concurrently.
mostly_sequential_packages=(./api/redis/script ./internal/test/wholetest ./storage)

# without PACKAGE...: copies the lines of standard input that name other packages.
without() { grep -vxFf <(printf '%s\n' "$@"); }

all_packages() { go list ./... | sed "s|^$(go list -m)|.|"; }

part_seeds() {
	local packages
	mapfile -t packages < <(all_packages | without "${process_packages[@]}")
	section 'new seed' go_test "${packages[@]}"
	section tools test_tools
}

part_race() {
	local packages
	mapfile -t packages < <(all_packages | without "${process_packages[@]}" "${sequential_packages[@]}" "${mostly_sequential_packages[@]}")
	section 'race detector' go_test -race "${packages[@]}"
	section 'race detector, rest' go_test -race -run='^TestWholeNodes$|Concurrently$' "${mostly_sequential_packages[@]}"
}

part_fuzz() { section fuzzing scripts/fuzz.sh; }

part_system() { section 'real processes' go_test -race -p=1 "${process_packages[@]}"; }

# The first section builds the binary for the others. Without it they build their own.
part_packages() {
	local binary=$work/ringkv
	section containers scripts/container-test.sh "$binary"
	[ -f "$binary" ] || binary=
	section 'nodes with 512 MiB' go_test ./internal/test/memorytest -containers -binary="$binary"
	section 'Debian package' scripts/deb-test.sh ${binary:+"$binary"}
	section Kubernetes go_test -C scripts/kubernetes . -binary="$binary"
}

for part in "$@"; do
	if ! declare -F "part_$part" >/dev/null; then
		echo "search: there is no part \"$part\": name some of ${all_parts[*]}, or none for all" >&2
		exit 2
	fi
done

export TEST_SEED=${TEST_SEED:-$((RANDOM * 32768 + RANDOM + 2))}
echo "TEST_SEED=$TEST_SEED"
begin search
export LONG_TESTS=1
for part in "${@:-${all_parts[@]}}"; do
	"part_$part"
done
if [ $# -eq 0 ]; then
	section audit audit search
fi
finish
