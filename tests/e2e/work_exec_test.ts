/**
 * Tests how `work --exec` and `consume --exec` handle the exit codes, signals
 * and pipes of their commands.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { Relay } from "../support/relay.ts";
import { program, until } from "./support/process.ts";

/** A CLI process, and what it has written to stderr. */
class Cli {
  stderr = "";

  constructor(args, { cwd, wrapper = [] }) {
    const [first, ...rest] = [...wrapper, ...program(), ...args];
    this.child = new Deno.Command(first, {
      ...{ args: rest, cwd, env: { CONFIG_DIR: cwd } },
      ...{ stdin: "null", stdout: "piped", stderr: "piped" },
    }).spawn();
    this.reader = this.child.stderr.getReader();
    this.ended = this.#read().then(() => this.child.status);
  }

  async #read() {
    for (let next; !(next = await this.reader.read()).done;) {
      this.stderr += Buffer.from(next.value);
    }
  }

  untilPrinted(pattern) {
    return until(`stderr matches ${pattern}`, () => pattern.test(this.stderr));
  }

  /** Repeats SIGTERM, because one that closely follows another is ignored. */
  signalUntil(pattern) {
    return until(`stderr matches ${pattern}`, () => {
      if (pattern.test(this.stderr)) return true;
      this.child.kill("SIGTERM");
      return new Promise((resolve) => setTimeout(resolve, 100, false));
    });
  }

  async stop() {
    this.child.kill("SIGTERM");
    assert.equal((await this.ended).code, 0, this.stderr);
  }

  async [Symbol.asyncDispose]() {
    try {
      this.child.kill("SIGKILL");
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    await this.child.stdout.cancel();
    await this.ended;
  }
}

/** Runs `test` against an agent whose log "jobs" contains `jobs`. */
async function withJobs(jobs, test) {
  const cwd = await Deno.makeTempDir({ prefix: "proglog_exec_" });
  const read = (name) =>
    existsSync(`${cwd}/${name}`) ? Deno.readTextFileSync(`${cwd}/${name}`) : "";
  try {
    await withAgent(
      agentOptions(cwd, { kind: "insecure" }),
      async (running) => {
        const client = running.client();
        await client.logs.create("jobs");
        await client.produce(jobs, { log: "jobs" });
        const cli = (args, { addr = running.address, wrapper } = {}) =>
          new Cli([...args, "--insecure", "--addr", addr], { cwd, wrapper });
        await test({
          ...{ client, cli, cwd, read, port: running.agent.rpcPort },
          work: (command, args = [], options) =>
            cli(["work", "jobs", "--exec", command, ...args], options),
          untilFile: (name, text) =>
            until(
              `${name} is ${JSON.stringify(text)}`,
              () => read(name) === text,
            ),
          async queue() {
            const [{ open, failed, dead }] = await Array.fromAsync(
              client.queues.list(),
            );
            return { open, failed, dead };
          },
        });
      },
    );
  } finally {
    await Deno.remove(cwd, { recursive: true });
  }
}

Deno.test("work stops without counting an attempt if the command cannot start", () =>
  withJobs(["a", "b", "c"], async ({ work, queue }) => {
    await using worker = work("./misspelt.sh", [
      "--workers",
      "2",
      "--max-attempts",
      "1",
    ]);
    assert.equal((await worker.ended).code, 1);
    assert.match(
      worker.stderr,
      /Cannot start the command: .* 127 \(not found\)/,
    );
    assert.deepEqual(await queue(), { open: 3, failed: 0, dead: 0 });
  }));

Deno.test("work --store-result stores the output, and fails a job whose output is too large", () =>
  withJobs(["true"], async ({ work, client }) => {
    const newJobs = [
      { id: "a b", value: 'echo "$PROGLOG_RECORD_JOB_ID"' },
      { id: "silent", value: "true" },
      { id: "large", value: "cat /dev/zero" },
    ];
    await client.transact({ appends: [{ topic: "jobs", newJobs }] });
    await using worker = work("sh", ["--store-result", "--max-attempts", "1"]);
    await worker.untilPrinted(/exceeds the 262144 bytes of a result/);
    const get = (id) =>
      client.queues.job({ log: "jobs", queue: "workers", id, waitMs: 5_000 });
    assert.equal(`${Buffer.from((await get("a b")).result)}`, "a b\n");
    assert.equal((await get("silent")).result.length, 0);
    assert.equal((await get("large")).state, "dead");
    await worker.stop();
  }));

Deno.test("work --store-result says that it creates a missing topic", () =>
  withJobs(["true"], async ({ work, client }) => {
    await client.logs.delete("jobs");
    await using worker = work("sh", ["--store-result"]);
    await worker.untilPrinted(
      /topic jobs does not exist, so this worker creates it/,
    );
    await worker.stop();
  }));

Deno.test("work treats status 127 after an earlier success as a failed job, unless the program no longer exists", () =>
  withJobs(
    ["true", "exit 127", "rm job.sh", "true"],
    async ({ work, queue, cwd }) => {
      Deno.writeTextFileSync(`${cwd}/job.sh`, `#!/bin/sh\neval "$(cat)"`, {
        mode: 0o755,
      });
      await using worker = work("./job.sh", ["--retry-after", "1h"]);
      assert.equal((await worker.ended).code, 1);
      assert.match(worker.stderr, /job 1 failed in attempt 1/);
      assert.match(worker.stderr, /Cannot start the command: .* for job 3/);
      assert.deepEqual(await queue(), { open: 2, failed: 1, dead: 0 });
    },
  ));

Deno.test("work --job-timeout fails the attempt with a timeout reason, even if the command exits with 0", () =>
  withJobs(["a"], async ({ work, queue, client }) => {
    const command = "trap 'echo bye >&2; exit 0' TERM; sleep 600 & wait";
    await using worker = work(command, [
      "--job-timeout",
      "300ms",
      "--max-attempts",
      "1",
    ]);
    await worker.untilPrinted(
      /job 0 failed in attempt 1: the command timed out/,
    );
    await until("the job is dead", async () => (await queue()).dead === 1);
    await worker.stop();
    const [{ headers }] = await Array.fromAsync(
      client.records({ log: "jobs.dead" }),
    );
    const { value } = headers.find(({ name }) =>
      name === "proglog-dead-reason"
    );
    assert.equal(`${Buffer.from(value)}`, "the command timed out after 0.3 s");
  }));

const IGNORES_SIGTERM =
  "trap '' TERM; echo $$ >pid; echo started >>seen; exec sleep 600";

Deno.test("work returns a job to the queue only after killing a command that ignores SIGTERM", () =>
  withJobs(["a"], async ({ work, client, untilFile, read }) => {
    await using worker = work(IGNORES_SIGTERM);
    await untilFile("seen", "started\n");
    await using other = client.work({ log: "jobs", queue: "workers" });
    const taken = other[Symbol.asyncIterator]().next().then(
      ({ value: job }) => {
        assert.throws(
          () => Deno.kill(Number(read("pid")), 0),
          Deno.errors.NotFound,
        );
        return job;
      },
    );
    await worker.signalUntil(/killing running commands/);
    const job = await taken;
    assert.equal(job.attempt, 1);
    await job.done();
    assert.equal((await worker.ended).code, 0);
  }));

Deno.test("consume --exec kills a command that ignores SIGTERM after repeated signals, and does not advance the cursor", () =>
  withJobs(["a"], async ({ cli, client, untilFile, read }) => {
    await using reader = cli([
      "consume",
      "--log",
      "jobs",
      "--cursor",
      "c",
      "--exec",
      IGNORES_SIGTERM,
    ]);
    await untilFile("seen", "started\n");
    await reader.signalUntil(/killing running commands/);
    assert.equal((await reader.ended).code, 0);
    assert.throws(
      () => Deno.kill(Number(read("pid")), 0),
      Deno.errors.NotFound,
    );
    const { nextOffset } = await client.cursors.get({
      log: "jobs",
      cursor: "c",
    });
    assert.equal(nextOffset, 0);
  }));

Deno.test("work ignores SIGHUP under nohup, and does not count an attempt if a supervisor terminates the command", () =>
  withJobs(["first", "second"], async ({ work, queue, untilFile, read }) => {
    const command = `if [ $(cat) = first ]; then kill -HUP $PPID; sleep 0.1; ` +
      `else echo $$ >pid; echo started >seen; exec sleep 600; fi`;
    await using worker = work(command, [], { wrapper: ["nohup"] });
    await untilFile("seen", "started\n");
    worker.child.kill("SIGTERM");
    await worker.untilPrinted(/waiting for running commands/);
    Deno.kill(Number(read("pid")), "SIGTERM");
    assert.equal((await worker.ended).code, 0);
    assert.deepEqual(await queue(), { open: 1, failed: 0, dead: 0 });
  }));

Deno.test("work tolerates a closed stderr, and stops without counting an attempt on a closed stdout", () =>
  withJobs(["echo x >&2", "echo x"], async ({ work, queue }) => {
    await using worker = work("sh", ["--max-attempts", "1"]);
    await worker.child.stdout.cancel();
    await worker.reader.cancel();
    assert.equal((await worker.ended).code, 1);
    assert.deepEqual(await queue(), { open: 1, failed: 0, dead: 0 });
  }));

Deno.test("work reports an outage, the lost lease and the reconnection, and runs the job again", () =>
  withJobs(["a"], async ({ work, port, untilFile }) => {
    let relay = await Relay.start(port);
    relay.release();
    const relayPort = relay.port;
    const command = `test -e seen && { echo again >>seen; exit; }; ` +
      `trap 'echo ended >>seen; exit' TERM; ` +
      `echo started >>seen; sleep 600 & wait`;
    await using worker = work(command, ["--lease", "1s"], {
      addr: `127.0.0.1:${relayPort}`,
    });
    await untilFile("seen", "started\n");
    await relay.close();
    await worker.untilPrinted(/lease of 1000 ms has expired/);
    await worker.untilPrinted(/Cannot reach the queue/);
    relay = await Relay.start(port, relayPort);
    relay.release();
    try {
      await worker.untilPrinted(/Reconnected to the queue/);
      await untilFile("seen", "started\nended\nagain\n");
      await worker.stop();
    } finally {
      await relay.close();
    }
  }));
