#!/usr/bin/env bash
# Runs go test for Windows under Wine, passing all arguments through. Works around two features
# missing from Debian's Wine 8 without modifying Troupe.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export WINEPREFIX=$PWD/.task/wine WINEDEBUG=-all
mkdir -p "$WINEPREFIX"

# Wine's background processes inherit the output of the first program, and go test fails if that output stays open
# after the test. Start them in advance, and keep them running until the end.
wineserver --persistent </dev/null >/dev/null 2>&1
trap 'wineserver --kill && wineserver --wait' EXIT
wineboot </dev/null >"$WINEPREFIX/boot.log" 2>&1 || { cat "$WINEPREFIX/boot.log" >&2 && exit 1; }

# The Go runtime needs ProcessPrng for random numbers. Forward it to the advapi32 equivalent.
library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
if [ ! -f "$library" ]; then
  printf 'LIBRARY bcryptprimitives\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n' > "$WINEPREFIX/random.def"
  x86_64-w64-mingw32-ld --shared -e 0 -o "$library" "$WINEPREFIX/random.def"
fi

# Wine lacks the file deletion API that test cleanup uses. Enable Go's fallback.
cat > "$WINEPREFIX/delete.go" <<GO
package testing

import "internal/syscall/windows"

func init() { windows.TestDeleteatFallback = true }
GO
printf '{"Replace": {"%s": "%s"}}\n' "$(go env GOROOT)/src/testing/wine.go" "$WINEPREFIX/delete.go" > "$WINEPREFIX/overlay.json"

GOOS=windows go test -overlay "$WINEPREFIX/overlay.json" -exec wine -count=1 -timeout 10m "$@"
