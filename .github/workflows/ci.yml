# Runs the make targets of .ci/run as parallel jobs, and builds the packages for a tag. The targets install the tools that a
# runner lacks.
name: CI

on:
  push:
    branches: [main]
    tags: ["**"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

# A new push to a pull request cancels the run for the earlier one.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Backtraces push the message of a failed test out of the end of the log.
  RUST_BACKTRACE: "0"

jobs:
  make:
    name: ${{ matrix.name }}
    runs-on: ubuntu-26.04
    # A job that reaches its limit is cancelled, and keeps no logs. So the step that runs the targets has a lower one.
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        # Targets that use the same build share a job.
        include:
          - { name: lints, targets: check doc deny, args: bans licenses sources, minutes: 40 }
          - { name: tests, targets: demo test, minutes: 60 }
          - { name: faults, targets: test-faults, minutes: 120 }
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      # The key of the next step depends on the installed toolchain.
      - name: Install Rust and the build tools
        run: tools/setup.sh build

      # Only the main branch writes this cache, so pull requests do not evict it.
      - name: Cache the compiled dependencies
        uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
          save-if: ${{ github.ref == 'refs/heads/main' }}

      - name: Cache the linters and Kafka's jars
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/replisome/actionlint-*
            ~/.cache/replisome/tools
            ~/.m2/repository
          key: tools-${{ matrix.name }}-${{ hashFiles('tools/actionlint.sh', 'tools/deny.sh', 'tests/jars/**') }}
          restore-keys: tools-${{ matrix.name }}-

      - name: Install Go
        if: matrix.name == 'lints'
        uses: actions/setup-go@v6
        with:
          go-version-file: tests/go/go.mod
          cache-dependency-path: tests/go/go.sum

      - name: Install Python
        uses: actions/setup-python@v6
        with:
          python-version-file: .python-version

      - name: Install Java
        if: matrix.name != 'lints'
        uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"

      # Chaos builds its networks in a user namespace, which Ubuntu restricts.
      - name: Allow user namespaces
        if: matrix.name == 'faults'
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0

      - name: make ${{ matrix.targets }}
        timeout-minutes: ${{ matrix.minutes }}
        run: make ${{ matrix.targets }} ARGS="${{ matrix.args }}"

      - name: Keep the logs of failed tests
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.name }}-${{ github.run_attempt }}
          path: tests/logs
          if-no-files-found: ignore
          retention-days: 14

  # It uses no cache, so the packages depend only on the tagged commit and the pinned tools.
  packages:
    if: github.ref_type == 'tag'
    needs: make
    runs-on: ubuntu-26.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - run: make dist ARCH="x86_64 aarch64"

      # HOME lets root find the runner's Rust.
      - run: sudo env HOME="$HOME" make test-dist

      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: target/dist
          if-no-files-found: error
