# Runs the simulators with fresh seeds. A failure may be older than the last commit,
# so no pull request depends on this workflow.
name: Fresh seeds

on:
  schedule:
    - cron: "17 14 * * *"
  workflow_dispatch:
    inputs:
      count:
        description: The number of seeds of each simulator.
        default: "1000"

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npx --yes "deno@$(cat .dvmrc)" task sim:fresh --seeds "$COUNT"
        env:
          COUNT: ${{ inputs.count || '1000' }}
