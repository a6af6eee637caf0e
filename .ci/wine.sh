#!/usr/bin/env bash
# go test, with these arguments, for Windows and under Wine. Debian's Wine 8 lacks two things that
# Go needs: they are made up for here, and nothing of Troupe is changed for it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export WINEPREFIX=$PWD/.task/wine WINEDEBUG=-all
mkdir -p "$WINEPREFIX"

# The library that Go's runtime takes random numbers from. An older one has the same function.
library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
[ -d "$WINEPREFIX/drive_c" ] || wineboot --init
if [ ! -f "$library" ]; then
  printf 'LIBRARY bcryptprimitives\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n' > "$WINEPREFIX/random.def"
  x86_64-w64-mingw32-ld --shared -e 0 -o "$library" "$WINEPREFIX/random.def"
fi

# The newer way to delete a file, by which tests clean up. Go has a switch for the older one.
cat > "$WINEPREFIX/delete.go" <<GO
package testing

import "internal/syscall/windows"

func init() { windows.TestDeleteatFallback = true }
GO
printf '{"Replace": {"%s": "%s"}}\n' "$(go env GOROOT)/src/testing/wine.go" "$WINEPREFIX/delete.go" > "$WINEPREFIX/overlay.json"

GOOS=windows exec go test -overlay "$WINEPREFIX/overlay.json" -exec wine -count=1 -timeout 10m "$@"
