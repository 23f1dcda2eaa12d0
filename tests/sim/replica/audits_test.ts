/** Tests when `LogAuditor` reports unavailable records as a violation. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { ProglogError } from "../../../core/errors.ts";
import { LogAuditor } from "./audits.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

const SNAPSHOT_INDEX = 36;

/** Returns a node that has received a snapshot, and a function that audits it. */
function createNodeWithSnapshot() {
  const violations: string[] = [];
  const status = { appliedIndex: 0 };
  const node = {
    id: "c",
    incarnation: 1,
    snapshotCount: 1,
    snapshotIndex: SNAPSHOT_INDEX,
    hasDroppedOnItsOwn: false,
    isImpaired: false,
    replica: { findLog: () => ({}), status: () => status },
  };
  const cluster = {
    isSafetyPhase: true,
    isReachable: () => true,
    checkRecovery: () => {},
    isExpectedPackError: () => false,
    countEvent: () => {},
    reportViolation: ({ message }: Error) => violations.push(message),
  } as unknown as ReplicaCluster;
  let result: Promise<void>;
  const auditor = new LogAuditor(cluster, "default", () => result);
  const audit = async (outcome: "complete" | "unavailable") => {
    result = outcome === "complete"
      ? Promise.resolve()
      : Promise.reject(new ProglogError("unavailable", "no record"));
    auditor.start(node as unknown as ReplicaNode);
    await setImmediate();
  };
  return { node, status, audit, violations };
}

Deno.test("LogAuditor accepts unavailable records if the last complete audit preceded the installation of a snapshot", async () => {
  const { status, audit, violations } = createNodeWithSnapshot();
  await audit("complete");
  // Reads fail during the installation, and until later trims are applied.
  await audit("unavailable");
  status.appliedIndex = SNAPSHOT_INDEX;
  await audit("unavailable");
  assert.deepEqual(violations, []);
});

Deno.test("LogAuditor reports unavailable records if the last complete audit followed the installation of a snapshot", async () => {
  const { status, audit, violations } = createNodeWithSnapshot();
  await audit("complete");
  status.appliedIndex = SNAPSHOT_INDEX;
  await audit("complete");
  await audit("unavailable");
  assert.deepEqual(violations, [
    "Deletion: c dropped records of default: no record",
  ]);
});

Deno.test("LogAuditor reports records that a node dropped on its own after a snapshot", async () => {
  const { node, audit, violations } = createNodeWithSnapshot();
  await audit("complete");
  node.hasDroppedOnItsOwn = true;
  await audit("unavailable");
  assert.deepEqual(violations, [
    "Deletion: c dropped records of default: no record",
  ]);
});

Deno.test("LogAuditor excuses a node with a disk fault only until it has recovered and served all records", async () => {
  const { node, status, audit, violations } = createNodeWithSnapshot();
  status.appliedIndex = SNAPSHOT_INDEX;
  node.isImpaired = true;
  await audit("complete");
  await audit("unavailable");
  node.isImpaired = false;
  await audit("unavailable");
  assert.deepEqual(violations, []);
  await audit("complete");
  await audit("unavailable");
  assert.equal(violations.length, 1);
});
