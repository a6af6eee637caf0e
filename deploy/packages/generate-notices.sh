#!/usr/bin/env bash
# Prints the licenses and notices of Go and of the modules that the released binaries contain.
set -euo pipefail
shopt -s nullglob nocaseglob
export LC_ALL=C

# Prints the files that apply to a package. Code that a module copied can have its own license.
find_licenses() {
	local module=$1 root=$2 dir=$3 found=
	while [[ $dir == "$root"* ]]; do
		for file in "$dir"/{licen[cs]e,copying,notice}*; do
			if [[ -f $file && $file != *.go ]]; then
				printf '%s\t%s\n' "$module${file#"$root"}" "$file"
				found=1
			fi
		done
		dir=${dir%/*}
	done
	[ -n "$found" ] || { echo "generate notices: $module has no license file; replace the dependency" >&2 && exit 1; }
}

format='{{with .Module}}{{if not .Main}}{{printf "%s@%s\t%s\t%s" .Path .Version .Dir $.Dir}}{{end}}{{end}}'
echo "Troupe contains the following software. The source of each module is available from https://proxy.golang.org."
{
	printf 'Go\t%s\t%s\n' "$(go env GOROOT)" "$(go env GOROOT)"
	for os in linux darwin windows; do
		GOOS=$os go list -deps -tags cloud,disable_grpc_modules -f "$format" ./cmd/troupe
	done
} | sort -u | while IFS=$'\t' read -r module root dir; do
	find_licenses "$module" "$root" "$dir"
done | sort -u | while IFS=$'\t' read -r name file; do
	printf '\n===== %s =====\n\n' "$name"
	cat "$file"
done
