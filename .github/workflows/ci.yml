name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # Tests compare Tocsin with the Alertmanager and HAProxy of Debian 12. Rust is pinned because
    # warnings are errors.
    container:
      image: rust:1.100-bookworm
      # Tests attach strace, change the root directory and connect to ::1.
      options: >-
        --init --cap-add=SYS_PTRACE --cap-add=SYS_CHROOT
        --sysctl net.ipv6.conf.all.disable_ipv6=0
    env:
      CARGO_INCREMENTAL: 0
      TOCSIN_REQUIRE_ALL_TESTS: 1
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version-file: tests/browser/package.json
      - run: rustup component add clippy rustfmt
      - id: rust
        run: echo "version=$(rustc --version | cut -d' ' -f2)" >>"$GITHUB_OUTPUT"
      # No restore-keys: cargo never removes old artifacts, so an inherited cache would only grow.
      - uses: actions/cache@v5
        with:
          path: |
            /usr/local/cargo/registry
            target
          key: ci-${{ steps.rust.outputs.version }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml') }}
      - run: .ci/run
