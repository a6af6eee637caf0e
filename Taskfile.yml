version: '3'

tasks:
  default:
    desc: What there is to do
    silent: true
    cmds: ['{{.TASK_EXE | default "task"}} --list']

  build:
    desc: Build bin/troupe
    run: once # not again under tests that use it
    cmds: ['CGO_ENABLED=0 go build -tags grpcnotrace -o bin/troupe ./cmd/troupe']

  run-cluster:
    desc: Run a cluster of three on this machine (-- --fresh forgets its data, -- --nodes 5 makes it five)
    deps: [build]
    interactive: true
    cmds: ['bin/troupe dev {{.CLI_ARGS}}']

  test:
    desc: Everything that must be green - lint, links of documents, known vulnerabilities, unit tests with the race detector, end to end tests, the console in a browser
    cmds:
      - task: lint
      - task: race:tools # not while others compile
      - task: test:together

  # The tests of ./e2e run one after the other and wait for most of their twelve minutes, in which
  # everything else has the processors. The packages take longer, so of what is left the long part
  # follows ./e2e and the short part follows them.
  test:together:
    internal: true
    deps: ['test:uses', 'test:checks', 'test:packages']

  test:uses:
    internal: true
    cmds: [{task: 'e2e:main'}, {task: 'e2e:others'}]

  test:checks:
    internal: true
    cmds: [{task: site}, {task: vulncheck}, {task: 'console:tools'}] # so that it does not install beside first:tools

  test:packages:
    internal: true
    cmds: [{task: unit}, {task: 'test:last'}]

  # These do one thing at a time and often wait: the browser has what they leave of the processors.
  test:last:
    internal: true
    deps: ['test:tries', 'console:short']

  test:tries:
    internal: true
    cmds: [{task: 'e2e:first'}, {task: 'bench:alive'}]

  unit:
    desc: Unit tests and twenty clusters in one process with the race detector, and once more those that it cannot run
    cmds:
      - task: race:tools
      - 'race=-race; [ "$(go env CGO_ENABLED)" = 1 ] || { race=; echo "no C compiler, which the race detector needs: the tests run without it" >&2; }; go test $race -timeout 15m $(go list ./... | grep -v /e2e)'
      - '[ "$(go env CGO_ENABLED)" != 1 ] || go test -race -timeout 10m -run "^TestManyAtOnce\$" ./e2e/troupetest' # all below it is compiled by now; task e2e runs it without
      - |
        packages="./actors/kafka/handler ./actors/broker ./actors/node ./actors/transport ./protocol ./protocol/batch ./storage/badger ./storage/badger/internal/manifest ./storage/wal"
        tests=$(grep -rl '^//go:build !race' --include='*_test.go' $packages | xargs sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' | paste -sd '|' -)
        go test -timeout 10m -run "^($tests)\$" $packages

  race:tools:
    desc: The C compiler that Go's race detector needs
    status: ['[ "$(go env CGO_ENABLED)" = 1 ]']
    ignore_error: true # the tests then run without the race detector, and say so
    cmds: ['p="gcc libc6-dev"; i="apt-get -o DPkg::Lock::Timeout=300 install -y -q $p"; $i || { apt-get update -q && $i; }']

  e2e:
    desc: Real clusters, real clients, real faults
    deps: ['e2e:main', 'e2e:others']

  e2e:main:
    internal: true
    deps: [build, 'chaos:tools']
    env: &ledger {TROUPETEST_LEDGER: '1'} # every cluster in a test has to give back what it took
    cmds: ['go test -timeout 30m ./e2e']

  e2e:others:
    internal: true
    deps: [build, 'chaos:tools']
    env: *ledger
    cmds: ["go test -timeout 30m -p 2 $(go list ./e2e/... | grep -v '/e2e$')"]

  e2e:first:
    desc: What a newcomer does first - the first message of the README in each language, from its own text, and the examples of tests; and that the table of clients is the tests' own
    deps: [build, 'first:tools']
    cmds: ["go test -tags clients -timeout 20m -run 'TestClients/readme|TestExamples/(pytest|node|junit)|TestTheClientsAreDocumented' ./e2e/clients"] # Rust's takes two minutes of the processors even unoptimised, and Debian's librdkafka is too old for its crate: e2e:clients

  e2e:newcomer:
    desc: The README word for word in empty homes - go install, and a first message in each language with today's clients - and how long each takes (ten minutes)
    deps: ['first:tools']
    cmds: ['go test -tags newcomer -count=1 -timeout 30m -v ./e2e/quickstart {{.CLI_ARGS}}']

  first:tools:
    desc: The languages of the README's first messages, Debian's where there are none
    run: once
    vars:
      MISSING:
        sh: 'for t in javac:default-jdk-headless mvn:maven node:nodejs npm:npm kcat:kcat; do command -v ${t%:*} >/dev/null || printf "%s " ${t#*:}; done'
    status: ['[ -z "{{.MISSING}}" ]']
    ignore_error: true # the tests fail then, and say what they miss
    cmds: ['i="apt-get -o DPkg::Lock::Timeout=300 install -y -q --no-install-recommends {{.MISSING}}"; $i || { apt-get update -q && $i; }']

  e2e:windows:
    desc: What there is of Troupe on Windows, under Wine - the command line, the cluster in a test (some minutes; Debian, amd64)
    deps: ['wine:tools']
    cmds:
      - .ci/wine.sh ./e2e/troupetest ./e2e/cli ./cmd/troupe/cli/... ./cmd/troupe/kafkatools/...
      - .ci/wine.sh -run Windows ./cmd/troupe

  wine:tools:
    internal: true
    status: ['command -v wine', 'command -v x86_64-w64-mingw32-ld']
    cmds: ['p="wine wine64 binutils-mingw-w64-x86-64"; i="apt-get -o DPkg::Lock::Timeout=300 install -y -q --no-install-recommends $p"; $i || { apt-get update -q && $i; }']

  e2e:clients:
    desc: Unchanged Kafka clients of many languages against a local cluster
    deps: [build]
    cmds:
      - go test -tags clients -timeout 40m -v ./e2e/clients/...
      - go test -tags kafka -count=1 -timeout 5m -v -run TestKafkaRefusesTheSame ./e2e/transactions # wrong transactional requests, asked of a real Apache Kafka too

  e2e:acls:
    desc: What ACLs allow, and what Kafka's tools say, asked of a real Apache Kafka too (needs Java and Maven)
    deps: [build]
    cmds: ['go test -tags kafka -count=1 -timeout 30m -v ./e2e/access/kafka {{.CLI_ARGS}}']

  e2e:commands:
    desc: The command line as a client of three brokers of a real Apache Kafka (needs Java and Maven)
    cmds: ["go test -tags kafka -count=1 -timeout 20m -v -run 'TestCommandsOnKafka|TestScriptsPrintAsKafkas' ./e2e/cli {{.CLI_ARGS}}"]

  e2e:groups:
    desc: What Kafka's tools say of groups of every kind, and do to them, beside a real Apache Kafka (needs Java and Maven)
    cmds: ["go test -tags kafka -count=1 -timeout 30m -v -run 'TestToolsSayTheSame|TestMigrationPolicies' ./e2e/groups {{.CLI_ARGS}}"]

  e2e:topics:
    desc: What Kafka's tools for topics, settings and the cluster say, beside a real Apache Kafka (needs Java and Maven)
    cmds: ['go test -tags kafka -count=1 -timeout 15m -v ./e2e/topics {{.CLI_ARGS}}']

  e2e:observe:
    desc: A real Prometheus and a real collector beside a cluster - every query of the dashboards, an alert, a trace (-- screenshots of /statusz with SHOTS=dir)
    deps: [build, 'observe:tools']
    cmds: ['go test -tags observe -count=1 -timeout 15m -v -run TestObserve ./e2e']

  console:check:
    desc: Every page of the console in Chromium, small and wide, light and dark, with axe-core and an attack page's records (SHOTS=dir leaves pictures; E2E_BIN=troupe takes another binary)
    deps: ['console:binary', 'console:tools']
    cmds: ['node e2e/console/check.mjs']

  console:short:
    desc: What the gate has of console:check - every page once with axe-core, the attack's records, a user with few rights; pictures in .task/console/shots
    deps: ['console:binary', 'console:tools']
    cmds:
      - rm -rf .task/console/shots
      - SHOTS=.task/console/shots node e2e/console/check.mjs --short

  console:binary:
    desc: What console:check looks at, unless E2E_BIN names it
    status: ['[ -n "$E2E_BIN" ]']
    cmds: [{task: build}]

  console:tools:
    desc: What steers Chromium and judges the pages, as pinned in e2e/console/package.json
    run: once
    deps: ['console:browser']
    status: ['cmp -s e2e/console/package.json .task/console/installed']
    cmds:
      - mkdir -p .task/console && cp e2e/console/package.json .task/console/ && npm install --prefix .task/console --no-audit --no-fund --ignore-scripts
      - cp e2e/console/package.json .task/console/installed

  console:browser:
    desc: Chromium and Node.js, Debian's where there are none
    run: once
    vars:
      MISSING:
        sh: |
          for t in node:nodejs npm:npm; do command -v ${t%:*} >/dev/null || printf "%s " ${t#*:}; done
          [ -n "$CHROMIUM" ] || command -v chromium-headless-shell >/dev/null || command -v chromium >/dev/null || printf chromium-headless-shell
    status: ['[ -z "{{.MISSING}}" ]']
    ignore_error: true # the check fails then, and says what it misses
    cmds: ['i="apt-get -o DPkg::Lock::Timeout=300 install -y -q --no-install-recommends {{.MISSING}}"; $i || { apt-get update -q && $i; }']

  observe:
    desc: A local cluster with an OpenTelemetry Collector and a Prometheus beside it (arguments as for run-cluster)
    deps: [build, 'observe:tools']
    interactive: true
    cmds: ['deploy/observability/observe.sh {{.CLI_ARGS}}']

  observe:tools:
    desc: The collector and Prometheus, built as pinned in .ci/collector and .ci/prometheus (once, some minutes)
    cmds:
      - mkdir -p .task/bin && cd .ci/collector && go build -o ../../.task/bin/collector .
      - cd .ci/prometheus && go build -tags netgo,remove_all_sd -o ../../.task/bin/ github.com/prometheus/prometheus/cmd/prometheus github.com/prometheus/prometheus/cmd/promtool

  bench:
    desc: Throughput and latency of produce and fetch at RF 3, acks=all, fsync on, and where the time goes
    deps: [build]
    cmds: ['go run ./e2e/bench {{.CLI_ARGS}}']

  chaos:
    desc: Break a cluster of real processes under load and check its promises, as root (-- --for 2h, -- --power-losses 100, -- --help)
    deps: [build]
    cmds:
      - task: chaos:tools
      - 'E2E_BIN=bin/troupe go run ./e2e/cmd/chaos {{.CLI_ARGS}}'

  chaos:tools:
    desc: What makes the disks of hosts that tests break
    run: once
    status: ['command -v mkfs.ext4', 'command -v mkfs.xfs', 'command -v mount']
    ignore_error: true # the tests say what they miss
    cmds: ['p="e2fsprogs xfsprogs mount"; i="apt-get -o DPkg::Lock::Timeout=300 install -y -q $p"; $i || { apt-get update -q && $i; }']

  sim:tla:
    desc: Traces of simulated runs for etcd/raft's TLA+ specification, in .task/tla (TLC=tla2tools.jar:CommunityModules-deps.jar has TLC validate them)
    cmds:
      - mkdir -p .task/tla
      - go test -tags with_tla -count=1 -timeout 60m -v -run 'TLA|TLC' -artifacts -outputdir .task/tla ./e2e/sim

  sim:
    desc: Simulate clusters under faults (-- --hours 10; -- --seed 7 --story), as many processes as there are cores
    deps: [build]
    cmds: ['go run ./e2e/cmd/troupe-sim {{.CLI_ARGS}}']

  hostile:
    desc: Send a node every field of every request at its extremes, alone and in pairs (-- --for 1h, -- --only Fetch, -- --help)
    deps: [build]
    cmds: ['E2E_BIN=bin/troupe go run ./e2e/cmd/apifuzz {{.CLI_ARGS}}']

  failing:
    desc: Have each system call of a store fail, then of a node, and look for what was acknowledged (an hour; ONLY=fsync.*MANIFEST)
    env: {TROUPE_FAILING: all, TROUPE_FAILING_ONLY: '{{.ONLY}}'}
    cmds: ['go test -count=1 -timeout 3h -p 1 -v -run "TestACallThatFails|TestAnOpeningThatFails|TestANodeWhoseCallFails" ./storage/wal ./e2e/disks']

  soak:
    desc: Write for long while retention keeps the logs at a fixed size; disk and write amplification are reported (-- --for 1h, -- --help)
    deps: [build]
    cmds: ['E2E_BIN=bin/troupe go run ./e2e/cmd/soak {{.CLI_ARGS}}']

  bench:kafka:
    desc: The same programs against Apache Kafka and Troupe in turn, and the ratios (needs Java and Maven; see -- --help)
    deps: [build]
    cmds: ['go run ./e2e/bench kafka {{.CLI_ARGS}}']

  bench:core:
    desc: Every floor alone, against the last recorded run in docs/bench/core.txt (RECORD=1 makes this run the recorded one)
    cmds:
      - mkdir -p .task/bin && cd .ci/tools && go build -o ../../.task/bin/benchstat golang.org/x/perf/cmd/benchstat
      - go test -run '^$' -bench . -count {{.COUNT | default "6"}} -benchtime {{.FOR | default "300ms"}} {{.CORE}} | tee .task/core.txt
      - .task/bin/benchstat docs/bench/core.txt .task/core.txt
      - '{{if .RECORD}}cp .task/core.txt docs/bench/core.txt{{end}}'
    vars:
      CORE: ./protocol/batch ./raft ./actors ./actors/kafka/handler ./actors/kafka/server ./actors/replica ./actors/transport ./actors/instrument/latency ./storage/badger

  bench:alive:
    desc: Runs the code of all benchmarks once, to see that it works
    deps: [build]
    cmds:
      - |
        actors=$(grep -rl '^func Benchmark' --include='*_test.go' ./actors | sed 's,/[^/]*$,,' | sort -u) # the others would be linked for nothing
        go test -short -run '^$' -bench . -benchtime 1x ./protocol/batch ./raft $actors ./storage/badger
      - go run ./e2e/bench --for 1s --runs 1 --rates 1000 --only flood,consume,one,rate
      - go run ./e2e/bench hour --for 1s --rate 500

  bench:scale:
    desc: Many partitions - creation, idle cost, latency, the loss of a node, restart
    deps: [build]
    cmds: ['go run ./e2e/bench scale {{.CLI_ARGS}}']

  bench:distance:
    desc: Nodes that are 2, 10 and 50 ms apart (-- --apart 10ms --only one --runs 5)
    deps: [build]
    cmds: ['go run ./e2e/bench distance {{.CLI_ARGS}}']

  bench:doors:
    desc: What TLS and ACLs cost a flood, Kafka with TLS beside it, and what others notice of a crowd of clients or a greedy one (-- --only TLS,open --runs 5)
    deps: [build]
    cmds: ['go run ./e2e/bench doors {{.CLI_ARGS}}']

  bench:storm:
    desc: 10,000 members of 100 groups of every kind come, go and settle, and a node is killed - how long that takes, and what others notice (-- --groups 8 --members 1250)
    deps: [build]
    cmds: ['go run ./e2e/bench storm {{.CLI_ARGS}}']

  bench:footprint:
    desc: The binary as it is released - its size, how long it takes to start, and the memory of an idle node
    cmds:
      - CGO_ENABLED=0 go build -tags grpcnotrace -ldflags '-s -w' -o .task/bin/troupe-stripped ./cmd/troupe
      - go run ./e2e/bench footprint --binary .task/bin/troupe-stripped {{.CLI_ARGS}}

  bench:hour:
    desc: An hour of a producer, a group and a reader who catches up - p99.9 by the minute (-- --plot hour.svg)
    deps: [build]
    cmds: ['go run ./e2e/bench hour {{.CLI_ARGS}}']

  bench:restart:
    desc: A node killed with 10 GB in 1,000 partitions - until it serves again (-- --nodes 3 --gib 2; needs the room)
    deps: [build]
    cmds: ['go run ./e2e/bench restart {{.CLI_ARGS}}']

  bench:troupetest:
    desc: A cluster of three in a test, 50 times - until its first write is acknowledged (goal at p95, 300 ms), and Close (50 ms)
    cmds: ["go test -timeout 10m -run '^$' -bench 'BenchmarkFirstWrite$' -benchtime 50x ./e2e/troupetest"]

  fuzz:
    desc: Fuzz the readers of what clients and nodes send, a minute each (FOR=2s)
    vars:
      EACH: '{{.FOR | default "60s"}}'
    cmds:
      - go test -run '^$' -fuzz FuzzReadFrame -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol
      - go test -run '^$' -fuzz FuzzParseHeader -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol
      - go test -run '^$' -fuzz FuzzParseBody -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol
      - go test -run '^$' -fuzz FuzzVerify -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol/batch
      - go test -run '^$' -fuzz FuzzSteps -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol/sasl
      - go test -run '^$' -fuzz FuzzClaimed -fuzztime {{.EACH}} -fuzzminimizetime 1s ./protocol/sasl
      - go test -run '^$' -fuzz FuzzToken -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/security/authn
      - go test -run '^$' -fuzz FuzzSession -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/security/authn
      - go test -run '^$' -fuzz FuzzNames -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/security/authn
      - go test -run '^$' -fuzz FuzzHead -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/broker/httpapi
      - go test -run '^$' -fuzz 'FuzzParse$' -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/transport
      - go test -run '^$' -fuzz 'FuzzParseMessage$' -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/transport
      - go test -run '^$' -fuzz 'FuzzTheCodec$' -fuzztime {{.EACH}} -fuzzminimizetime 1s ./actors/transport

  vulncheck:
    desc: Known vulnerabilities in what the binary calls, by Go's database as pinned in .ci/vulndb (-- -db https://vuln.go.dev asks for today's)
    set: [pipefail]
    cmds:
      - mkdir -p .task/bin && cd .ci/tools && go build -o ../../.task/bin/govulncheck golang.org/x/vuln/cmd/govulncheck
      - cd .ci/vulndb && go build -o ../../.task/bin/ . golang.org/x/vulndb/cmd/indexdb
      - '[ .task/vulndb/index/db.json -nt .ci/vulndb/go.mod ] || .task/bin/indexdb -out .task/vulndb -vulns "$(cd .ci/vulndb && go list -m -f "{{`{{.Dir}}`}}" golang.org/x/vulndb)/data/osv"'
      - .task/bin/govulncheck -db "file://$PWD/.task/vulndb" -format json {{.CLI_ARGS}} ./cmd/troupe | .task/bin/vulndb

  site:
    desc: The documents as pages to read offline, from .task/site/index.html on; a link or an anchor that leads nowhere is an error
    deps: ['site:tools']
    cmds:
      - rm -rf .task/site
      - .task/sphinx/bin/python -m sphinx -qWE -j auto -c deploy/site -d .task/sphinx/read . .task/site
      - cp .task/site/README.html .task/site/index.html

  site:tools:
    desc: Sphinx, as pinned in deploy/site/requirements.txt (needs Python 3.11 or later)
    status: ['cmp -s deploy/site/requirements.txt .task/sphinx/requirements.txt']
    cmds:
      - 'python3 -c "import ensurepip" 2>/dev/null || { p=python3-venv; i="apt-get -o DPkg::Lock::Timeout=300 install -y -q $p"; $i || { apt-get update -q && $i; }; }'
      - python3 -m venv --clear .task/sphinx
      - '.task/sphinx/bin/pip install -q --no-compile --timeout 15 --retries 1 -r deploy/site/requirements.txt || { echo "task site: Sphinx was not installed: it needs Python 3.11 or later, and PyPI (or the index that pip is set to) within reach" >&2; exit 1; }'
      - cp deploy/site/requirements.txt .task/sphinx/

  release:
    desc: Archives, packages, lists of what is linked, and checksums for all platforms in dist, nothing published (some minutes; goreleaser as pinned in .ci/release)
    env: {GOTOOLCHAIN: go1.26.10} # what a release is built with mends vulnerabilities of Go itself
    cmds:
      - mkdir -p .task/bin && cd .ci/release && go build -o ../../.task/bin/ github.com/goreleaser/goreleaser/v2 github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod
      - PATH="$PWD/.task/bin:$PATH" goreleaser release --snapshot --clean

  release:chart:
    desc: Checks the Helm chart with the settings that it knows (helm as pinned in .ci/release)
    cmds:
      - mkdir -p .task/bin && cd .ci/release && go build -o ../../.task/bin/ helm.sh/helm/v3/cmd/helm
      - deploy/helm/check.sh .task/bin/helm

  lint:
    desc: gofmt, go vet, staticcheck (pinned in .ci/tools)
    cmds:
      - 'test -z "$(gofmt -l . | tee /dev/stderr)"'
      - go vet ./...
      - go vet -tags clients,kafka,newcomer,observe ./e2e/... # what other tasks run
      - mkdir -p .task/bin && cd .ci/tools && go build -o ../../.task/bin/staticcheck honnef.co/go/tools/cmd/staticcheck
      - .task/bin/staticcheck ./...
