/** Writes an idempotency key, a job with a result and a schedule to a topic's ledger. */
import type { ProglogClient } from "../../net/client/mod.ts";
import type { ExpectedCall } from "./calls.ts";
import type { ClusterContents } from "./contents.ts";
import type { HttpApi } from "./http_api.ts";

const TOPIC = "tasks";
/** The longest lifetime of a key or a result. */
const TTL_MS = 30 * 86_400_000;
const LEAP_DAY = { cron: "30 2 29 2 *", timeZone: "Europe/Berlin" };

const KEYED_WRITE = {
  idempotencyKey: "order ✓",
  idempotencyTtlMs: TTL_MS,
  appends: [{ log: TOPIC, records: [{ value: btoa('"keyed"') }] }],
};

/** The logs and cursors of `writeLedger`. The schedule may add records at any time. */
export const LEDGER_CONTENTS: ClusterContents = {
  logs: { [TOPIC]: { lowestOffset: 0 } },
  cursors: { [`${TOPIC} workers`]: { nextOffset: 1 } },
};

/** The calls that find what `writeLedger` has written. */
export const LEDGER_CALLS: readonly ExpectedCall[] = [{
  method: "proglog.v1.Transactions/TransactIf",
  request: KEYED_WRITE,
  response: { offsets: ["1"], duplicate: true },
}, {
  method: "proglog.v1.Queues/GetJob",
  request: { log: TOPIC, queue: "workers", id: "job ✓" },
  response: { offset: "0", state: "JOB_STATE_DONE", result: btoa("21") },
}, {
  method: "proglog.v1.Queues/ListSchedules",
  request: { topic: TOPIC },
  response: { schedules: [{ id: "leap", schedule: LEAP_DAY }] },
}];

/** Creates the topic, and writes one entry of each kind to its ledger. */
export async function writeLedger(
  api: HttpApi,
  client: ProglogClient,
): Promise<void> {
  const queue = client.queue(TOPIC, { resultTtlMs: TTL_MS });
  await queue.add(20, { id: "job ✓" });
  const worker = queue.work(({ data }) => data + 1);
  await queue.waitFor("job ✓");
  await worker.close();
  await api.call("proglog.v1.Transactions/TransactIf", KEYED_WRITE);
  await queue.schedule("leap", { ...LEAP_DAY, data: "tick" });
}
