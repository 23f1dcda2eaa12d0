/** Tests the rules of `TableGate` that depend on time or on a change of leader. */
import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID as logId } from "../../../../core/ids.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import { TableGate } from "../../../../net/service/limits/table_gate.ts";

function createGate(sections = new Sections({})): TableGate {
  return new TableGate(
    { sections },
    {
      getRules: () => [{ subject: "*", resource: "producers", max: 1 }],
      limits: { logs: 100 },
    },
  );
}

function admit(
  gate: TableGate,
  producerId: bigint,
  nowMs: number,
): string | undefined {
  return gate.admitProducer({ logId, producerId, subject: "ann", nowMs })?.code;
}

Deno.test("admitProducer() charges a producer for an hour after its last append", () => {
  const gate = createGate();
  assert.equal(admit(gate, 1n, 0), undefined);
  assert.equal(admit(gate, 1n, HOUR_MS / 2), undefined);
  assert.equal(admit(gate, 2n, HOUR_MS), "overloaded");
  assert.equal(admit(gate, 2n, 1.5 * HOUR_MS), undefined);
});

Deno.test("admitProducer() admits a stored producer beyond the quota on a new leader", () => {
  const sections = new Sections({});
  const marks = [{
    producerId: 1n,
    epoch: 0,
    sequence: 1,
    relativeOffset: 0,
    count: 1,
  }];
  sections.producers.apply({ logId, baseOffset: 0, appendTimeMs: 1, marks });
  const gate = createGate(sections);
  assert.equal(admit(gate, 2n, 1), undefined);
  assert.equal(admit(gate, 1n, 1), undefined);
  assert.equal(gate.count("producers", HOUR_MS).used, 1);
  assert.equal(gate.count("producers", HOUR_MS + 1).used, 0);
});

const START_MS = 100 * DAY_MS;
const AHEAD_MS = START_MS + 3 * DAY_MS;
/** The time of an append, and the times of the entries that follow it. */
const CLOCK_JUMPS = {
  "a clock that was ahead is corrected": [
    AHEAD_MS,
    START_MS,
    START_MS + HOUR_MS,
  ],
  "a clock jumps back and then forward": [
    START_MS,
    START_MS - 3 * DAY_MS,
    START_MS + MINUTE_MS,
  ],
  "another leader's clock was ahead": [
    START_MS,
    AHEAD_MS,
    START_MS + MINUTE_MS,
  ],
};

for (const [name, [firstMs, ...laterTimes]] of Object.entries(CLOCK_JUMPS)) {
  Deno.test(`count() has the same producers in the total and the holdings after ${name}`, () => {
    const sections = new Sections({});
    const gate = createGate(sections);
    const apply = (appendTimeMs: number, marks = []): void =>
      sections.producers.apply({ logId, baseOffset: 0, appendTimeMs, marks });
    const append = (producerId: bigint, nowMs: number): void => {
      assert.equal(admit(gate, producerId, nowMs), undefined);
      apply(nowMs, [
        { producerId, epoch: 0, sequence: 1, relativeOffset: 0, count: 1 },
      ]);
    };
    const count = (nowMs: number): number[] => {
      const { used, holdings } = gate.count("producers", nowMs);
      return [used, holdings.total];
    };
    append(1n, firstMs);
    assert.deepEqual(count(firstMs), [1, 1]);
    for (const timeMs of laterTimes) apply(timeMs);
    const nowMs = laterTimes.at(-1)!;
    assert.deepEqual(count(nowMs), [0, 0]);
    append(2n, nowMs);
    assert.deepEqual(count(nowMs + MINUTE_MS), [1, 1]);
    assert.deepEqual(count(nowMs + HOUR_MS), [0, 0]);
  });
}

Deno.test("run() releases the entries of a failed change, and bounds the internal entries of a subject", async () => {
  const gate = createGate();
  const claim = (
    count: number,
  ) => [
    {
      table: "logs",
      subject: "ann",
      count,
      key: "",
      action: "create",
    } as const,
  ];
  await assert.rejects(
    gate.run(claim(100), () => Promise.reject(new Error("deposed"))),
    /deposed/,
  );
  gate.check(claim(105), "internal");
  assert.throws(
    () => gate.check(claim(106), "internal"),
    /limit of 100 partitions/,
  );
});

Deno.test("TableGate rejects only the new entries of clients while memory is exhausted", () => {
  let isExhausted = false;
  const gate = new TableGate(
    { sections: new Sections({}) },
    { isMemoryExhausted: () => isExhausted },
  );
  const claims = [{
    table: "logs",
    subject: "ann",
    count: 1,
    key: "",
    action: "create",
  }];
  assert.equal(admit(gate, 1n, 0), undefined);
  isExhausted = true;
  assert.throws(() => gate.check(claims), {
    code: "overloaded",
    message: /memory budget is exhausted/,
  });
  gate.check(claims, "internal");
  assert.deepEqual(
    [admit(gate, 1n, 1), admit(gate, 2n, 1)],
    [undefined, "overloaded"],
  );
  isExhausted = false;
  gate.check(claims);
  assert.equal(admit(gate, 2n, 2), undefined);
});
