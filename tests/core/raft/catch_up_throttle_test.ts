/** Tests the throttling of catch-up replication while clients are writing. */
import assert from "node:assert/strict";
import { logIndex } from "../../../core/ids.ts";
import { admitCatchUp } from "../../../core/raft/replication.ts";
import type {
  CatchUpThrottle,
  UncommittedEntry,
} from "../../../core/raft/state.ts";

const MIB = 1024 * 1024;

interface Leader {
  readonly throttle: CatchUpThrottle;
  readonly uncommitted: UncommittedEntry[];
}

function newLeader(): Leader {
  const throttle = {
    lastWriteAtMs: -Infinity,
    writtenBytes: 0,
    lastSentAtMs: -Infinity,
    dueMs: Infinity,
  };
  return { throttle, uncommitted: [] };
}

/**
 * Records a client write, which stays pending until `uncommitted` is cleared.
 */
function write(leader: Leader, sizeBytes: number, proposedAtMs: number): void {
  leader.uncommitted.push({
    index: logIndex(1),
    sizeBytes,
    proposedAtMs,
  });
  leader.throttle.lastWriteAtMs = proposedAtMs;
  leader.throttle.writtenBytes += sizeBytes;
}

/**
 * Returns the number of 1 MiB appends admitted in one second, with one write
 * per millisecond.
 */
function admittedInOneSecond(writtenBytes: number): number {
  const leader = newLeader();
  let admitted = 0;
  for (let nowMs = 0; nowMs < 1_000; nowMs++) {
    write(leader, writtenBytes, nowMs);
    while (admitted < 1_000 && admitCatchUp(leader, MIB, nowMs)) admitted += 1;
    leader.uncommitted.length = 0;
  }
  return admitted;
}

Deno.test("admitCatchUp() does not throttle while no client is writing", () => {
  const leader = newLeader();
  for (let at = 0; at < 100; at++) assert.ok(admitCatchUp(leader, MIB, 0));
  write(leader, 128, 0);
  leader.uncommitted.length = 0;
  assert.equal(admitCatchUp(leader, MIB, 10), false);
  assert.ok(admitCatchUp(leader, MIB, 101));
  assert.ok(admitCatchUp(leader, MIB, 101));
});

Deno.test("admitCatchUp() spaces out appends while clients are writing", () => {
  const admitted = admittedInOneSecond(128);
  assert.ok(admitted >= 20 && admitted <= 50, `${admitted} MiB`);
});

Deno.test("admitCatchUp() admits more bytes than clients write", () => {
  const admitted = admittedInOneSecond(MIB / 4);
  assert.ok(admitted >= 2 * 1_000 / 4, `${admitted} MiB`);
});

Deno.test("admitCatchUp() stops throttling when writes are stalled", () => {
  const leader = newLeader();
  write(leader, 128, 1_000);
  assert.ok(admitCatchUp(leader, MIB, 1_000));
  assert.equal(admitCatchUp(leader, MIB, 1_010), false);
  assert.equal(leader.throttle.dueMs, 1_020);
  assert.ok(admitCatchUp(leader, MIB, 2_001));
  assert.ok(admitCatchUp(leader, MIB, 2_001));
});
