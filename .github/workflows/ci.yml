name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  linux:
    uses: ./.github/workflows/gate.yml

  macos:
    name: macOS smoke test
    runs-on: macos-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: npx --yes deno@2.9.6 task demo
      - run: npx --yes deno@2.9.6 test -A --no-check --parallel tests/core
