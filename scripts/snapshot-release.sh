#!/usr/bin/env bash
# Keeps what users of a released commit rely on as test data: data directories and archives that its build wrote, its command line
# and its HTTP API. Every later build must open the data. The other two records replace those of the release before.
#   scripts/snapshot-release.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
export GOFLAGS=-trimpath # so the release's packages come from the build cache, although they lie in another directory
commit=${1:?usage: scripts/snapshot-release.sh COMMIT}
dir=$PWD/cmd/ringkv/testdata/released/$commit
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT

git archive "$commit" | tar -x -C "$source"
rm -f cmd/ringkv/testdata/released/*/{commands.txt,openapi.yaml}
mkdir -p "$dir"
cp "$source/api/server/openapi.yaml" "$dir/"
go -C "$source" test ./cmd/ringkv -count=1 -run 'TestWriteReleasedCommands$' -write-released-commands "$dir/commands.txt"
go test ./internal/test/systemtest -count=1 -run 'TestWriteReleasedData$' -write-released-data -released "$commit"
ls -l "$dir"
