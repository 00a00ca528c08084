#!/usr/bin/env bash
# Usage: scripts/upgrade-test.sh [COMMIT]
#
# Builds COMMIT (default: the latest release) from the history and starts three nodes of it. Beside the checked workload, it
# replaces the nodes by this checkout's build one at a time, replaces them back, upgrades them again, and raises the feature level.
# It fails if an answer is wrong, a request is refused or has no answer, or replicas differ. COMMIT must not be older than the
# latest release.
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
exec go test -count=1 -timeout 15m ./internal/test/systemtest -run 'TestUpgrade$' -v ${released[@]+"${released[@]}"}
