#!/usr/bin/env bash
# Usage: scripts/deb.sh VERSION ARCH DIR FILE
#
# Packs the files ringkv and LICENSES of DIR, with the systemd units and the settings, as the Debian package FILE.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1 arch=$2 dir=$3 file=$4

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
install -D -m 755 "$dir/ringkv" "$root/usr/bin/ringkv"
install -D -m 644 "$dir/LICENSES" "$root/usr/share/doc/ringkv/copyright"
install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/systemd/{ringkv,ringkv-archive,ringkv-standby,ringkv-vacuum,ringkv-vacuum-resume}.service
install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/systemd/ringkv-vacuum.timer
install -D -m 644 deploy/debian/ringkv.yaml "$root/etc/ringkv/ringkv.yaml"
install -D -m 600 -t "$root/etc/ringkv" deploy/debian/{archive,standby}.env # they may get credentials
install -D -m 755 -t "$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
# Debian sorts 1.2.0~rc.1 before 1.2.0.
sed "s/^Version: .*/Version: ${version/-/\~}/; s/^Architecture: .*/Architecture: $arch/" deploy/debian/control >"$root/DEBIAN/control"
printf '%s\n' /etc/ringkv/{ringkv.yaml,archive.env,standby.env} >"$root/DEBIAN/conffiles"
(cd "$root" && find usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
export DPKG_DEB_COMPRESSOR_TYPE=${DPKG_DEB_COMPRESSOR_TYPE:-xz} # Ubuntu's default is one that older Debians cannot read
dpkg-deb --root-owner-group --build "$root" "$file" >/dev/null
