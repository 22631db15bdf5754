name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"

jobs:
  build:
    name: ${{ matrix.architecture }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    container:
      # Ostler's image takes its C library and shell from the packages of this system.
      image: rust:bookworm
      # The test of Ostler's image creates a user namespace.
      options: --privileged
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: tools/dist/check-tag.sh "$GITHUB_REF_NAME"

      - run: apt-get update && apt-get install --yes --no-install-recommends python3-venv
      - run: rustup toolchain install
      - run: make dist ARCH="$ARCHITECTURE"
      - run: tools/dist/test.sh "dist/$ARCHITECTURE"

      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: dist/${{ matrix.architecture }}
          if-no-files-found: error

  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: dist
      - run: tools/dist/collect.sh dist

      - name: Attach the packages to a draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md
        run: >-
          gh release create "$GITHUB_REF_NAME" dist/release/* --draft --verify-tag
          --title "Ostler ${GITHUB_REF_NAME#v}" --notes "Read the [changelog]($CHANGELOG) before you upgrade."
