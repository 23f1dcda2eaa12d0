name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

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
          node-version: 26
      - run: npx --yes "deno@$(cat .dvmrc)" task demo
      - run: npx --yes "deno@$(cat .dvmrc)" test -A --no-check --parallel tests/core

  # The other jobs run the image without a container runtime.
  container:
    name: The image under Compose and Testcontainers
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: sudo apt-get update && sudo apt-get install -y kcat
      # The module for Node needs a version as the tag.
      - run: docker build -f deploy/docker/Dockerfile -t proglog -t proglog:8.0.0 .
      - name: Compose
        run: |
          for file in deploy/compose/*.yaml; do
            docker compose -f "$file" up -d --wait || {
              docker compose -f "$file" logs
              exit 1
            }
            echo one | kcat -P -b 127.0.0.1:9092 -t events
            test "$(kcat -Ceq -b 127.0.0.1:9092 -t events)" = one
            docker compose -f "$file" down --volumes
          done
      - name: Testcontainers for Python
        working-directory: ${{ runner.temp }}
        run: |
          python3 -m venv venv
          venv/bin/pip install testcontainers==4.16.0
          venv/bin/python - <<'END'
          from subprocess import check_output
          from testcontainers.community.kafka import KafkaContainer

          with KafkaContainer("proglog") as kafka:
              kcat = ["kcat", "-b", kafka.get_bootstrap_server(), "-t", "events"]
              check_output([*kcat, "-P"], input=b"one\n")
              assert check_output([*kcat, "-Ceq"]) == b"one\n"
          END
      - name: Testcontainers for Node
        working-directory: ${{ runner.temp }}
        run: |
          npm install --prefix . @testcontainers/kafka@12.2.0
          node --input-type=module <<'END'
          import assert from "node:assert/strict";
          import { execFileSync } from "node:child_process";
          import { KafkaContainer } from "@testcontainers/kafka";

          const kafka = await new KafkaContainer("proglog:8.0.0").start();
          const address = `${kafka.getHost()}:${kafka.getMappedPort(9093)}`;
          const args = ["-b", address, "-t", "events"];
          execFileSync("kcat", [...args, "-P"], { input: "one\n" });
          assert.equal(`${execFileSync("kcat", [...args, "-Ceq"])}`, "one\n");
          await kafka.stop();
          END
