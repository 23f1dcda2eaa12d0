# Runs the tests of .ci/run, divided into jobs that each need a fraction of their limit.
name: Gate

on:
  workflow_call:

permissions:
  contents: read

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - test
          - test:ci --slice 1/3
          - test:ci --slice 2/3
          - test:ci --slice 3/3
    uses: ./.github/workflows/run.yml
    with:
      arguments: ${{ matrix.arguments }}
