/**
 * Compares transactions with and without an idempotency key on one agent that has many
 * live keys: `deno task bench keys [--keys N]`. The default is ten million.
 *
 * The ledger is filled with job IDs, because one request can add 1,000 of them. They
 * share the ledger, its index and its filter with the idempotency keys of the topic.
 */
import assert from "node:assert/strict";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { STORAGE_TIMEOUT_MS } from "../e2e/support/storage.ts";
import { runGoalTable } from "./goal_table.ts";
import {
  formatNumber,
  readProcField,
  type RowContext,
  timeSeconds,
} from "./storage/row.ts";
import { alternate, compareRates } from "./versus_kafka/rate_rows.ts";

const TOPIC = "keyed";
const KEY_COUNT = 10_000_000;
const IDS_PER_REQUEST = 1_000;
const FILLS_IN_FLIGHT = 4;
const IN_FLIGHT = 64;
const BURST_MS = 3_000;
const APPENDS = [{ topic: TOPIC, records: [new Uint8Array(128)] }];

await runGoalTable({
  task: "bench keys",
  flags: { keys: "N" },
  operandTitles: ["with a key", "without"],
  rows: { keys: measureKeys },
});

async function measureKeys(
  { workspace, scale, flags, report }: RowContext,
): Promise<void> {
  const keyCount = Number(flags["keys"] ?? KEY_COUNT * scale);
  const args = ["--insecure"];
  let agent = await workspace.agent({ args });
  const { host, rpcPort, gossipPort } = agent;
  await using client = createClient({
    addrs: [`${host}:${rpcPort}`],
    timeoutMs: STORAGE_TIMEOUT_MS,
  });
  const reportRates = async (work: string) => {
    const [keyed, plain] = await alternate(
      [() => ({ idempotencyKey: crypto.randomUUID() }), () => ({})],
      (getKey) =>
        runBurst(() => client.transact({ appends: APPENDS, ...getKey() })),
    );
    report({ work, ...compareRates(keyed!, plain!), goal: ["at least", 0.5] });
    const value = readProcField(agent.pid, "status", "VmHWM") / 1024;
    report({ work: "peak memory", value, unit: "MiB" });
  };
  await client.topics.create(TOPIC, { partitionCount: 1 });
  const fillSeconds = await timeSeconds(() => fill(client, keyCount));
  report({ work: "adding job IDs", value: keyCount / fillSeconds, unit: "/s" });
  const repeated = { appends: APPENDS, idempotencyKey: "repeated" };
  await client.transact(repeated);
  await reportRates(`transactions among ${formatNumber(keyCount)} keys`);
  await agent.stop("SIGKILL");
  const restartSeconds = await timeSeconds(async () => {
    agent = await workspace.agent({ args, rpcPort, gossipPort });
    assert.equal((await client.transact(repeated)).duplicate, true);
  });
  report({
    work: "restart until a duplicate",
    value: restartSeconds,
    unit: "s",
  });
  await reportRates("the same directly after the restart");
  assert.equal((await addJobs(client, 0)).existingIds?.length, IDS_PER_REQUEST);
}

async function fill(client: ProglogClient, keyCount: number): Promise<void> {
  let next = 0;
  const add = async () => {
    while (next < keyCount) {
      const first = next;
      next += IDS_PER_REQUEST;
      assert.deepEqual((await addJobs(client, first)).existingIds, []);
    }
  };
  await Promise.all(Array.from({ length: FILLS_IN_FLIGHT }, add));
}

function addJobs(client: ProglogClient, first: number) {
  const newJobs = Array.from(
    { length: IDS_PER_REQUEST },
    (_, index) => ({ id: `${first + index}`.padStart(22, "0"), value: "x" }),
  );
  return client.transact({ appends: [{ topic: TOPIC, newJobs }] });
}

/** Sends requests concurrently, and returns their number per second. */
async function runBurst(send: () => Promise<unknown>): Promise<number> {
  const endMs = performance.now() + BURST_MS;
  let count = 0;
  const write = async () => {
    for (; performance.now() < endMs; count++) await send();
  };
  const seconds = await timeSeconds(() =>
    Promise.all(Array.from({ length: IN_FLIGHT }, write))
  );
  return count / seconds;
}
