/** Tests for how long the transfer of a snapshot delays a leader's jobs. */
import assert from "node:assert/strict";
import { Manifest } from "../../../../core/pack/manifest.ts";
import type { SnapshotResponse } from "../../../../core/raft/messages.ts";
import type { ReplicaRaft } from "../../../../core/replica/loop/ready_worker.ts";
import { SnapshotTransfers } from "../../../../core/replica/packs/snapshot_transfers.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("SnapshotTransfers.shouldWait() holds while a slow transfer advances, and not for repeated responses", () => {
  const time = new VirtualTime();
  const peers = [{ id: "b", state: "snapshot", silentMs: 0 }];
  const transfers = new SnapshotTransfers({
    options: { clock: time, watcher: { event: () => {}, failed: () => {} } },
    loop: { raft: { status: { peers } } as unknown as ReplicaRaft },
    reports: { hasPacksUpTo: () => true },
    manifests: { current: new Manifest() },
  });
  const decisions = [0, 100, 200, 300, 300, 0, 400].map((position) => {
    time.advance(20_000);
    transfers.receive({ from: "b", position } as SnapshotResponse);
    return transfers.shouldWait();
  });
  assert.deepEqual(decisions, [true, true, true, true, true, false, true]);
});
