# Runs .ci/run for the other workflows.
name: Run

on:
  workflow_call:
    inputs:
      task:
        description: The task that .ci/run runs after it has installed the programs.
        type: string
        required: true
      timeout-minutes:
        type: number
        default: 45

permissions:
  contents: read

jobs:
  run:
    name: deno task ${{ inputs.task }}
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
      - run: .ci/run "$TASK"
        env:
          TASK: ${{ inputs.task }}
