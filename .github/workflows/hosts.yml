# Tests the artifact `packages` of the calling workflow on simulated hosts.
name: Hosts

on:
  workflow_call:

permissions:
  contents: read

jobs:
  previous:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/cache@v5
        with:
          path: target/previous
          key: previous-${{ hashFiles('.ci/build-previous') }}
      - run: .ci/build-previous
      - uses: actions/upload-artifact@v6
        with:
          name: previous
          path: target/previous

  level:
    needs: previous
    strategy:
      fail-fast: false
      matrix:
        level: [roots, container, hosts, secure, clones, two-balancers, migration, services, rpm, upgrade,
          ansible, ansible-migration]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.100-bookworm
      # The hosts are overlays in /tmp, which therefore cannot be an overlay itself.
      options: --init --privileged --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: target/packages
      - uses: actions/download-artifact@v7
        with:
          name: previous
          path: target/previous
      - run: .ci/check-release --packages target/packages ${{ matrix.level }}
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ matrix.level }}
          path: target/release-checks
