#!/usr/bin/env bash
# Runs every system test three times: with this checkout's build alone, with one node of the latest release, and on secured nodes.
# The search runs each test in one of these ways, always the same. Arguments go to go test, for example:
#   scripts/system-tests.sh -run 'TestKill$' -v
set -euo pipefail
cd "$(dirname "$0")/.."

for way in -builds=today -builds=mixed -secured; do
	echo "=== $way"
	LONG_TESTS=1 go test -count=1 -timeout 60m ./internal/test/systemtest "$way" "$@"
done
