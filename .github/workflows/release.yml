# Builds the packages and their checksums. It publishes nothing: see docs/development/releasing.md.
name: Release build

on:
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Let root use the runner's checkout, so that the programs name their commit
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install the toolchain and the packaging tools
        run: |
          rustup toolchain install
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends rpm python3-venv
      - run: cargo xtask package
      - name: Collect the three packages and the symbols
        run: |
          mkdir dist
          cp target/package/standin*.{deb,rpm,tar.gz} dist
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ runner.arch }}
          path: dist
          retention-days: 1

  checksums:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: packages-*
          merge-multiple: true
      - run: sha256sum standin* | tee SHA256SUMS
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: |
            standin*
            SHA256SUMS
