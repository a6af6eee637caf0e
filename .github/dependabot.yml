# The tested clients under e2e are absent. Their versions are published in the compatibility reference, so they follow
# the checklist in docs/internals/making-changes.md.
#
# The development tools are also absent, because no release contains them. Upgrade them by hand:
# - The modules under .ci pin most tools as indirect requirements, which Dependabot skips by default. A stale .ci/vulndb
#   cannot hide a vulnerability from a release, whose workflow scans with the current database.
# - deploy/site/requirements.txt freezes Sphinx with all of its dependencies, whose latest versions can conflict.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule:
      interval: monthly
    # The store depends on the internals of these modules, and opens only with the tested version of Badger. Upgrade them
    # as docs/adr/0009-badger-internals.md describes.
    ignore:
      - dependency-name: github.com/dgraph-io/badger/v4
      - dependency-name: github.com/dgraph-io/ristretto/v2
    groups:
      opentelemetry:
        patterns: ["go.opentelemetry.io/*"]
      franz-go:
        patterns: ["github.com/twmb/franz-go*"]
      # Consensus and actor scheduling deserve their own reviews and simulator runs.
      other:
        patterns: ["*"]
        exclude-patterns:
          - go.etcd.io/raft/*
          - github.com/asynkron/protoactor-go
          - go.opentelemetry.io/*
          - github.com/twmb/franz-go*
    commit-message:
      prefix: deps

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
    commit-message:
      prefix: ci
