name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  # The campaign's files name this commit.
  STANDIN_COMMIT: ${{ github.sha }}

jobs:
  full:
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo install --locked cargo-deny
      - run: cargo deny --locked check advisories

  armv7:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install && rustup target add armv7-unknown-linux-gnueabihf
      - run: sudo apt-get update && sudo apt-get install -y gcc-arm-linux-gnueabihf
      - run: cargo check --locked --target armv7-unknown-linux-gnueabihf -p standin-node -p standin-sim

  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        nodes: [2, 3, 5]
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: apt-get update && apt-get install -y iproute2 nftables procps
      - run: cargo xtask chaos --seed "$(date -u +%Y%m%d)" --nodes ${{ matrix.nodes }} --seconds 1200
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: chaos-${{ matrix.nodes }}
          path: target/chaos
          retention-days: 14

  # `sim merge` accepts only shards of one executable and one range of seeds.
  simulator:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    outputs:
      date: ${{ steps.date.outputs.date }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: date
        run: date -u +date=%Y%m%d >>"$GITHUB_OUTPUT"
      - run: rustup toolchain install
      - run: cargo build --locked --profile sim-lto -p standin-sim --bin standin-sim
      - uses: actions/upload-artifact@v6
        with:
          name: standin-sim
          path: target/sim-lto/standin-sim
          retention-days: 14

  shard:
    needs: simulator
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        kind: [sparse, dense, bursts, triples]
        shard: [1, 2, 3, 4]
    env:
      # Each night has its own million seeds, half of them dense, and its own million bursts and triples.
      FROM: ${{ needs.simulator.outputs.date }}${{ matrix.kind == 'dense' && '500000' || '000000' }}
      RUNS: ${{ (matrix.kind == 'bursts' || matrix.kind == 'triples') && '400_000' || '60_000' }}
      KIND: ${{ matrix.kind }}
      SHARD: ${{ matrix.shard }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: standin-sim
      - name: Run the shard
        run: |
          chmod +x standin-sim
          # Statuses 1 to 3 are failed seeds, which `sim merge` reports.
          ./standin-sim sim --from "$FROM" --seeds "$RUNS" "--$KIND" --shard "$SHARD/4" --json "part$SHARD.json" ||
            (($? <= 3))
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: shard-${{ matrix.kind }}-${{ matrix.shard }}
          path: part*.json
          overwrite: true
          retention-days: 14

  campaign:
    needs: [simulator, shard]
    if: ${{ !cancelled() && needs.simulator.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        kind: [sparse, dense, bursts, triples]
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: standin-sim
      - uses: actions/download-artifact@v7
        with:
          pattern: shard-${{ matrix.kind }}-*
          merge-multiple: true
      - name: Merge the shards
        run: |
          chmod +x standin-sim
          ./standin-sim sim merge part*.json --json campaign.json 2>&1 | tee report.txt
      # From the shards, so that the list exists even if one of them is missing.
      - name: List the failing seeds
        if: failure()
        run: |
          jq -r '.protocols[].failures[] | "\(.again)  # \(.signature)"' part*.json | tee failing-seeds.txt
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: campaign-${{ matrix.kind }}
          path: |
            report.txt
            campaign.json
            failing-seeds.txt
          overwrite: true
