# The tested clients under e2e are absent. Their versions are published in the compatibility reference, so they follow
# the checklist in docs/internals/making-changes.md.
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
