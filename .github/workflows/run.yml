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
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The compatibility tests run the sources of the last release.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: GCC and Maven
        shell: bash
        run: |
          micromamba create -y -q -p /opt/gcc -c conda-forge gcc=16
          maven=apache-maven-3.10.3
          curl -fsSL "https://archive.apache.org/dist/maven/maven-3/3.10.3/binaries/$maven-bin.tar.gz" |
            tar -xzC /opt
          printf '%s\n' /opt/gcc/bin "/opt/$maven/bin" >> "$GITHUB_PATH"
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
