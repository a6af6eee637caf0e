name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    name: ${{ matrix.task }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # Setup installs Debian packages. Fault injection needs root, loop devices and network namespaces.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes: ["/dev:/dev"]
    strategy:
      fail-fast: false
      matrix:
        include:
          - {task: sim, args: "-- --hours 20 --seed ${{ github.run_id }}"} # New seeds on every run.
          - {task: chaos, args: -- --duration 1h, setup: true}
          - {task: fuzz}
          - {task: "sim:mutants"}
          - {task: sim, args: "-- --scenario tiered+shares --hours 50 --seed ${{ github.run_id }}"}
          - {task: "e2e:tiering", args: -- -total-mb 5000 -disk-mb 1500, setup: true} # Runners have small disks.
          - {task: "e2e:observe"}
          - {task: "e2e:guides"}
          - {task: "e2e:race"}
          - {task: "e2e:failover"}
          - {task: "e2e:diagnosis"}
          - {task: "e2e:overload"}
          - {task: "e2e:clients", setup: true}
          - {task: "test:kafka", args: -- -workers 4, setup: true}
          - {task: bench}
          - {task: release}
          - {task: "e2e:helm", micromamba: true}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Make root the owner of the checkout, as Git requires
        run: chown -R root:root .
      - if: matrix.setup || matrix.micromamba
        uses: mamba-org/setup-micromamba@v2
      - if: matrix.setup
        run: ./task setup
      - run: ./task ${{ matrix.task }} ${{ matrix.args }}
      - name: Upload failing fuzz inputs
        if: failure() && matrix.task == 'fuzz'
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz/"
      - name: Upload the results and logs of Kafka's tests
        if: failure() && matrix.task == 'test:kafka'
        uses: actions/upload-artifact@v7
        with:
          name: kafka-tests
          path: .task/kafkasuite/run/
          include-hidden-files: true
