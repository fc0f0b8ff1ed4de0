# Every change runs .ci/run on a clean checkout. The scheduled jobs run the long tests and the benchmarks.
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
  # At night, `make test-system` includes its longest tests.
  ALL: ${{ github.event_name == 'schedule' && '1' || '' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal --component rustfmt,clippy && rustup default 1.95
      - run: sudo --preserve-env=PATH,HOME,CARGO_HOME,RUSTUP_HOME,CONDA_EXE,NEXTEST_FLAKY_RESULT,ALL bash .ci/run

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo install cargo-deny --version 0.20.2 --locked
      # The advisory database changes independently of this repository, so a finding fails only the nightly run.
      - run: cargo deny check advisories
        continue-on-error: ${{ github.event_name != 'schedule' }}

  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: cargo install cargo-fuzz --version 0.13.2 --locked
      - run: make fuzz SECONDS=1800

  simulator:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: make sim SEEDS=50000 FROM="$(date +%s)000"

  simulator-direct:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: make sim SIM_DIRECT=1 SEEDS=10000 FROM="$(date +%s)000"

  simulator-trees:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        options: [SEEDS=10000, SEEDS=3000 SIM_DELIVERY=1, SEEDS=3000 SIM_FILES=1, SEEDS=1000 SIM_DIRECT=1 SIM_DELIVERY=1 SIM_FILES=1]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: make sim SIM_TREE=1 ${{ matrix.options }} FROM="$(date +%s)000"

  simulator-swarm:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: make sim SIM_SWARM=1 SEEDS=4000 FROM="$(date +%s)000"

  long:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        target: [soak, bench, bench-fleet, test-upgrade, test-upgrade RELEASE=e68484c4, test-upgrade RELEASE=18bf57b]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo make deps
      - run: make ${{ matrix.target }}

  keycloak:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: make keycloak

  dockerfile:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: docker build -f images/Dockerfile .

  # Runs the tests of `make cluster-test` on kind, a cluster that the test harness did not set up.
  kind:
    if: github.event_name != 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo make deps
      - run: kind create cluster --config tests/cluster/kind.yaml
      - run: |
          kubectl apply -f https://github.com/cert-manager/cert-manager/releases/download/v1.21.3/cert-manager.yaml
          kubectl wait deployment --all -n cert-manager --for=condition=Available --timeout=180s
      - run: make cluster-kind CHROMIUM=/usr/bin/google-chrome

  # Runs the tests that kind cannot support on a cluster that the harness starts, and tests an upgrade from yesterday's build.
  cluster:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo make deps
      - run: |
          git worktree add "$RUNNER_TEMP/before" "$(git rev-list --first-parent -1 --before='1 day ago' HEAD)"
          make -C "$RUNNER_TEMP/before" images
          sudo --preserve-env=PATH,HOME,CARGO_HOME,RUSTUP_HOME,CONDA_EXE make cluster-test BEFORE="$RUNNER_TEMP/before" CHROMIUM=/usr/bin/google-chrome
