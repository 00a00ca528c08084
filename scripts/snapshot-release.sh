#!/usr/bin/env bash
# Keeps what users of a released commit rely on as test data: data directories and archives that its build wrote, its command line,
# its HTTP API and the Go packages that it promises. The tests compare every later build with it.
#   scripts/snapshot-release.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
export GOFLAGS=-trimpath # so the release's packages come from the build cache, although they lie in another directory
commit=${1:?usage: scripts/snapshot-release.sh COMMIT}
dir=$PWD/cmd/ringkv/testdata/released/$commit
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT

git archive "$commit" | tar -x -C "$source"
mkdir -p "$dir"
cp "$source/api/server/openapi.yaml" "$dir/"
echo ./... >"$dir/packages.txt"
go -C scripts/tools/apidiff run . -root "$source" -record "$dir"
go -C "$source" test ./cmd/ringkv -count=1 -run 'TestWriteReleasedCommands$' -write-released-commands "$dir/commands.txt"
go test ./internal/test/systemtest -count=1 -run 'TestWriteReleasedData$' -write-released-data -released "$commit"
ls -l "$dir"
