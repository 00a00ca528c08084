#!/usr/bin/env bash
# Runs golangci-lint, of the version that scripts/tools/go.mod pins, over the whole tree with .golangci.yml; then the
# shell scripts, Python and the Prometheus rules through shellcheck, mypy, pyflakes3 and promtool, where those are
# installed. Arguments go to golangci-lint, for example:
#   scripts/lint.sh --fix ./ring/...
set -euo pipefail
cd "$(dirname "$0")/.."
export GOGC=400 GOMEMLIMIT=4GiB # type checkers spend much of their time on garbage
GOFLAGS="$(go env GOFLAGS) -trimpath" # as for the tests, whose compiled packages the linters then find in the build cache
export GOFLAGS

lint=$(go -C scripts/tools tool -n golangci-lint)
if [ $# -eq 0 ]; then
	set -- ./...
fi
"$lint" run --allow-serial-runners "$@" # two checkouts share a cache

# Nodes and all commands run on Linux and macOS, the client commands and the SDK on Windows as well; on 32-bit ARM it all
# compiles.
platforms() { go -C scripts/tools run ./platforms -root "$PWD" "$@"; }
platforms -for linux/arm64,darwin/arm64,darwin/amd64 -tests ./...
platforms -for linux/arm ./...
platforms -for windows/amd64 ./cmd/ringkv ./api/client/...

if command -v shellcheck >/dev/null; then
	shellcheck -x .ci/run scripts/*.sh
fi
if command -v mypy >/dev/null; then
	mypy --strict --python-version 3.9 --cache-dir=/dev/null api/python/src
	mypy --strict --python-version 3.9 --cache-dir=/dev/null api/python/*.py recipes scripts/tools/compare scripts/*.py
	mypy --strict --ignore-missing-imports --no-site-packages --cache-dir=/dev/null scripts/redisclients internal/test/systemtest/testdata/httpclients
fi
if command -v pyflakes3 >/dev/null; then
	pyflakes3 api/python recipes scripts/*.py scripts/tools/compare scripts/redisclients internal/test/systemtest/testdata/httpclients # names that nobody uses
fi
if command -v promtool >/dev/null; then
	promtool check config --syntax-only deploy/prometheus/prometheus.yml
	promtool check rules deploy/prometheus/ringkv.rules.yml
	promtool test rules deploy/prometheus/ringkv.test.yml
fi
