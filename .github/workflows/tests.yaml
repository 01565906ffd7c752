# Runs one tier of tests for the other workflows. CONTRIBUTING.md describes the tiers.
name: tests

on:
  workflow_call:
    inputs:
      tier:
        description: gate, all or nightly
        type: string
        required: true
      node:
        description: Major version of Node.js. Members use RocksDB on 20, which has a prebuilt binding, and otherwise classic-level.
        type: number
        default: 26

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.tier == 'gate' && 45 || 180 }}
    # .ci/install needs root on Debian 12. The drills of `nightly` also create namespaces.
    container:
      image: node:${{ inputs.node }}-bookworm
      options: --init --shm-size=1g ${{ inputs.tier == 'nightly' && '--privileged' || '' }}
    env:
      QUORATE_CI: "1"
      TIER: ${{ inputs.tier }}
    steps:
      # The compatibility tests build the previous release from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Git refuses a repository that another user owns.
      - run: chown -R root .
      # Node.js 20 and 22 come with npm 10, and package-lock.json is written by npm 11.
      - run: npm install --global npm@11.19.1
      - if: inputs.tier == 'gate'
        run: bash .ci/run
      - if: inputs.tier != 'gate'
        run: bash .ci/install "$TIER" && npm ci
      - if: inputs.tier == 'all'
        run: npm run test:all
      # The part `kubernetes` needs cgroup v1, and the runners have cgroup v2.
      # The parts `rocksdb` and `benches` need RocksDB.
      - if: inputs.tier == 'nightly'
        run: npm run test:nightly -- --skip kubernetes ${{ inputs.node != 20 && '--skip rocksdb --skip benches' || '' }}
      - if: failure() && inputs.tier == 'nightly'
        uses: actions/upload-artifact@v4
        with:
          name: nightly-node-${{ inputs.node }}
          path: .nightly
          include-hidden-files: true
