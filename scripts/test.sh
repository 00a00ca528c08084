#!/usr/bin/env bash
# Runs every test with the race detector. Arguments replace the package list: scripts/test.sh ./ring ./storage/...
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -eq 0 ]; then
	go test -count=1 ./internal/rawsocket # the race detector replaces its system calls
	set -- ./cmd/ringkv/systemtest ./... # the longest first: the others run beside it
fi
# -vet=all does what go vet does, with the packages that the tests are built of; go vet would compile all of them without the
# race detector as well.
# No cached results: the system tests build the binary that they run, which the cache does not know.
go test -race -vet=all -count=1 -timeout "${TEST_TIMEOUT:-40m}" "$@"
