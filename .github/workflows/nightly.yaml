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
        include:
          - { tier: all, node: 24 }
          - { tier: all, node: 26 }
          - { tier: nightly, node: 26 }
          # The only job with RocksDB, the engine of the image.
          - { tier: nightly, node: 20 }
    uses: ./.github/workflows/tests.yaml
    with:
      tier: ${{ matrix.tier }}
      node: ${{ matrix.node }}
