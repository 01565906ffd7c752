# Runs one tier of tests for the other workflows. CONTRIBUTING.md describes the tiers.
name: tests

on:
  workflow_call:
    inputs:
      tier:
        description: gate, all or nightly
        type: string
        required: true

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
      image: node:26-bookworm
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
      - if: inputs.tier == 'gate'
        run: bash .ci/run
      - if: inputs.tier != 'gate'
        run: bash .ci/install "$TIER" && npm ci
      - if: inputs.tier == 'all'
        run: npm run test:all
      # The part `kubernetes` needs cgroup v1, and the runners have cgroup v2.
      - if: inputs.tier == 'nightly'
        run: npm run test:nightly -- --skip kubernetes
      - if: failure() && inputs.tier == 'nightly'
        uses: actions/upload-artifact@v4
        with:
          name: nightly
          path: .nightly
          include-hidden-files: true
