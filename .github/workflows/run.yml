# Runs .ci/run for the other workflows.
name: Run

on:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of .ci/run, which name a task other than the default.
        type: string
        default: ""
      seed:
        description: The value of TEST_SEED, on which the slices of a soak must agree.
        type: string
        default: ""
      timeout-minutes:
        type: number
        default: 30

permissions:
  contents: read

jobs:
  run:
    name: .ci/run ${{ inputs.arguments }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    # .ci/run installs Debian packages, and the tests create network namespaces and
    # mount file systems.
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The compatibility tests run the sources of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      # The container runs as root, and the runner's user owns the checkout.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: .ci/run
        shell: bash
        run: |
          read -ra words <<<"$ARGUMENTS"
          .ci/run "${words[@]}"
        env:
          ARGUMENTS: ${{ inputs.arguments }}
          TEST_SEED: ${{ inputs.seed }}
