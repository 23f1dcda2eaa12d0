/**
 * Tests the eviction of producers, which must depend only on the applied
 * entries.
 */
import assert from "node:assert/strict";
import {
  loadSection,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import {
  producerKey,
  type ProducerLimits,
  ProducerTable,
} from "../../../../core/cluster/producers/producer_table.ts";

const DAY = 86_400_000;
const START = Date.UTC(2026, 0, 1);
const LIMITS = { ageMaxMs: 7 * DAY, countMax: 5, requestsMax: 1_000 };

class Entries {
  table: ProducerTable;
  offset = 0;

  constructor(readonly limits: ProducerLimits = LIMITS) {
    this.table = new ProducerTable(limits);
  }

  /** Applies one entry with the given `[producer ID, sequence]` requests. */
  add(appendTimeMs: number, ...requests: readonly [number, number][]): void {
    const marks = requests.map(([id, sequence], n) => ({
      producerId: BigInt(id),
      epoch: 0,
      sequence,
      relativeOffset: n,
      count: 1,
    }));
    this.table.apply({
      logId: DEFAULT_LOG_ID,
      baseOffset: this.offset,
      appendTimeMs,
      marks,
    });
    this.offset += marks.length;
  }

  /** Returns the IDs of the producers in the table. */
  known(): number[] {
    const ids = Array.from({ length: 300 }, (_, id) => id);
    return ids.filter((id) => {
      const key = producerKey(DEFAULT_LOG_ID, BigInt(id));
      return this.table.check({ key, epoch: 0, sequence: 1 }).kind !== "new";
    });
  }
}

Deno.test("ProducerTable evicts a producer that is idle for longer than the age limit, by entry time", () => {
  const entries = new Entries();
  entries.add(START, [1, 1], [2, 1]);
  for (let hour = 1; hour < 7 * 24; hour++) {
    entries.add(START + hour * 3_600_000, [2, hour + 1]);
  }
  assert.deepEqual(entries.known(), [1, 2]);
  entries.add(START + 7 * DAY, [2, 7 * 24 + 1]);
  entries.add(START + 7 * DAY + 1);
  assert.deepEqual(
    entries.known(),
    [2],
    "an entry without marks also advances the clock",
  );
});

Deno.test("ProducerTable ignores the timestamps of carried-forward records", () => {
  const entries = new Entries();
  entries.add(START, [1, 1]);
  const carried = { marks: [], baseOffset: 0, isCarried: true };
  for (let n = 1; n < 8 * 24; n++) {
    entries.add(START + n, [2, n]);
    const appendTimeMs = START - DAY;
    entries.table.apply({ ...carried, logId: DEFAULT_LOG_ID, appendTimeMs });
  }
  assert.deepEqual(entries.known(), [1, 2]);
});

Deno.test("ProducerTable tolerates a single wrong timestamp", () => {
  const entries = new Entries();
  entries.add(START, [1, 1]);
  entries.add(Date.UTC(2099, 0, 1), [2, 1]);
  entries.add(START + 1_000, [3, 1]);
  entries.add(1, [4, 1]);
  entries.add(START + 2_000, [2, 2]);
  assert.deepEqual(entries.known(), [1, 2, 3, 4]);
});

Deno.test("ProducerTable evicts the least recently used producers when it is full", () => {
  const entries = new Entries();
  for (let n = 1; n <= 50; n++) entries.add(START + n, [1, n], [100 + n, 1]);
  assert.deepEqual(entries.known(), [1, 147, 148, 149, 150]);
});

Deno.test("ProducerTable shortens histories, and evicts no producer, when it has too many requests", () => {
  const entries = new Entries({ ...LIMITS, requestsMax: 10 });
  for (let n = 1; n <= 4; n++) entries.add(START, [1, n], [2, n]);
  for (let n = 1; n <= 3; n++) entries.add(START, [3, n]);
  assert.deepEqual(entries.known(), [1, 2, 3]);
  assert.ok(entries.table.bounds.every(({ used, limit }) => used <= limit));
});

Deno.test("ProducerTable reaches the same state with and without a snapshot in between", () => {
  const uninterrupted = new Entries();
  const reloaded = new Entries();
  for (let n = 1; n <= 40; n++) {
    const time = START + n * 1_000_000 * (n % 3);
    for (const entries of [uninterrupted, reloaded]) {
      entries.add(time, [n % 8, n]);
    }
    const copy = new ProducerTable(LIMITS);
    loadSection(copy, toSectionBytes(reloaded.table));
    reloaded.table.adopt(copy);
  }
  assert.deepEqual(
    toSectionBytes(reloaded.table),
    toSectionBytes(uninterrupted.table),
  );
});
