/**
 * Tests thousands of logs on three agents. Every acknowledged change must
 * survive killed agents and a restart of the whole cluster.
 */
import assert from "node:assert/strict";
import {
  type ErrorCode,
  isProglogError,
  outcomeOf,
} from "../../core/errors.ts";
import type { LogInfo, ProglogClient } from "../../net/client/mod.ts";
import { scale } from "../support/scale.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

/**
 * The number of logs in the restart test. The documented results use
 * `MANY_LOGS=100000`, which takes minutes.
 */
const RESTART_LOG_COUNT = Number(Deno.env.get("MANY_LOGS") ?? 1_000);
const READ_COUNT = 200;
const WORKERS = 64;
/** The number of logs that each worker creates per killed agent. */
const ROUNDS = 8;
const TRIES_MAX = 100;
const PAUSE_MS = 100;
const VICTIMS = scale({
  small: ["leader", "follower"],
  full: ["leader", "follower", "leader"],
});

/** Calls `work` for 0 to `count - 1`, with up to `WORKERS` calls in flight. */
async function runConcurrently(
  count: number,
  work: (n: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  const run = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: WORKERS }, run));
}

async function readValues(
  client: ProglogClient,
  range: Parameters<ProglogClient["records"]>[0],
): Promise<string[]> {
  const text = new TextDecoder();
  return await Array.fromAsync(
    client.records({ ...range, consistency: "linearizable" }),
    ({ value }) => text.decode(value),
  );
}

async function listLogs(client: ProglogClient): Promise<Map<string, LogInfo>> {
  const infos = await Array.fromAsync(client.logs.list({ prefix: "many/" }));
  return new Map(infos.map((info) => [info.name, info]));
}

/**
 * Retries `work` while the cluster is unavailable or the outcome is unknown.
 * The error code `done` means that an earlier attempt succeeded.
 */
async function retryUntilDone(
  work: () => Promise<unknown>,
  doneCode: ErrorCode,
): Promise<void> {
  for (let left = TRIES_MAX;; left--) {
    try {
      await work();
      return;
    } catch (error) {
      if (isProglogError(error, doneCode)) return;
      if (left === 0 || !isProglogError(error)) throw error;
      const isRetriable = error.code === "unavailable" ||
        outcomeOf(error) === "unknown";
      if (!isRetriable) throw error;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}

/**
 * The expected state of a log: all values written, of which those from offset
 * `start` are retained.
 */
interface ExpectedLog {
  readonly start: number;
  readonly values: readonly string[];
}

/**
 * Creates and fills a log, then deletes, trims or keeps it depending on its
 * number. Returns its expected state, or undefined if it was deleted.
 */
async function exerciseLog(
  client: ProglogClient,
  name: string,
): Promise<ExpectedLog | undefined> {
  await retryUntilDone(() => client.logs.create(name), "already_exists");
  const values = Array.from({ length: 4 }, (_, n) => `${name}:${n}`);
  const producer = client.producer({ log: name });
  await Promise.all(values.map((value) => producer.send(value)));
  await producer.close();
  const kind = Number(name.split("/").at(-1)) % 3;
  if (kind === 0) {
    await retryUntilDone(() => client.logs.delete(name), "not_found");
    return undefined;
  }
  if (kind === 1) await client.trim({ log: name, before: 3 });
  return { start: kind === 1 ? 3 : 0, values };
}

async function check(
  cluster: Cluster,
  logs: ReadonlyMap<string, ExpectedLog | undefined>,
): Promise<void> {
  await using anyNode = clusterClient(cluster);
  const infos = await listLogs(anyNode);
  for (const [name, state] of logs) {
    const info = infos.get(name);
    const bounds = info && [info.lowestOffset, info.nextOffset];
    const expected = state && [state.start, state.values.length];
    assert.deepEqual(bounds, expected, name);
  }
  const existing = [...logs].filter(([, state]) => state !== undefined);
  for (const node of cluster.names) {
    await using client = clusterClient(cluster, { names: [node] });
    await runConcurrently(READ_COUNT, async (n) => {
      const at = Math.floor(n * existing.length / READ_COUNT);
      const [log, state] = existing[at] ?? assert.fail("There are no logs");
      const values = await readValues(client, { log, start: "earliest" });
      assert.deepEqual(values, state?.values.slice(state.start), node);
    });
  }
}

Deno.test("creating, trimming and deleting thousands of logs survives killed agents", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, {
      args: () => ["--segment-bytes-max", "1MiB"],
    });
    await using client = clusterClient(cluster);
    const logs = new Map<string, ExpectedLog | undefined>();
    for (const kind of VICTIMS) {
      const from = logs.size;
      const count = WORKERS * ROUNDS;
      const working = () =>
        runConcurrently(count, async (n) => {
          const name = `many/${from + n}`;
          logs.set(name, await exerciseLog(client, name));
        });
      const killing = async () => {
        await until(
          "a third of the logs are done",
          () => logs.size > from + count / 3,
        );
        const leader = await cluster.leader();
        const [follower = ""] = cluster.others(leader);
        const victim = kind === "leader" ? leader : follower;
        await cluster.agent(victim).stop("SIGKILL");
        await cluster.launch(victim);
      };
      await Promise.all([working(), killing()]);
    }
    await check(cluster, logs);
    await Promise.all(
      cluster.names.map((name) => cluster.agent(name).stop("SIGKILL")),
    );
    await Promise.all(cluster.names.map((name) => cluster.launch(name)));
    await check(cluster, logs);
  });
});

Deno.test(`${RESTART_LOG_COUNT} logs survive killing and restarting all agents`, async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    await using client = clusterClient(cluster);
    const logs = new Map<string, ExpectedLog>();
    await runConcurrently(RESTART_LOG_COUNT, async (n) => {
      const name = `many/${n}`;
      await retryUntilDone(() => client.logs.create(name), "already_exists");
      const first = { log: name, expectNextOffset: 0 };
      await retryUntilDone(() => client.produce(name, first), "conflict");
      logs.set(name, { start: 0, values: [name] });
    });
    await Promise.all(
      cluster.names.map((name) => cluster.agent(name).stop("SIGKILL")),
    );
    const startedMs = performance.now();
    await Promise.all(cluster.names.map((name) => cluster.launch(name)));
    await cluster.leader();
    const tookMs = Math.round(performance.now() - startedMs);
    console.log(`${RESTART_LOG_COUNT} logs: leader elected after ${tookMs} ms`);
    await check(cluster, logs);
  });
});
