#!/bin/sh
# Post-install script. Creates the service user. The service must be configured and started manually.
set -e
getent passwd troupe >/dev/null || useradd --system --user-group --home-dir /var/lib/troupe --shell /usr/sbin/nologin troupe
# The configuration may contain passwords, so only root and the troupe group can read it.
config=/etc/troupe/troupe.yaml
[ "$(stat -c %G $config)" != root ] || chgrp troupe $config
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart troupe.service # restart a running service after an upgrade
fi
