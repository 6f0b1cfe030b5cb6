name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: rust:1.95-bookworm
    env:
      TOCSIN_MAINTAINER: ${{ vars.TOCSIN_MAINTAINER }}
      TOCSIN_HOMEPAGE: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v5
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: .ci/release packages "$GITHUB_REF_NAME" --cross
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages

  image:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: target/packages
      - run: docker buildx create --use
      - run: .ci/release image "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/packages
