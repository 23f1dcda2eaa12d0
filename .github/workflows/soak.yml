name: Soak

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seed:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      value: ${{ steps.draw.outputs.value }}
    steps:
      - id: draw
        run: echo "value=$((SRANDOM % 2 ** 31))" >>"$GITHUB_OUTPUT"

  soak:
    needs: seed
    strategy:
      fail-fast: false
      matrix:
        slice: [1, 2, 3, 4]
    uses: ./.github/workflows/run.yml
    with:
      arguments: soak --slice ${{ matrix.slice }}/4
      seed: ${{ needs.seed.outputs.value }}
      timeout-minutes: 150

  long-run:
    uses: ./.github/workflows/run.yml
    with:
      arguments: long-run
      timeout-minutes: 150

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npx --yes "deno@$(cat .dvmrc)" audit --frozen
      - run: npx --yes "deno@$(cat .dvmrc)" audit --frozen --config scripts/tools/tools.json
