#!/usr/bin/env bash
# Creates the files of an image, except for the binary, its licenses and the CA certificates.
# .ci/release assigns each group-writable file to the image's user. This script also runs on macOS,
# so it must not use GNU options.
#
# Usage: rootfs.sh DIR minimal
#        rootfs.sh DIR kafka ARCH PACKAGES    PACKAGES has each Debian package as NAME_ARCH.tar
set -euo pipefail
umask 022
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
variant=$2
arch=${3-}
packages=$(cd "${4-.}" && pwd)
mkdir -p "$1"
cd "$1"

# Docker copies a directory's mode to a new volume, so this mode lets any user ID use the volume.
add_writable() { mkdir -p "$@" && chmod 1777 "$@"; }

# Usage: extract PACKAGE ARCH FILE MODE DESTINATION
extract() {
	mkdir -p "$(dirname "$5")"
	tar -xOf "$packages/$1_$2.tar" ".$3" >"$5"
	chmod "$4" "$5"
}

add_shell() {
	extract bash-static "$arch" /bin/bash-static 755 usr/bin/bash
	extract busybox-static "$arch" /bin/busybox 755 usr/bin/busybox
	ln -s usr/bin bin
	ln -s bash usr/bin/sh
	for name in '[' awk base64 basename cat chgrp chmod chown cmp cp cut date df diff dirname du echo egrep env expr \
		false fgrep find free getopt grep groups gunzip gzip head hostname id ip kill killall less ln ls md5sum mkdir \
		mkfifo mktemp mv netstat nproc nslookup od paste pidof printf ps pwd readlink realpath rev rm rmdir route sed \
		seq sha256sum shuf sleep sort stat sync tac tail tar tee telnet test timeout top touch tr true uname uniq \
		unzip vi watch wc wget which whoami xargs xxd yes zcat; do
		ln -s busybox "usr/bin/$name"
	done

	for name in bash busybox; do
		extract $name-static "$arch" /usr/share/doc/$name-static/copyright 644 usr/share/licenses/$name/copyright
	done
	extract libc6 amd64 /usr/share/doc/libc6/copyright 644 usr/share/licenses/glibc/copyright
	for license in usr/share/common-licenses/{GPL-2,GPL-3,LGPL-2.1}; do
		extract base-files amd64 /$license 644 $license
	done
	cat - "$here/packages.sha256" >usr/share/licenses/SOURCES <<-'EOF'
		Bash, BusyBox and the GNU C Library come unmodified from the following Debian files. Their source
		code is in troupe-kafka_VERSION_sources.tar, which is part of the same release as this image.

	EOF
}

add_kafka_scripts() {
	mkdir -p etc/kafka/docker opt/kafka/bin usr/sbin
	install -d -m 775 etc/confluent/docker # Testcontainers edits these scripts
	install -m 775 "$here"/kafka/confluent/* etc/confluent/docker
	for name in bash-config configure ensure; do
		echo '#!/bin/bash' >etc/confluent/docker/$name
		chmod 775 etc/confluent/docker/$name
	done
	ln -s /etc/confluent/docker/{run,launch} etc/kafka/docker
	install -m 755 "$here"/kafka/bin/* usr/bin
	for name in acls broker-api-versions cluster configs console-{consumer,producer} consumer-groups \
		{consumer,producer}-perf-test get-offsets metadata-quorum streams-application-reset topics; do
		ln -s troupe usr/bin/kafka-$name
	done
	for tool in usr/bin/kafka-*; do ln -s "/$tool" "opt/kafka/bin/${tool##*/}.sh"; done

	mkdir -p opt/bitnami/{kafka,scripts/kafka}
	ln -s /opt/kafka/bin opt/bitnami/kafka/bin
	ln -s /etc/confluent/docker/run opt/bitnami/scripts/kafka/run.sh
}

mkdir -p usr/bin
ln -s usr/bin/troupe troupe
add_writable tmp
case $variant in
minimal) add_writable home/troupe var/lib/troupe ;;
kafka)
	add_shell
	add_kafka_scripts
	add_writable home/appuser var/lib/kafka{,/data} var/log/kafka tmp/{kafka-logs,kraft-combined-logs}
	add_writable bitnami{,/kafka{,/data}}
	install -d -m 775 etc/kafka/secrets mnt/shared/config
	printf '%s\n' root:x:0:0::/:/bin/bash appuser:x:1000:1000::/home/appuser:/bin/bash >etc/passwd
	printf '%s\n' root:x:0: appuser:x:1000: >etc/group
	printf 'hosts: files dns\n' >etc/nsswitch.conf
	;;
*) echo "rootfs.sh: unknown variant $variant" >&2 && exit 2 ;;
esac
