import assert from "node:assert/strict";
import {
  decodeAtomicResult,
  encodeAtomicCommand,
} from "../../../core/cluster/atomic_writes/commands.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../core/cluster/section_codec.ts";
import { committedEntry } from "../../support/committed_entry.ts";
import { ATOMIC_WRITES } from "../../../core/cluster/section_tags.ts";
import { createSections } from "../../support/sections.ts";

const HOUR_MS = 3_600_000;

function toKey(producer: number) {
  return { producerId: BigInt(producer), sequence: 1, checksum: 0 };
}

/**
 * Stores a result for each of the producers 1 to `count`, and returns the first one
 * that a snapshot of the state still has.
 */
function findOldestKept({ count, intervalMs, errorBytes }): number {
  const sections = createSections();
  const error = new Uint8Array(errorBytes);
  const producers = Array.from({ length: count }, (_, n) => n + 1);
  for (const n of producers) {
    const bytes = encodeAtomicCommand({ kind: "reject", ...toKey(n), error });
    const command = { section: ATOMIC_WRITES, bytes };
    sections.apply(
      committedEntry(n, { command, appendTimeMs: n * intervalMs }),
    );
  }
  const { atomicWrites } = sections.createEmpty();
  loadSection(atomicWrites, toSectionBytes(sections.atomicWrites));
  return producers.find((n) => atomicWrites.findResult(toKey(n)));
}

Deno.test("AtomicWrites evicts a result after a week", () => {
  assert.equal(
    findOldestKept({ count: 200, intervalMs: HOUR_MS, errorBytes: 1 }),
    200 - 7 * 24,
  );
});

Deno.test("AtomicWrites evicts nothing when the clock jumps", () => {
  assert.equal(
    findOldestKept({ count: 3, intervalMs: 1_000 * HOUR_MS, errorBytes: 1 }),
    1,
  );
});

Deno.test("AtomicWrites discards large results but keeps their requests", () => {
  const sections = createSections();
  const error = new Uint8Array(1_000_000);
  const execute = (n: number) => {
    const bytes = encodeAtomicCommand({ kind: "reject", ...toKey(n), error });
    const command = { section: ATOMIC_WRITES, bytes };
    return decodeAtomicResult(
      sections.apply(committedEntry(n, { command })).response,
    );
  };
  for (let n = 1; n <= 10; n++) execute(n);
  assert.deepEqual(
    sections.atomicWrites.bounds.map(({ evictions }) => evictions),
    [0, 2],
  );
  sections.reset(sections.encode());
  assert.deepEqual(execute(1), { kind: "superseded", sequence: 1 });
  assert.equal(execute(3).kind, "rejected");
});
