#!/bin/sh
# Generates man pages, shell completions and license notices for the packages in .task/package-docs.
set -e
to=.task/package-docs
rm -rf $to
mkdir -p $to .task/bin
go build -tags cloud,disable_grpc_modules -o .task/bin/troupe ./cmd/troupe
.task/bin/troupe man $to/man1
for shell in bash zsh fish; do
	.task/bin/troupe completion $shell >$to/troupe.$shell
done
deploy/packages/generate-notices.sh >$to/THIRD_PARTY_NOTICES
