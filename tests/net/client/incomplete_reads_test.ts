/** Tests when a read that stopped at an open transaction rejects a condition. */
import assert from "node:assert/strict";
import { IncompleteReads } from "../../../net/client/incomplete_reads.ts";

const CONFLICT = { code: "conflict", outcome: "not_done" };

Deno.test("checkCondition() rejects only the end of an incomplete read, for a second after its first use", () => {
  let nowMs = 0;
  const reads = new IncompleteReads({ monotonicMs: () => nowMs });
  reads.record("", 7);
  nowMs += 3_600_000;
  reads.checkCondition("other", 7);
  reads.checkCondition("default", 8);
  reads.checkCondition("default", undefined);
  assert.throws(() => reads.checkCondition("default", 7), CONFLICT);
  nowMs += 999;
  assert.throws(() => reads.checkCondition("", 7), CONFLICT);
  nowMs += 1;
  reads.checkCondition("", 7);
});

Deno.test("advance() completes a read once a follower has reached its end", () => {
  const reads = new IncompleteReads({ monotonicMs: () => 0 });
  reads.record("a", 7);
  reads.advance("a", 6);
  assert.throws(() => reads.checkCondition("a", 7), CONFLICT);
  reads.advance("a", 7);
  reads.checkCondition("a", 7);
});
