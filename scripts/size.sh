#!/usr/bin/env bash
# Prints the size of the product at each given commit, by default HEAD: its lines of Go, JavaScript and Python, the packages and lines of
# Go in the binary for this system, the files of package cluster, and the methods of the largest types. Tests, the packages that only tests
# use, scripts and recipes do not count.
#   scripts/size.sh 7b4ae13 HEAD
set -euo pipefail
cd "$(dirname "$0")/.."

product=('*.go' '*.js' '*.py' ':!*_test.go' ':!*/test*.py' ':!*/testdata/*' ':!scripts' ':!recipes')
# Older commits have some of the packages of internal/test elsewhere.
for support in cluster/sim txn/serial storage/{enginetest,raftlog/memfs} internal/{browser,memnet,mutation,register,s3test,sizetest,sortedmap,test,testlog,tier,watchcheck}; do
	product+=(":!$support")
done

# binary_size COMMIT: counts what the go command compiles of this module.
binary_size() {
	local source files
	source=$(mktemp -d)
	git archive "$1" | tar -x -C "$source"
	files=$(go -C "$source" list -deps -f '{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}} {{end}}{{end}}' ./cmd/ringkv)
	echo "  the binary: $(wc -l <<<"$files") packages, $(xargs cat <<<"$files" | wc -l) lines"
	rm -r "$source"
}

for commit in "${@:-HEAD}"; do
	git log -1 --format='%h %s' "$commit"
	git grep -c '' "$commit" -- "${product[@]}" | awk -F: '{ n += $NF } END { print "  lines of the product:", n }'
	binary_size "$commit"
	echo "  files of package cluster: $(git ls-tree --name-only "$commit" cluster/ | grep '\.go$' | grep -vc _test)"
	echo "  types with the most methods:"
	git grep -oE '^func \(\w+ \*?\w+' "$commit" -- "${product[@]}" | sed -E 's|^[^:]+:(.+)/[^/]+:func \(\w+ \*?|\1.|' |
		sort | uniq -c | sort -rn | sed -n 1,6p
done
