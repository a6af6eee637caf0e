#!/usr/bin/env bash
# Pins Debian's current packages in packages.sha256. They provide the shell of the Kafka-compatible
# image, its licenses and its source code. Requires apt-get and debian-archive-keyring, but not root.
set -euo pipefail
export LC_ALL=C
pins=$(realpath "$(dirname "${BASH_SOURCE[0]}")")/packages.sha256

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

# Mirrors delete superseded packages, so .ci/release also needs a snapshot that contains these.
{
	echo "# snapshot: http://snapshot.debian.org/archive/debian/$(date -u +%Y%m%dT%H%M%SZ)"
	sha256sum -- *
} >"$pins"
