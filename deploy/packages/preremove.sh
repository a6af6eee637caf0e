#!/bin/sh
# Stops the service on removal, but not on upgrade. dpkg passes "remove"; rpm passes the number of
# remaining versions.
set -e
if [ -d /run/systemd/system ] && { [ "$1" = remove ] || [ "$1" = 0 ]; }; then
	systemctl disable --now troupe.service
fi
