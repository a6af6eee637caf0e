# Parts of test:full
version: '3.39'

tasks:
  # The long tests mostly wait, so the lighter suites run concurrently with them. The race detector needs all CPUs
  # and runs afterwards: otherwise, starved nodes exceed the peer timeout. So does Chromium, which aborts its requests
  # whenever a network fault test adds or removes an interface.
  test:full:suites:
    internal: true
    deps: ['test:long', 'test:full:sequential']
    cmds: [{task: 'console:short'}, {task: 'test:race'}]

  test:full:sequential:
    internal: true
    cmds:
      - task: site
      - task: vulncheck
      - task: e2e:examples
      - task: e2e:serializers
      - task: e2e:migration
      - task: test:kafka:short
      - task: test:s3
      - task: bench:smoke

  require:root:
    internal: true
    preconditions:
      - sh: '[ "$(uname -s)" = Linux ] && [ "$(id -u)" = 0 ]'
        msg: The disk and network fault tests require root on Linux. "./task test" runs without root.

  test:race:
    summary: Run the unit tests and 20 in-process clusters with the race detector (-- -tags long,root adds long tests)
    cmds:
      - CGO_ENABLED=1 go test -race -vet=off -timeout 20m {{.CLI_ARGS}} $(go list ./... | grep -v /e2e)
      - CGO_ENABLED=1 go test -race -tags long -vet=off -run '^TestConcurrentClusters$' ./e2e/troupetest

  # sim:mutants runs the skipped test, which checks the simulator instead of the broker.
  test:long:
    summary: Run the long tests and the disk and network fault tests (requires root)
    deps: ['require:root', binary]
    env:
      E2E_BIN: '{{.ROOT_DIR}}/bin/troupe'
      TROUPETEST_CHECK_LEAKS: '1' # check every in-process cluster for leaked resources
    cmds:
      - .ci/long-tests > .task/long-tests.txt
      - >-
        go test -tags long,root -count=1 -vet=off -p 2 -timeout 40m -skip TestMutantsAreDetected
        -run "^($(cut -d ' ' -f 2 .task/long-tests.txt | paste -sd '|' -))\$"
        ./e2e $(cut -d ' ' -f 1 .task/long-tests.txt | uniq)

  # The Rust example takes minutes to compile, so only e2e:clients runs it.
  e2e:examples:
    summary: Run the README and test framework examples in each language, and check the client table
    deps: [binary]
    cmds:
      - >-
        go test -tags clients -count=1 -vet=off -timeout 20m
        -run 'TestClients/readme|TestExamples/(pytest|node|junit)|TestClientTableUpToDate' ./e2e/clients

  e2e:serializers:
    summary: Test the schema registry with Confluent's Python and Node.js serializers and with franz-go
    deps: [binary]
    cmds: ['go test -tags clients -count=1 -vet=off -timeout 20m -run TestSerializers ./e2e/clients']

  # One worker, because starting a JVM costs as much CPU time as ten tests.
  test:kafka:short:
    summary: Run the short subset of Apache Kafka's integration tests
    deps: ['test:kafka:binary']
    dir: '{{.ROOT_DIR}}/e2e/kafkasuite'
    cmds:
      - >-
        go test -tags kafka -vet=off -timeout 20m
        -tests subset:short -workers 1 -output .task/kafkasuite/short

  test:s3:
    summary: Repeat the object store tests against a real S3 server, with injected faults
    deps: [build, 's3:tools']
    cmds:
      - >-
        PATH="$PWD/.task/s3/bin:$PATH" E2E_BIN="$PWD/bin/troupe"
        go test -tags s3,cloud,disable_grpc_modules -count=1 -vet=off -timeout 20m
        ./e2e/tiering ./e2e/backup ./actors/mirror/source/awsidentity {{.CLI_ARGS}}

  console:short:
    summary: Check each console page once in Chromium and save screenshots in .task/console/shots
    deps: ['console:binary', 'console:tools']
    cmds:
      - rm -rf .task/console/shots
      - SCREENSHOTS=.task/console/shots node e2e/console/check.mjs --short

  bench:smoke:
    summary: Run the benchmarks briefly to check that they work
    deps: [binary]
    cmds:
      - >-
        go test -short -vet=off -run '^$' -bench . -benchtime 1x ./protocol/batch ./protocol/registry ./raft ./storage/badger
        $(grep -rl '^func Benchmark' --include='*_test.go' ./actors | sed 's,/[^/]*$,,' | sort -u)
      - go run ./e2e/bench --window 500ms --windows 1 --rates 1000

  # The pinned database makes the result depend only on the commit.
  vulncheck:
    summary: Scan the dependencies for known vulnerabilities using the pinned database
    cmds:
      - go build -C .ci/vulndb -o ../../.task/bin/ golang.org/x/vulndb/cmd/indexdb
      - >-
        [ .task/vulndb/index/db.json -nt .ci/vulndb/go.mod ] || .task/bin/indexdb -out .task/vulndb
        -vulns "$(go list -C .ci/vulndb -m -f '{{`{{.Dir}}`}}' golang.org/x/vulndb)/data/osv"
      - task: vulncheck:scan
        vars: {DATABASE: 'file://{{.ROOT_DIR}}/.task/vulndb', TOOLCHAIN: {sh: go env GOTOOLCHAIN}}

  vulncheck:current:
    summary: Scan the dependencies and the release toolchain using the current database (-- -db URL selects a mirror)
    cmds:
      - task: vulncheck:scan
        vars:
          DATABASE: https://vuln.go.dev
          TOOLCHAIN: {sh: 'cat "{{.ROOT_DIR}}/.ci/release/toolchain"'}
          REPORT_FLAGS: -fail-on-stdlib

  vulncheck:scan:
    internal: true
    cmds:
      - go build -C .ci/vulndb -o ../../.task/bin/ .
      - GOTOOLCHAIN={{.TOOLCHAIN}} go build -C .ci/tools -o ../../.task/bin/ golang.org/x/vuln/cmd/govulncheck
      # govulncheck takes the language version from the go command on PATH, and ignores GOTOOLCHAIN.
      - >-
        PATH="$(GOTOOLCHAIN={{.TOOLCHAIN}} go env GOROOT)/bin:$PATH" GOTOOLCHAIN={{.TOOLCHAIN}}
        .task/bin/govulncheck -tags cloud,disable_grpc_modules -db "{{.DATABASE}}" -format json
        {{.CLI_ARGS}} ./cmd/troupe > .task/vulncheck.json
      - .task/bin/vulndb {{.REPORT_FLAGS}} < .task/vulncheck.json

  release:check:
    summary: Install the Debian package and run the image from dist, in isolation (requires root and jq)
    deps: ['require:root']
    cmds: [.ci/release/check]

  site:
    summary: Build the documentation site in .task/site and fail on broken links
    deps: ['site:tools']
    cmds:
      - rm -rf .task/site
      - .task/sphinx/bin/python -m sphinx -qWE -j auto -c deploy/site -d .task/sphinx/read . .task/site
      - cp .task/site/README.html .task/site/index.html
