/**
 * Two processes that read from one cursor of three agents: the one that reads is
 * killed, then the leader. Nothing is skipped, and the other takes over.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

const CURSOR = ["--cursor", "billing"];
/** Does the first five, and is killed at work on the sixth. */
const HANGS_AT_5 =
  'cat; echo; test "$PROGLOG_RECORD_OFFSET" != 5 || while kill -0 $PPID; do sleep 0.1; done';

/** `consume --cursor` as a process, and the numbers that it printed. */
class Reader {
  readonly printed: number[] = [];
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<unknown>;
  errors = "";

  constructor(cluster: Cluster, ...more: string[]) {
    const args = ["consume", ...cluster.addresses, ...CURSOR, ...more];
    this.#child = cluster.workspace.spawn(args);
    this.#reading = Promise.all([this.#read(), this.#readErrors()]);
  }

  async #read(): Promise<void> {
    let rest = "";
    const texts = this.#child.stdout.pipeThrough(new TextDecoderStream());
    for await (const text of texts) {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      this.printed.push(...lines.map(Number));
    }
  }

  async #readErrors(): Promise<void> {
    const texts = this.#child.stderr.pipeThrough(new TextDecoderStream());
    for await (const text of texts) this.errors += text;
  }

  get last(): number {
    return this.printed.at(-1) ?? -1;
  }

  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#child.kill(signal);
    await this.#child.status;
    await this.#reading;
  }
}

Deno.test("consume --cursor: a second process takes over from a killed one, and stays over a killed leader", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    let count = 0;
    const produce = async (more: number) => {
      const lines = Array.from({ length: more }, () => `${count++}\n`).join("");
      const args = ["produce", ...cluster.addresses];
      const { code, stderr } = await workspace.run(args, { stdin: lines });
      assert.equal(code, 0, stderr);
    };
    await produce(10);
    const first = new Reader(cluster, "--exec", HANGS_AT_5);
    await until("the first reads", () => Promise.resolve(first.last === 5));
    const second = new Reader(cluster);
    await until(
      "the second waits",
      () =>
        Promise.resolve(
          second.errors.includes("waiting for it to be released"),
        ),
    );
    assert.deepEqual(second.printed, []);
    await first.end("SIGKILL");
    await until("the second takes over", () => second.last === 9);
    assert.deepEqual(second.printed, [5, 6, 7, 8, 9]);
    const leader = await cluster.leader();
    await cluster.agent(leader).end("SIGKILL");
    await produce(5);
    await until("it reads on", () => Promise.resolve(second.last === 14));
    assert.deepEqual(second.printed, [5, 6, 7, 8, 9, 10, 11, 12, 13, 14]);
    await second.end("SIGTERM");
    const args = ["cursors", ...cluster.addresses, "--json"];
    const { stdout } = await workspace.run(args);
    const { cursors: [cursor] } = JSON.parse(stdout);
    assert.equal(cursor.next_offset, 15);
    assert.equal(cursor.lag_records, 0);
  });
});

Deno.test("consume --exec: a command that ends well after a SIGTERM has done its record", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 1 });
    const produce = ["produce", ...cluster.addresses];
    await workspace.run(produce, { stdin: "0\n1\n2\n" });
    const reader = new Reader(cluster, "--exec", "cat; echo; sleep 1");
    await until("it is at work", () => Promise.resolve(reader.last === 1));
    await reader.end("SIGTERM");
    assert.deepEqual(reader.printed, [0, 1]);
    const cursors = ["cursors", ...cluster.addresses, "--json"];
    const { stdout } = await workspace.run(cursors);
    assert.equal(JSON.parse(stdout).cursors[0].next_offset, 2);
  });
});
