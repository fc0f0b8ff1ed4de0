# Every change runs .ci/run on a clean checkout. At night, one job runs each stage of tests/scripts/nightly at full size.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"

permissions:
  contents: read

env:
  CONDA_EXE: /usr/share/miniconda/bin/conda
  # At night, a test or scenario that passes only on a retry fails the job.
  NEXTEST_FLAKY_RESULT: ${{ github.event_name == 'schedule' && 'fail' || 'pass' }}
  # Ubuntu has Chromium only as a snap.
  CHROMIUM: /usr/bin/google-chrome

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal --component rustfmt,clippy && rustup default 1.100
      - uses: actions/setup-node@v4
        with: {node-version: 26}
      - run: sudo --preserve-env=PATH,HOME,CARGO_HOME,RUSTUP_HOME,CONDA_EXE,CHROMIUM,NEXTEST_FLAKY_RESULT bash .ci/run

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo install cargo-deny --version 0.20.2 --locked
      # The advisory database changes independently of this repository, so a finding fails only the nightly run.
      - run: make test-nightly ONLY=advisories
        continue-on-error: ${{ github.event_name != 'schedule' }}
      - if: always()
        run: cat target/nightly/*.log

  # Runs the tests of `make cluster-test` on kind, a cluster that the test harness did not set up.
  kind:
    if: github.event_name != 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: actions/setup-node@v4
        with: {node-version: 26}
      # The tests run without root, so they cannot install packages themselves.
      - run: sudo make deps && sudo tests/install-servers libnss3-tools
      - run: go install sigs.k8s.io/kind@v0.30.0 && echo "$(go env GOPATH)/bin" >> "$GITHUB_PATH"
      - run: kind create cluster --config tests/cluster/kind.yaml --wait 3m
      - run: |
          kubectl apply -f https://github.com/cert-manager/cert-manager/releases/download/v1.19.1/cert-manager.yaml
          kubectl wait deployment --all -n cert-manager --for=condition=Available --timeout=180s
      - run: make test-nightly ONLY=kind
      - if: always()
        run: cat target/nightly/*.log

  # Lists the stages that have no job of their own above.
  stages:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(tests/scripts/nightly --list | jq -cRn '[inputs] - ["advisories", "kind"]')" >> "$GITHUB_OUTPUT"

  nightly:
    needs: stages
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.names) }}
    runs-on: ubuntu-24.04
    # The fuzzers alone take two hours after their build, and the simulator runs tens of thousands of seeds.
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: actions/setup-node@v4
        with: {node-version: 26}
      - run: >-
          sudo --preserve-env=PATH,HOME,CARGO_HOME,RUSTUP_HOME,CONDA_EXE,CHROMIUM
          make test-nightly ONLY=${{ matrix.stage }} FULL_SIZE=1
      - if: always()
        run: cat target/nightly/*.log
