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
    uses: ./.github/workflows/tests.yaml
    with:
      tier: ${{ matrix.tier }}
