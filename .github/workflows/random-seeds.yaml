name: Random seeds

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: Seed of an earlier run; empty for a fresh one
        required: false

permissions:
  contents: read

jobs:
  seeds:
    strategy:
      fail-fast: false
      matrix:
        part: [properties, worlds, histories, changes, cuts, alarms]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      - run: .ci/random-seeds "$PART"
        env:
          PART: ${{ matrix.part }}
          SEED: ${{ inputs.seed }}
