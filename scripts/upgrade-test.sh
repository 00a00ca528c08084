#!/usr/bin/env bash
# Usage: scripts/upgrade-test.sh [COMMIT]
#
# Builds COMMIT (default: each released commit) from the history and starts three nodes of it. While clients move money, it
# replaces the nodes by this checkout's build one at a time, replaces them back, and upgrades them again. It fails if a request
# is refused or has no answer, money is lost, or replicas differ. Only a stopping node of the first release may leave a client
# without an answer, if the request had no idempotency key.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -gt 1 ] || [[ ${1-} == -* ]]; then
	sed -n '2,/^[^#]/s/^# \{0,1\}//p' "scripts/${0##*/}"
	exit 2
fi
released=()
if [ $# -eq 1 ]; then
	commit=$(git rev-parse --verify --quiet "$1^{commit}") || {
		echo "upgrade-test: commit $1 is not in this checkout; git fetch --unshallow gets the whole history" >&2
		exit 1
	}
	released=(-released "$commit")
fi
exec go test -count=1 -timeout 15m ./cmd/ringkv/systemtest -run 'TestUpgrade$' -v ${released[@]+"${released[@]}"}
