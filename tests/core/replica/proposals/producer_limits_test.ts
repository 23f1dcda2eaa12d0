/** Tests deduplication and fencing while the producer table is at its limits. */
import assert from "node:assert/strict";
import { getLevelVersion } from "../../../../core/migration/levels.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID as logId } from "../../../../core/ids.ts";
import { Producers } from "../../../../core/replica/stored/producers.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { fc } from "../../../support/property.ts";
import { scale } from "../../../support/scale.ts";

const LIMITS = { ageMaxMs: 3 * HOUR_MS, countMax: 4, requestsMax: 50 };

function createTable(level = 10) {
  const sections = new Sections({ producerLimits: LIMITS });
  sections.features.raiseTo(getLevelVersion(level));
  const producers = new Producers(sections.producers);
  let [baseOffset, appendTimeMs] = [0, 1];
  const apply = (marks: object[]) => {
    sections.producers.apply(
      committedEntry(1, { logId, baseOffset, appendTimeMs, marks }),
    );
    baseOffset += marks.length;
  };
  const summarize = ({ kind, accepted, reason }) =>
    accepted?.offset ?? reason?.code ?? kind;
  return {
    sections,
    /** Appends the first requests of a producer, with one record each. */
    append(id: number, count: number, epoch = 0) {
      for (let sequence = 1; sequence <= count; sequence++) {
        apply([{
          producerId: BigInt(id),
          epoch,
          sequence,
          relativeOffset: 0,
          count: 1,
        }]);
      }
    },
    idle(hours: number) {
      for (let n = 0; n < hours; n++) {
        appendTimeMs += HOUR_MS;
        apply([]);
      }
    },
    /** Returns the results of a native request and of a Kafka request. */
    check(id: number, sequence: number, epoch = 0) {
      const request = { id: BigInt(id), sequence, epoch };
      return [
        producers.check(request, logId),
        producers.checkRecordSequence(request, {
          logId,
          count: 1,
          lastDeletionMs: Infinity,
        }),
      ].map(summarize);
    },
    countEvictions: () =>
      sections.producers.bounds.map(({ evictions }) => evictions),
  };
}

Deno.test("busy producers shorten the history of an idle one, whose retries are never appended", () => {
  const table = createTable();
  for (const id of [1, 2, 3]) table.append(id, 20);
  assert.deepEqual(table.check(1, 16), [15, 15]);
  assert.deepEqual(table.check(1, 21), ["new", "new"]);
  for (const sequence of [1, 15]) {
    assert.deepEqual(table.check(1, sequence), [
      "already_exists",
      "out_of_order",
    ]);
  }
  assert.deepEqual(table.check(2, 1), [20, 20]);
  assert.deepEqual(table.countEvictions(), [0, 15, 0]);
});

for (const cause of ["age", "count"]) {
  Deno.test(`a fence outlives a history that is evicted by ${cause}`, () => {
    const table = createTable();
    table.append(1, 3, 2);
    if (cause === "age") table.idle(4);
    else for (const id of [2, 3, 4, 5]) table.append(id, 1);
    assert.equal(table.countEvictions()[0], cause === "age" ? 0 : 1);
    for (let round = 0; round < 2; round++) {
      assert.deepEqual(table.check(1, 1, 1), ["fenced", "fenced"]);
      assert.deepEqual(table.check(1, 1, 3), ["new", "new"]);
      assert.deepEqual(table.check(1, 4, 2), ["out_of_order", "new"]);
      table.sections.reset(table.sections.encode());
      table.idle(4);
    }
  });
}

Deno.test("the oldest fence is evicted and counted if there are too many", () => {
  const table = createTable();
  for (let id = 1; id <= 9; id++) table.append(id, 1, 2);
  assert.deepEqual([1, 2].map((id) => table.check(id, 1, 1)[0]), [
    "new",
    "fenced",
  ]);
  assert.deepEqual(table.countEvictions(), [5, 0, 1]);
});

Deno.test("a table that is decoded from snapshots evicts like one that is not", async () => {
  const step = fc.tuple(
    fc.nat(11),
    fc.nat(40),
    fc.nat(2),
    fc.nat(2),
    fc.boolean(),
  );
  await fc.assert(
    fc.property(
      fc.array(step, { minLength: 30 }),
      fc.nat(10),
      (steps, raisedAt) => {
        const [running, restarted] = [createTable(9), createTable(9)];
        for (
          const [n, [id, count, epoch, hours, restarts]] of steps.entries()
        ) {
          for (const table of [running, restarted]) {
            if (n === raisedAt) {
              table.sections.features.raiseTo(
                getLevelVersion(10),
              );
            }
            table.append(id + 1, count, epoch);
            table.idle(hours);
          }
          if (restarts) restarted.sections.reset(restarted.sections.encode());
          assert.deepEqual(
            restarted.sections.encode(),
            running.sections.encode(),
          );
        }
      },
    ),
    { numRuns: scale({ small: 10, full: 40 }) },
  );
});
