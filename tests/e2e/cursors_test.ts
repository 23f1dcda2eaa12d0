/**
 * Tests `consume --cursor` with real processes: failover between two readers of
 * one cursor, a killed leader, and graceful shutdown. No record may be skipped.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

const CURSOR = ["--cursor", "billing"];
/**
 * An `--exec` command that prints each record, and hangs at offset 5 until its
 * parent dies.
 */
const HANGS_AT_5 =
  'cat; echo; test "$PROGLOG_RECORD_OFFSET" != 5 || while kill -0 $PPID; do sleep 0.1; done';

/** A `consume --cursor` process and the numbers that it has printed. */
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

  async stop(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#child.kill(signal);
    await this.#child.status;
    await this.#reading;
  }
}

Deno.test("consume --cursor takes over from a killed reader and survives a killed leader", async () => {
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
    await until(
      "the first reader is at offset 5",
      () => Promise.resolve(first.last === 5),
    );
    const second = new Reader(cluster);
    await until(
      "the second reader is waiting",
      () =>
        Promise.resolve(
          second.errors.includes("waiting for it to be released"),
        ),
    );
    assert.deepEqual(second.printed, []);
    await first.stop("SIGKILL");
    await until("the second reader takes over", () => second.last === 9);
    assert.deepEqual(second.printed, [5, 6, 7, 8, 9]);
    const leader = await cluster.leader();
    await cluster.agent(leader).stop("SIGKILL");
    await produce(5);
    await until(
      "the reader is at offset 14",
      () => Promise.resolve(second.last === 14),
    );
    assert.deepEqual(second.printed, [5, 6, 7, 8, 9, 10, 11, 12, 13, 14]);
    await second.stop("SIGTERM");
    const args = [
      "topics",
      "describe",
      "default",
      "--partition",
      "0",
      ...cluster.addresses,
      "--json",
    ];
    const { stdout } = await workspace.run(args);
    const { cursors: [cursor] } = JSON.parse(stdout);
    assert.equal(cursor.next_offset, 15);
    assert.equal(cursor.lag_records, 0);
  });
});

Deno.test("consume --exec commits a record whose command succeeds after SIGTERM", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 1 });
    const produce = ["produce", ...cluster.addresses];
    await workspace.run(produce, { stdin: "0\n1\n2\n" });
    const reader = new Reader(cluster, "--exec", "cat; echo; sleep 1");
    await until(
      "the command is running",
      () => Promise.resolve(reader.last === 1),
    );
    await reader.stop("SIGTERM");
    assert.deepEqual(reader.printed, [0, 1]);
    const cursors = [
      "topics",
      "describe",
      "default",
      "--partition",
      "0",
      ...cluster.addresses,
      "--json",
    ];
    const { stdout } = await workspace.run(cursors);
    assert.equal(JSON.parse(stdout).cursors[0].next_offset, 2);
  });
});
