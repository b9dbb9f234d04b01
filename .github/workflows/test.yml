# Runs both tiers of tests, and checks the dependencies. It passes actionlint, but has never run.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

env:
  # Nothing is built twice here, and a runner's disk is small.
  CARGO_INCREMENTAL: "0"

jobs:
  # An ordinary user on a bare system, so that a test which needs another tool fails.
  quick:
    runs-on: ubuntu-24.04
    container:
      image: docker.io/library/rust:1-slim-bookworm
      options: --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Python, and add a user
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends python3-pip
          useradd --create-home tester
          chown -R tester: .
      - run: runuser -u tester -- cargo xtask test

  # Without advisories: a new one would fail a commit that has nothing to do with it.
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check bans licenses sources

  systems:
    runs-on: ubuntu-24.04
    container:
      image: docker.io/library/rust:1-bookworm
      # The tests create namespaces and control groups. Boxes need a /tmp that is not an overlay.
      options: --init --privileged --cgroupns=host --volume /tmp
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 240
    steps:
      # The tests need about 16 GiB, and GitHub promises 14 GB.
      - name: Free disk space
        if: runner.environment == 'github-hosted'
        run: |
          find /unused -mindepth 2 -delete
          df -h .
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Python, and allow user namespaces
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends python3-pip
          echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: cargo xtask test --systems
