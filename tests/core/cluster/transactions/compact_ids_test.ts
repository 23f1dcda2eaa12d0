/** Tests the storage of compacted transactional IDs. */
import assert from "node:assert/strict";
import { ByteReader } from "../../../../core/bytes/byte_codec.ts";
import { collectChunks } from "../../../../core/bytes/byte_steps.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  decodeBackupState,
} from "../../../../core/cluster/backup/backup_state.ts";
import { producerKey } from "../../../../core/cluster/producers/producer_table.ts";
import { CompactIds } from "../../../../core/cluster/transactions/compact_ids.ts";
import { encodeBlock } from "../../../../core/cluster/transactions/id_block.ts";
import { EPOCH_MAX } from "../../../../core/cluster/transactions/types.ts";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { DAY_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { SEED } from "../../../support/seed.ts";
import { StateMachine } from "./state_machine.ts";

const ROW = {
  owner: "a",
  producerId: 0x1_0000_0002n,
  epoch: 0,
  previous: undefined,
  retiredProducerId: undefined,
  isExpired: false,
  timeoutMs: 5,
  state: "committed",
  updatedMs: MINUTE_MS,
};

function finish(state: StateMachine, id: string, outcome = "committed") {
  const producer = state.init(id);
  state.add(producer);
  state.append([producer]);
  assert.equal(state.end(producer, outcome), "done");
  return producer;
}

Deno.test("encodeBlock() has a permanent layout, with six bytes for the next ID of a series", () => {
  const { bytes } = encodeBlock(
    [{ ...ROW, id: "j19" }, { ...ROW, id: "j20" }],
    3,
  );
  const header = "036a3139" + "02" + "e0d403" + "03" + "01016111";
  assert.equal(
    bytes.toHex(),
    header + "2a030000050202" + "00000002" + "060000000002",
  );
});

Deno.test("CompactIds equals a map under additions, deletions, evictions and restarts", () => {
  const random = new SeededRandom(SEED);
  const model = new Map();
  const tables = [new CompactIds(), new CompactIds()];
  const prefixes = ["", "0", "job-1-", "😀", "😁", "\ufeff", "ü".repeat(125)];
  const pickId = () =>
    `${random.pick(prefixes)}${random.below(300)}${random.pick(["", "", "x"])}`;
  const pickProducer = () =>
    BigInt(random.nextU32()) << 32n | BigInt(random.nextU32());
  for (let round = 0; round < 60; round++) {
    const added = [
      ...new Set(Array.from({ length: 60 }, pickId)).difference(model),
    ].map((id) => ({
      id,
      owner: random.pick(["", "a", "b"]),
      producerId: pickProducer(),
      epoch: random.pick([0, 0, 32_767]),
      previous: random.pick([undefined, {
        producerId: pickProducer(),
        epoch: 1,
      }]),
      retiredProducerId: random.pick([undefined, pickProducer()]),
      isExpired: random.chance(0.1),
      timeoutMs: random.pick([1, 2 ** 31]),
      state: random.pick(["empty", "committed", "aborted"]),
      updatedMs: (round + random.below(40)) * MINUTE_MS,
    }));
    const deleted = Array.from({ length: 10 }, pickId);
    const idleBeforeMs = round % 10 === 0 ? round * MINUTE_MS : 0;
    for (const table of tables) {
      table.add(added);
      for (const id of deleted) table.delete(id);
      while (table.hasIdleIds(idleBeforeMs)) {
        table.evict({ idleBeforeMs, nowMs: 1 });
      }
    }
    for (const row of added) model.set(row.id, row);
    for (const { id, updatedMs } of model.values()) {
      if (deleted.includes(id) || updatedMs < idleBeforeMs) model.delete(id);
    }
    const [running, restarted] = tables.map((table) =>
      concatBytes(finishSteps(collectChunks((writer) => table.write(writer))))
    );
    assert.deepEqual(restarted, running);
    tables[1] = finishSteps(
      CompactIds.read(new ByteReader(restarted, "the IDs")),
    );
    assert.equal(tables[1].size, model.size);
  }
  for (const [id, row] of model) assert.deepEqual(tables[1].get(id), row);
  while (tables[0].size > 0) {
    tables[0].evict({ idleBeforeMs: DAY_MS, nowMs: 1 });
  }
  assert.deepEqual([...tables[0].holdings.entries()], []);
});

Deno.test("end confirms only the stored outcome of a compacted ID", () => {
  const state = new StateMachine();
  const ids = [
    finish(state, "j1"),
    finish(state, "j2", "aborted"),
    state.init("j3"),
  ];
  const cases = [
    [ids[0], "done"],
    [ids[1], "invalid_state"],
    [ids[2], "invalid_state"],
    [{ ...ids[0], epoch: 1 }, "fenced"],
    [{ ...ids[1], id: "j1" }, "unknown_producer"],
    [{ ...ids[0], id: "j4" }, "unknown_producer"],
  ];
  for (const [producer, status] of cases) {
    state.run({ kind: "compact", ids });
    state.reload();
    assert.equal(state.transactions.compacted.size, 3);
    assert.equal(state.end(producer, "committed"), status);
  }
  assert.equal(state.init("j2", { owner: "other" }), "not_owner");
  assert.deepEqual(state.init("j1"), { ...ids[0], epoch: 1 });
});

Deno.test("compact skips an ID that is open or has a new epoch", () => {
  const state = new StateMachine();
  const ids = [state.init("open"), state.init("replaced")];
  for (const producer of ids) state.add(producer);
  state.init("replaced");
  state.run({ kind: "compact", ids });
  state.append(ids);
  assert.equal(state.transactions.getStableOffset(1), 0);
  assert.deepEqual(state.transactions.listAborted(1), [{ from: 1, end: 2 }]);
});

Deno.test("init does not share the producer ID of a compacted ID with a recent one", () => {
  const state = new StateMachine();
  const old = finish(state, "old");
  state.run({ kind: "compact", ids: [old] });
  const recent = state.init("recent", { newProducerId: old.producerId });
  assert.equal(state.add(old), "unknown_producer");
  assert.notEqual(state.init("old").producerId, old.producerId);
  assert.deepEqual([state.add(recent), state.transactions.size], ["done", 2]);
});

Deno.test("A backup keeps compacted IDs, and restarts their idle time", () => {
  const state = new StateMachine();
  state.run({ kind: "compact", ids: [finish(state, "j1")] });
  state.sections.reset(decodeBackupState(state.sections.encode()).encode());
  state.index = 30 * DAY_MS / 1_000;
  for (const [days, size] of [[23, 1], [29, 1], [31, 0]]) {
    state.run({ kind: "evict_compacted", idleBeforeMs: days * DAY_MS });
    state.reload();
    assert.equal(state.transactions.size, size);
  }
});

Deno.test("ProducerTable keeps other producers while finished transactions exceed its limit", () => {
  const state = new StateMachine({
    producerLimits: { countMax: 20, requestsMax: 1_000, ageMaxMs: DAY_MS },
  });
  const open = state.init("open");
  state.add(open);
  const others = [open, { producerId: 1n << 40n, epoch: 0 }];
  state.append(others);
  const finished = Array.from({ length: 50 }, (_, n) => finish(state, `j${n}`));
  state.reload();
  for (const { producerId } of [...others, finished.at(-1)]) {
    const request = { key: producerKey(1, producerId), epoch: 0, sequence: 1 };
    assert.equal(state.sections.producers.check(request).kind, "duplicate");
  }
  assert.equal(
    state.transactions.mayLackSequence(finished[0].producerId),
    true,
  );
  assert.equal(
    state.transactions.mayLackSequence(finished.at(-1).producerId),
    false,
  );
});

Deno.test("end restores an expired epoch only if it aborts", () => {
  const state = new StateMachine();
  const producer = state.init("t");
  state.add(producer);
  state.run({
    kind: "expire",
    id: "t",
    openedIndex: state.index,
    cause: "timeout",
  });
  assert.deepEqual(
    [state.add(producer), state.end(producer, "committed")],
    ["fenced", "fenced"],
  );
  assert.deepEqual(
    [state.end(producer, "aborted"), state.add(producer)],
    ["done", "done"],
  );
});

Deno.test("CompactIds.fence() applies to an ID that was just looked up", () => {
  const ids = new CompactIds();
  ids.add([{
    id: "sink-1",
    owner: "flink",
    producerId: 7n,
    epoch: 3,
    timeoutMs: 60_000,
    state: "committed",
    updatedMs: 60_000,
  }]);
  assert.equal(ids.get("sink-1")!.epoch, 3);
  ids.fence();
  assert.ok(ids.get("sink-1")!.epoch > EPOCH_MAX);
});
