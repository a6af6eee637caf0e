# Benchmarks
version: '3.39'

tasks:
  bench:kafka:
    summary: Compare Troupe with Apache Kafka in steady state (resumable; requires Java and Maven)
    deps: [build]
    cmds: ['go run ./e2e/bench kafka {{.CLI_ARGS}}']

  bench:growth:
    summary: Measure startup, memory, read latency and scrub time with up to 40 GB (-- --gb 1,2,4)
    deps: [build]
    cmds: ['go run ./e2e/bench growth {{.CLI_ARGS}}']

  bench:compaction:
    summary: Measure log compaction with 1, 10 and 30 million keys (-- --million-keys 1,2)
    deps: [build]
    cmds: ['go run ./e2e/bench compaction {{.CLI_ARGS}}']

  bench:mirror:
    summary: Compare mirroring with MirrorMaker 2, and measure its lag and memory (requires Java and Maven)
    deps: [build]
    cmds: ['go run ./e2e/bench mirror {{.CLI_ARGS}}']

  bench:core:
    summary: Compare the microbenchmarks with docs/bench/core.txt (RECORD=1 updates that baseline)
    cmds:
      - go build -C .ci/tools -o ../../.task/bin/benchstat golang.org/x/perf/cmd/benchstat
      - >-
        go test -run '^$' -bench . -count {{.COUNT | default "6"}} -benchtime {{.DURATION | default "300ms"}}
        {{.CORE}} | tee .task/core.txt
      - .task/bin/benchstat docs/bench/core.txt .task/core.txt
      - '{{if .RECORD}}cp .task/core.txt docs/bench/core.txt{{end}}'
    vars:
      CORE: >-
        ./protocol/batch ./raft ./actors ./actors/kafka/handler ./actors/kafka/server ./actors/replica
        ./actors/transport ./actors/instrument/latency ./storage/badger

  bench:scale:
    summary: Measure topic creation, idle cost, latency, failover and restart with many partitions
    deps: [build]
    cmds: ['go run ./e2e/bench scale {{.CLI_ARGS}}']

  bench:network-delay:
    summary: Measure performance with 2, 10 and 50 ms of latency between nodes (-- --rtt 10ms)
    deps: [build]
    cmds: ['go run ./e2e/bench network-delay {{.CLI_ARGS}}']

  bench:security:
    summary: Measure the cost of TLS and ACLs, and the isolation between clients (-- --only TLS,plaintext)
    deps: [build]
    cmds: ['go run ./e2e/bench security {{.CLI_ARGS}}']

  bench:rebalance:
    summary: Measure rebalances with 10,000 members in 100 groups (-- --groups 8 --members 1250)
    deps: [build]
    cmds: ['go run ./e2e/bench rebalance {{.CLI_ARGS}}']

  bench:footprint:
    summary: Measure the size, startup time and idle memory of the release binary
    cmds:
      - go build -ldflags '-s -w' -o .task/bin/troupe-stripped ./cmd/troupe
      - go run ./e2e/bench footprint --binary .task/bin/troupe-stripped {{.CLI_ARGS}}

  bench:endurance:
    summary: Report p99.9 latency per minute for a one-hour mixed workload (-- --plot hour.svg)
    deps: [build]
    cmds: ['go run ./e2e/bench endurance {{.CLI_ARGS}}']

  bench:restart:
    summary: Measure crash recovery with 10 GB in 1,000 partitions (-- --nodes 3 --gib 2)
    deps: [build]
    cmds: ['go run ./e2e/bench restart {{.CLI_ARGS}}']

  bench:troupetest:
    summary: Measure the startup and shutdown time of an in-process test cluster
    cmds: ["go test -timeout 10m -run '^$' -bench 'BenchmarkFirstWrite$' -benchtime 50x ./e2e/troupetest"]
