/**
 * Tests of copyLog() between two logs of a real agent. Injected faults simulate
 * a copy that is killed just before or just after an append.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import type { LogRecord, ProglogClient } from "../../../../net/client/mod.ts";
import {
  copyLog,
  type CopyRange,
} from "../../../../cli/commands/copy/copy_log.ts";
import type { CopyClient } from "../../../../cli/commands/copy/copy_target.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

const text = new TextDecoder();
const [FROM, TO] = ["orders", "mirror"];

/**
 * The fault to inject into one append. Appends beyond the list of faults
 * succeed.
 */
type Fault = "works" | "dies_before" | "dies_after" | "unknown_after";

interface Run {
  readonly faults?: readonly Fault[];
  readonly start?: number;
  readonly from?: string;
  readonly to?: string;
  readonly beforeAppend?: () => Promise<unknown>;
}

async function withLogs(
  test: (client: ProglogClient) => Promise<void>,
  limits: Partial<AgentOptions> = {},
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_copy_" });
  try {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      ...limits,
    };
    await withAgent(options, async ({ client }) => {
      const connected = client();
      await connected.logs.create(FROM);
      await test(connected);
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/**
 * Runs a copy and returns the range that it began with. Throws "killed" for an
 * injected crash.
 */
async function copy(client: ProglogClient, run: Run = {}): Promise<CopyRange> {
  let begun: CopyRange | undefined;
  await copyLog({
    source: {
      client,
      log: run.from ?? FROM,
      clusterId: () => client.clusterId,
    },
    target: { client: faulty(client, run), log: run.to ?? TO },
    start: run.start === undefined
      ? { start: "earliest" }
      : { offset: run.start },
    follow: false,
    signal: new AbortController().signal,
    clock: createClock(),
    scheduler: createScheduler(),
    onBegin: (range) => begun = range,
    onCopied: () => undefined,
  });
  assert.ok(begun);
  return begun;
}

function faulty(client: ProglogClient, run: Run): CopyClient {
  const faults = [...run.faults ?? []];
  return {
    logs: client.logs,
    queues: client.queues,
    topics: client.topics,
    consume: (range) => client.consume(range),
    async produce(batch, settings) {
      const fault = faults.shift() ?? "works";
      await run.beforeAppend?.();
      if (fault === "dies_before") throw new Error("killed");
      const accepted = await client.produce(batch, settings);
      if (fault === "dies_after") throw new Error("killed");
      if (fault === "unknown_after") {
        throw new ProglogError("outcome_unknown", "The response was lost");
      }
      return accepted;
    },
  };
}

async function write(client: ProglogClient, from: number, to: number) {
  for (let n = from; n < to; n++) await client.produce(`${n}`, { log: FROM });
}

async function readValues(client: ProglogClient, log = TO): Promise<string[]> {
  const records = await readRecords(client, log);
  return records.map(({ value }) => text.decode(value));
}

function readRecords(client: ProglogClient, log: string): Promise<LogRecord[]> {
  const range = { start: "earliest", consistency: "linearizable" } as const;
  return Array.fromAsync(client.records({ log, ...range }));
}

const numbers = (end: number) => Array.from({ length: end }, (_, n) => `${n}`);

Deno.test("copyLog() keeps values, keys, headers and times", async () => {
  await withLogs(async (client) => {
    const header = { name: "type", value: new Uint8Array([0, 255]) };
    const key = new TextEncoder().encode("k");
    const value = new Uint8Array([1, 0, 2]);
    await client.produce([
      { value, key, headers: [header], timestampMs: 7 },
      { value, key, headers: [header] },
      "plain",
    ], { log: FROM });
    await copy(client);
    const source = await readRecords(client, FROM);
    const target = await readRecords(client, TO);
    const appendedMs = source[0]?.appendTimeMs ?? 0;
    assert.deepEqual(target.map(({ timestampMs }) => timestampMs), [
      7,
      appendedMs,
      appendedMs,
    ]);
    const content = ({ value, key, headers }: LogRecord) => ({
      value: [...value],
      key: [...key],
      headers: headers.filter(({ name }) => name !== "proglog-copied")
        .map(({ name, value }) => [name, ...value]),
    });
    assert.deepEqual(target.map(content), source.map(content));
  });
});

Deno.test("copyLog() neither loses nor duplicates records when it is killed", async () => {
  await withLogs(async (client) => {
    let end = 0;
    const attempts: Fault[][] = [
      ["dies_before"],
      ["dies_after"],
      ["unknown_after"],
      ["dies_after"],
    ];
    for (const faults of attempts) {
      await write(client, end, end += 5);
      const run = copy(client, { faults });
      await (faults[0] === "unknown_after"
        ? run
        : assert.rejects(run, /killed/));
    }
    await copy(client);
    assert.deepEqual(await readValues(client), numbers(end));
  });
});

Deno.test("copyLog() copies each record once despite concurrent producers and copies", async () => {
  await withLogs(async (client) => {
    await write(client, 0, 10);
    await client.logs.create(TO);
    await client.produce("before", { log: TO });
    const other = () => client.produce("other", { log: TO });
    let writesLeft = 3;
    const beforeAppend = async () => writesLeft-- > 0 && await other();
    await Promise.all([copy(client, { beforeAppend }), copy(client)]);
    await other();
    await write(client, 10, 20);
    await Promise.all([copy(client), copy(client), copy(client)]);
    const values = await readValues(client);
    assert.equal(values[0], "before");
    assert.deepEqual(values.filter((value) => /^\d/.test(value)), numbers(20));
  });
});

Deno.test("copyLog() starts at the given offset, and keeps its position when either log is trimmed", async () => {
  await withLogs(async (client) => {
    await write(client, 0, 6);
    assert.equal((await copy(client, { start: 2 })).next, 2);
    assert.deepEqual(await readValues(client), ["2", "3", "4", "5"]);
    await client.trim({ log: TO, before: 4 });
    await write(client, 6, 8);
    assert.deepEqual(await copy(client), { next: 6, end: 8, lostCount: 0 });
    assert.deepEqual(await readValues(client), ["6", "7"]);
    await write(client, 8, 12);
    await client.trim({ log: FROM, before: 10 });
    assert.deepEqual(await copy(client), { next: 10, end: 12, lostCount: 2 });
    assert.deepEqual(await readValues(client), ["6", "7", "10", "11"]);
  });
});

Deno.test("copyLog() ignores the checkpoints of records that arrived through another copy", async () => {
  await withLogs(async (client) => {
    const through = { from: FROM, to: "between" };
    await write(client, 0, 3);
    await copy(client, through);
    await write(client, 3, 6);
    await copy(client);
    await copy(client, { from: "between" });
    await write(client, 6, 8);
    await copy(client);
    const direct = ["0", "1", "2", "3", "4", "5"];
    assert.deepEqual(await readValues(client), [
      ...direct,
      "0",
      "1",
      "2",
      "6",
      "7",
    ]);
  });
});

Deno.test("copyLog() copies a record of the maximum size", async () => {
  const recordBytesMax = 1_000;
  // Six bytes are the tags and lengths of the record and its value.
  const largest = new Uint8Array(recordBytesMax - 6);
  await withLogs(async (client) => {
    await client.produce(["0", largest], { log: FROM });
    await copy(client);
    await client.produce("1", { log: FROM });
    await copy(client);
    const lengths = (await readRecords(client, TO))
      .map(({ value }) => value.length);
    assert.deepEqual(lengths, [1, largest.length, 1]);
  }, { recordBytesMax });
});
