name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        check: [level-2, seeds, fresh-seeds, twin, faults, deny, msrv]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      # tests/faults creates network namespaces and mounts file systems.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
      - run: .ci/nightly ${{ matrix.check }}
      - if: failure() && matrix.check == 'faults'
        uses: actions/upload-artifact@v6
        with:
          name: fault-logs
          path: target/faults

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/check-release static
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: target/release-checks/packages

  hosts:
    needs: packages
    uses: ./.github/workflows/hosts.yml
