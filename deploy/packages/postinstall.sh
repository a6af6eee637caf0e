#!/bin/sh
# Post-install script. Creates the service user. The service must be configured and started manually.
set -e
getent passwd troupe >/dev/null || useradd --system --user-group --home-dir /var/lib/troupe --shell /usr/sbin/nologin troupe
# The configuration may contain passwords, so only root and the troupe group can read it.
config=/etc/troupe/troupe.yaml
[ "$(stat -c %G $config)" != root ] || chgrp troupe $config
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	# Do not restart automatically: concurrent package upgrades would stop a majority of the nodes.
	if systemctl is-active --quiet troupe.service; then
		echo "troupe: the previous version is still running. On one node at a time, run:"
		echo "  troupe cluster can-restart NODE --wait && systemctl restart troupe"
	fi
fi
