name: gate

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    uses: ./.github/workflows/tests.yaml
    with:
      tier: gate
      node: ${{ matrix.node }}
