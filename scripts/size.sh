#!/usr/bin/env bash
# Prints the size of the product at each given commit, by default HEAD: its lines of Go, JavaScript and Python, the files of package
# cluster, and the methods of the largest types. Tests, the packages that only tests use, scripts and recipes do not count.
#   scripts/size.sh 7b4ae13 HEAD
set -euo pipefail
cd "$(dirname "$0")/.."

product=('*.go' '*.js' '*.py' ':!*_test.go' ':!*/test*.py' ':!*/testdata/*' ':!scripts' ':!recipes')
# Older commits have some of the packages of internal/test directly in internal.
for support in internal/test/sim internal/test/serial storage/{enginetest,raftlog/memfs} internal/{browser,memnet,mutation,register,s3test,sizetest,sortedmap,test,testlog,tier,watchcheck}; do
	product+=(":!$support")
done

for commit in "${@:-HEAD}"; do
	git log -1 --format='%h %s' "$commit"
	git grep -c '' "$commit" -- "${product[@]}" | awk -F: '{ n += $NF } END { print "  lines of the product:", n }'
	echo "  files of package cluster: $(git ls-tree --name-only "$commit" cluster/ | grep '\.go$' | grep -vc _test)"
	echo "  types with the most methods:"
	git grep -oE '^func \(\w+ \*?\w+' "$commit" -- "${product[@]}" | sed -E 's|^[^:]+:(.+)/[^/]+:func \(\w+ \*?|\1.|' |
		sort | uniq -c | sort -rn | sed -n 1,6p
done
