/** Tests the limits of the proposal queue and the reuse of batches. */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  DEFAULT_LOG_ID,
  type LogId,
  logIndex,
  term,
} from "../../../../core/ids.ts";
import { REQUEST_OVERHEAD_BYTES } from "../../../../core/limits.ts";
import { POOL_LIMITS_MAX } from "../../../../core/node_budget.ts";
import { createClock } from "../../../../net/os/clock.ts";
import { NodeMemory } from "../../../../core/replica/node_memory.ts";
import { Proposals } from "../../../../core/replica/proposals/proposals.ts";
import { PendingEntries } from "../../../../core/replica/stored/pending_entries.ts";

/** Returns the proposal queue of a leader whose loop never runs. */
function makeProposals(
  {
    memory = new NodeMemory(),
    sections = new Sections({}),
    pendingEntries = new PendingEntries(emptyState(), sections),
  } = {},
): Proposals {
  return new Proposals({
    options: { clock: createClock(), memory },
    pendingEntries,
    sections,
    leadership: { role: "leader", leaderId: "a", term: term(1) },
    fence: { failure: undefined, error: undefined },
    space: { canWriteEntries: true },
    reports: { fullError: undefined },
    upgrade: { error: undefined, checkCommand: () => undefined },
    barriers: { wait: () => Promise.resolve() },
    loop: { wake: () => undefined },
  });
}

/**
 * Proposes records of `size` bytes until the queue is full, and returns their
 * count.
 */
async function fill(proposals: Proposals, size: number): Promise<number> {
  const proposal = {
    records: new Uint8Array(size),
    count: 1,
  };
  const results: Promise<unknown>[] = [];
  while (proposals.checkCapacity(DEFAULT_LOG_ID, size) === undefined) {
    results.push(proposals.propose(proposal, DEFAULT_LOG_ID));
  }
  await assert.rejects(proposals.propose(proposal, DEFAULT_LOG_ID), {
    code: "overloaded",
  });
  Promise.allSettled(results);
  return results.length;
}

Deno.test("propose() limits the number of pending requests, however small they are", async () => {
  const proposals = makeProposals();
  const count = await fill(proposals, 2);
  assert.ok(count <= POOL_LIMITS_MAX.proposals / REQUEST_OVERHEAD_BYTES);
  proposals.rejectAll(new ProglogError("unavailable", "over"));
  assert.equal(proposals.checkCapacity(DEFAULT_LOG_ID, 2), undefined);
});

Deno.test("propose() keeps capacity for other logs when one log is busy", async () => {
  const proposals = makeProposals();
  const size = 1024 * 1024;
  const bytes = await fill(proposals, size) * size;
  assert.ok(
    bytes > POOL_LIMITS_MAX.proposals / 4 &&
      bytes < POOL_LIMITS_MAX.proposals * 0.6,
  );
  assert.equal(proposals.checkCapacity(7 as LogId, size), undefined);
  proposals.rejectAll(new ProglogError("unavailable", "over"));
});

Deno.test("a batch is reused after it is applied, but not after its requests fail", async () => {
  const [memory, sections] = [new NodeMemory(), new Sections({})];
  const pendingEntries = new PendingEntries(emptyState(), sections);
  const proposals = makeProposals({ memory, sections, pendingEntries });
  const proposal = {
    records: new Uint8Array([0x5a, 0]),
    count: 1,
  };
  const propose = (index: number) => {
    const result = proposals.propose(proposal, DEFAULT_LOG_ID);
    const batch = proposals.nextEntry;
    proposals.markProposed({ index: logIndex(index), term: term(1) }, 0);
    return { result, batch };
  };
  const first = propose(1);
  pendingEntries.failWaiters(
    new ProglogError("unavailable", "outcome unknown"),
  );
  await assert.rejects(first.result, { code: "unavailable" });
  assert.notEqual(memory.acquireBatch(), first.batch);
  const second = propose(2);
  pendingEntries.commitTo(logIndex(2));
  assert.deepEqual(await second.result, { offset: 1, count: 1 });
  assert.equal(memory.acquireBatch(), second.batch);
});
