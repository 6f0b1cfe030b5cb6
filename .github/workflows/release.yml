name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  TOCSIN_MAINTAINER: ${{ vars.TOCSIN_MAINTAINER }}
  TOCSIN_HOMEPAGE: ${{ github.server_url }}/${{ github.repository }}

jobs:
  # The build runs the code of dependencies, so it gets no permission to publish.
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: rust:1.100.1-bookworm
    steps:
      - if: vars.TOCSIN_MAINTAINER == ''
        run: |
          echo "::error::Set the repository variable TOCSIN_MAINTAINER to 'Name <address>'"
          exit 1
      - uses: actions/checkout@v5
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: .ci/release packages "$GITHUB_REF_NAME" --cross
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: target/packages

  ci:
    uses: ./.github/workflows/ci.yml

  level-2:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
      - run: .ci/nightly level-2

  hosts:
    needs: packages
    uses: ./.github/workflows/hosts.yml

  publish:
    needs: [packages, ci, level-2, hosts]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: target/packages
      # A private repository can store attestations only on GitHub Enterprise Cloud.
      - if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: target/packages/SHA256SUMS
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: docker buildx create --use
      - run: .ci/release image "$GITHUB_REF_NAME" "ghcr.io/$GITHUB_REPOSITORY"
      # Last, because every earlier step can be repeated.
      - run: .ci/release publish "$GITHUB_REF_NAME"
