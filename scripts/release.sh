#!/usr/bin/env bash
# Usage: scripts/release.sh VERSION [PLATFORM|image...]
#
# Writes what people install from to dist/, for example for version 0.4.0: static binaries for Linux and macOS, Debian packages, the
# container image (also tagged ringkv:0.4.0), and SHA256SUMS. The same commit and Go version give the same binaries and packages.
#   scripts/release.sh 0.4.0
#   scripts/release.sh 0.4.0 linux/arm64     # only that binary and its package
set -euo pipefail
cd "$(dirname "$0")/.."

usage="usage: scripts/release.sh VERSION [PLATFORM|image...], for example scripts/release.sh 0.4.0"
version=${1:?$usage}
shift
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || { echo "version '$version': want 1.2.3 or 1.2.3-rc.1" >&2 && exit 2; }
[ $# -gt 0 ] || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 image

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} # dates of files in archives
export SOURCE_DATE_EPOCH
build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT
mkdir -p dist

# licenses writes the licence of ringkv and those of all modules in it: each wants to come along with the binary.
licenses() {
	cat LICENSE
	go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/ringkv | sort -u |
		while read -r module dir; do
			printf '\n\n==== %s\n\n' "$module"
			cat "$dir"/LICEN[CS]E*
		done
}

# pack PLATFORM: an archive with the binary, and a Debian package of it for Linux. The flags are those of the Dockerfile.
pack() {
	local -r os=${1%/*} arch=${1#*/}
	echo "$1"
	GOOS=$os GOARCH=$arch CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=$version" \
		-o "$build/ringkv" ./cmd/ringkv
	tar -C "$build" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c LICENSES ringkv |
		gzip -n >"dist/ringkv_${version}_${os}_$arch.tar.gz"
	[ "$os" != linux ] || scripts/deb.sh "$version" "$arch" "$build" "dist/ringkv_${version}_$arch.deb"
}

image() {
	docker build -q --build-arg "VERSION=$version" -t "ringkv:$version" . >/dev/null
	docker save "ringkv:$version" | gzip -n >"dist/ringkv_${version}_image_$(go env GOARCH).tar.gz"
}

licenses >"$build/LICENSES"
for part in "$@"; do
	case $part in
	image) image ;;
	linux/* | darwin/*) pack "$part" ;;
	*) echo "'$part': want linux/amd64, linux/arm64, darwin/amd64, darwin/arm64 or image" >&2 && exit 2 ;;
	esac
done
(cd dist && sha256sum -- "ringkv_$version"_* >SHA256SUMS)
