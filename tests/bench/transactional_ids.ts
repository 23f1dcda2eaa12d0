/**
 * Measures the replicated state with a week of Flink's transactional IDs: 32 subtasks
 * and a checkpoint every 10 seconds. With `--random`, UUIDs fill the table to its limit.
 */
import assert from "node:assert/strict";
import { issueProducerIdAt } from "../../core/cluster/producers/producer_ids.ts";
import { COMPACT_ID_BYTES_MAX } from "../../core/limits.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { StateMachine } from "../core/cluster/transactions/state_machine.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { threadCpuMs } from "../support/thread_cpu.ts";

const SUBTASKS = 32;
const INTERVAL_MS = 10_000;
const START_MS = Date.UTC(2026, 0, 1);

const isRandom = Deno.args.includes("--random");
const random = new SeededRandom(1);
const state = new StateMachine();
const { sections, transactions } = state;
let count = 0;

function nextId() {
  const [subtask, checkpoint] = [
    count % SUBTASKS,
    Math.floor(count++ / SUBTASKS),
  ];
  const issuedMs = START_MS + checkpoint * INTERVAL_MS + random.below(1_500);
  return {
    id: isRandom ? crypto.randomUUID() : `orders-sink-${subtask}-${checkpoint}`,
    owner: "flink",
    producerId: issueProducerIdAt(issuedMs, random),
    epoch: 0,
    timeoutMs: 3_600_000,
    state: "committed",
    updatedMs: issuedMs + INTERVAL_MS,
  };
}

function runTransaction(): void {
  const { id, owner, producerId: newProducerId } = nextId();
  const producer = state.init(id, { owner, newProducerId });
  state.add(producer, [1, 2]);
  for (const logId of [1, 2]) state.append([producer], logId);
  state.end(producer, "committed");
}

function measure(name: string, runs: number, run: () => unknown): void {
  const startMs = threadCpuMs();
  for (let n = 0; n < runs; n++) run();
  console.log(`${name}: ${((threadCpuMs() - startMs) / runs).toFixed(2)} ms`);
}

// The old IDs are added in bulk, and the recent ones by commands.
const oldest = nextId();
transactions.compacted.add([oldest]);
while (
  count < SUBTASKS * 7 * DAY_MS / INTERVAL_MS &&
  transactions.compacted.holdings.total < COMPACT_ID_BYTES_MAX
) {
  transactions.compacted.add(
    Array.from({ length: isRandom ? 50_000 : 8_000 }, nextId),
  );
}
measure("one transaction with a new ID", 12_000, runTransaction);
measure(
  "compaction of 128 IDs",
  15,
  () =>
    state.run({
      kind: "compact",
      ids: [...transactions.idle.values().take(128)],
    }),
);
const bytes = sections.encode();
console.log({
  ids: transactions.size,
  idBytes: transactions.compacted.holdings.total,
  stateBytes: bytes.length,
});
measure("encoding of the state", 3, () => sections.encode());
measure("decoding of the state", 3, () => sections.reset(bytes));
assert.equal(state.end(oldest, "committed"), "done");
const listing = transactions.compacted.values();
measure(
  "listing of 1,000 IDs",
  300,
  () => Array.from({ length: 1_000 }, () => listing.next()),
);
measure(
  "one eviction",
  10,
  () => state.run({ kind: "evict_compacted", idleBeforeMs: START_MS + DAY_MS }),
);
measure(
  "fence of the compacted IDs",
  1,
  () => state.run({ kind: "abort_all" }),
);
if (globalThis.gc !== undefined) {
  const getUsedBytes = (): number => {
    // The second collection waits until the first has freed its buffers.
    for (let n = 0; n < 2; n++) globalThis.gc();
    const { heapUsed, external } = Deno.memoryUsage();
    return heapUsed + external;
  };
  const before = getUsedBytes();
  const copy = sections.createEmpty();
  copy.reset(bytes);
  console.log({
    memoryBytes: getUsedBytes() - before,
    ids: copy.transactions.size,
  });
}
