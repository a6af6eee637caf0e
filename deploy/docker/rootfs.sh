#!/usr/bin/env bash
# Creates the files of an image, except for the binary, its licenses and the CA certificates. The
# Dockerfile and .ci/release assign each group-writable file to the image's user.
#
# Usage: rootfs.sh DIR minimal
#        rootfs.sh DIR kafka ARCH PACKAGES    PACKAGES is the directory of fetch-packages.sh
set -euo pipefail
umask 022
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
variant=$2
arch=${3-}
packages=$(realpath "${4-.}")
mkdir -p "$1"
cd "$1"

# Docker copies a directory's mode to a new volume, so this mode lets any user ID use the volume.
add_writable() { install -d -m 1777 "$@"; }

# Usage: extract PACKAGE ARCH FILE MODE DESTINATION
extract() { dpkg-deb --fsys-tarfile "$packages/$1"_*_"$2".deb | tar -xO ".$3" | install -D -m "$4" /dev/stdin "$5"; }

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
		echo '#!/bin/bash' | install -m 775 /dev/stdin etc/confluent/docker/$name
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
