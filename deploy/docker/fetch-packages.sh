#!/usr/bin/env bash
# Downloads the Debian packages in packages.sha256, which provide the shell of the Kafka-compatible
# image, its licenses and its source code. Requires apt-get and debian-archive-keyring, but not root.
#
# Usage: fetch-packages.sh DIR [--update]
#
# Debian's mirrors delete superseded packages. --update pins the current versions. To build with
# the old versions instead, set DEBIAN_MIRROR to https://snapshot.debian.org/archive/debian/DATE.
set -euo pipefail
export LC_ALL=C
pins=$(realpath "$(dirname "${BASH_SOURCE[0]}")")/packages.sha256
update=${2-}
mkdir -p "$1"
dir=$(realpath "$1")
verify() { sha256sum --check --quiet "$pins"; }
if [ "$update" != --update ] && (cd "$dir" && verify) &>/dev/null; then exit; fi

# A private configuration leaves the host's package lists and architectures unchanged.
apt=$(mktemp -d)
trap 'rm -rf "$apt"' EXIT
mkdir -p "$apt"/{lists/partial,files,sources.list.d}
for type in deb deb-src; do
	echo "$type [arch=amd64,arm64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
		"${DEBIAN_MIRROR:-http://deb.debian.org/debian} bookworm main"
done >"$apt/sources.list"
apt_get() {
	apt-get -qq -o Dir::Etc::SourceList="$apt/sources.list" -o Dir::Etc::SourceParts="$apt/sources.list.d" \
		-o Dir::State::Lists="$apt/lists" -o Dir::State::Status=/dev/null -o Dir::Cache="$apt" \
		-o Dir::Cache::pkgcache=pkgcache.bin -o APT::Architectures=amd64,arm64 -o Acquire::Languages=none \
		-o APT::Sandbox::User=root "$@"
}
cd "$apt/files"
apt_get update
apt_get download {bash,busybox}-static:{amd64,arm64} {base-files,libc6}:amd64
# Built-Using names the version of glibc that each program contains.
mapfile -t libraries < <(for deb in *-static_*; do dpkg-deb -f "$deb" Built-Using; done | tr -d ' ()' | sort -u)
apt_get source --download-only bash busybox "${libraries[@]}"
if [ "$update" = --update ]; then sha256sum -- * >"$pins"; fi
if ! verify; then
	echo "fetch packages: the mirror's files differ from $pins; pass --update or set DEBIAN_MIRROR" >&2
	exit 1
fi
rm -f "$dir"/{base-files,bash,busybox,glibc,libc6}[-_]* # superseded versions
mv -- * "$dir"
