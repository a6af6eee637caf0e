name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The kubernetes suite needs the sandbox, which cannot run on these cgroup v2 hosts.
      - id: list
        run: echo "suites=$(.ci/nightly --list | jq -Rnc '[inputs] - ["containers", "kubernetes"]')" >> "$GITHUB_OUTPUT"

  # The sandbox requires cgroup v1, so this suite uses the runner's Docker engine.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      E2E_DOCKER_HOST: unix:///var/run/docker.sock
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: ./.github/actions/setup-languages
      - run: ./task test:nightly -- containers
      - run: ./task image && docker run --rm troupe:"$(.ci/version)" --version

  suite:
    name: ${{ matrix.suite }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # Setup installs Debian packages. Fault injection needs root, loop devices and network namespaces.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: ["/dev:/dev"]
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the history contains the previous release
          persist-credentials: false
      - name: Make root the owner of the checkout, as Git requires
        run: chown -R root:root .
      - uses: ./.github/actions/setup-languages
      - run: ./task setup
      - if: matrix.suite == 'clients'
        uses: dtolnay/rust-toolchain@v1
        with:
          toolchain: "1.100"
      - if: matrix.suite == 'windows'
        run: ./task setup:wine
      - if: matrix.suite == 'old-kernel'
        run: ./task setup:qemu
      - run: ./task test:nightly -- ${{ matrix.suite }}
      - name: Upload failing fuzz inputs
        if: failure() && matrix.suite == 'fuzz'
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz/"
      - name: Upload the results and logs of Kafka's tests
        if: failure() && matrix.suite == 'kafka'
        uses: actions/upload-artifact@v7
        with:
          name: kafka-tests
          path: .task/kafkasuite/run/
          include-hidden-files: true
