name: nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        tier: [all, nightly]
        engine: [classic-level, rocksdb]
    uses: ./.github/workflows/tests.yaml
    with:
      tier: ${{ matrix.tier }}
      engine: ${{ matrix.engine }}
