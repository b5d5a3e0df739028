name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      full:
        description: Also run the slow suites
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.head_ref || github.run_id }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 300 || 90 }}
    # The tests need root and Debian 12's versions of ctdbd, Redis and keepalived. In this image rustup belongs to root,
    # whereas `sudo` on the runner would not find it. Namespaces, BPF and control groups need --privileged, and --init
    # reaps the daemons that tests kill.
    container:
      image: rust:1-bookworm
      options: --privileged --init --shm-size 1g
    steps:
      - uses: actions/checkout@v6
        with:
          # The upgrade tests build 0.8.0 from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Ubuntu restricts them, and tests run the demo without root. A privileged container may change the host's setting.
      - name: Allow unprivileged user namespaces
        run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          if [ -e "$setting" ]; then echo 0 >"$setting"; fi
      # .ci/run takes cargo-deny and Kubernetes from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Install cargo-nextest, without which no late test is retried
        run: |
          micromamba create -y -q -p /opt/nextest --override-channels -c conda-forge cargo-nextest
          ln -s /opt/nextest/bin/cargo-nextest /usr/local/bin/
      - run: ./.ci/run ${{ inputs.full && '--full' || '' }}
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: ci-logs
          path: |
            target/ci-*.log
            target/chaos
            target/recordings
          if-no-files-found: ignore
          retention-days: 14
