import assert from "node:assert/strict";
import {
  addUpgradeEffect,
  describeSilentMajority,
} from "../../../cli/commands/cluster/successors.ts";
import { findProblems } from "../../../cli/commands/monitor/cluster_findings.ts";
import { STOP_PREFIXES } from "../../../core/text/stopped_replicas.ts";
import { GetStatusResponseSchema } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../net/rpc/protobuf.ts";

const NAMES = ["n1", "n2", "n3"];
const VOTERS = { voters: NAMES, reachable: 3, quorum: 2 };
const PLAN = { remarks: [], voters: { before: VOTERS, after: VOTERS } };

/** Returns the snapshot of a cluster at level 15 whose nodes support `levels`. */
function createSnapshot(levels, featureLevel = {}) {
  return {
    leader: "n3",
    featureLevel: { level: 15, pinnedLevel: 0, ...featureLevel },
    nodes: levels.map((supportedLevel, n) => ({
      name: NAMES[n],
      role: "voter",
      supportedLevel,
      status: create(GetStatusResponseSchema, { diskFreeBytes: 10n ** 12n }),
    })),
  };
}

const findSeverities = (snapshot) =>
  findProblems(snapshot, 0)
    .filter(({ problem }) => problem.includes("feature level"))
    .map(({ severity }) => severity);

Deno.test("addUpgradeEffect() announces the end of the rollback only for the last older node", () => {
  const countRemarks = (levels, stopped) =>
    addUpgradeEffect(createSnapshot(levels), PLAN, stopped).remarks.length;
  assert.equal(countRemarks([16, 16, 15], "n3"), 1);
  assert.equal(countRemarks([16, 16, 15], "n1"), 0);
  assert.equal(countRemarks([16, 15, 15], "n3"), 0);
  assert.equal(countRemarks([15, 15, 15], "n3"), 0);
});

Deno.test("a pin during an upgrade is a finding, and prevents the stop of the last older node", () => {
  const pinned = createSnapshot([16, 16, 15], { pinnedLevel: 15 });
  assert.deepEqual(findSeverities(pinned), ["care"]);
  assert.match(addUpgradeEffect(pinned, PLAN, "n3").refusal.wayOut, /unpin/);
  assert.equal(addUpgradeEffect(pinned, PLAN, "n1").refusal, undefined);
  for (
    const [levels, pinnedLevel] of [[[15, 15, 15], 15], [[16, 16, 15], 16]]
  ) {
    assert.deepEqual(
      findSeverities(createSnapshot(levels, { pinnedLevel })),
      [],
    );
  }
});

Deno.test("findProblems() reports a leader below its level as down", () => {
  const blocked = { supportedLevel: 16, upgradeObstacle: "a pin" };
  assert.deepEqual(findSeverities(createSnapshot([16, 16, 16], blocked)), [
    "down",
  ]);
});

Deno.test("describeSilentMajority() does not count a voter that has stopped serving", () => {
  const snapshot = createSnapshot([16, 9, 9]);
  assert.equal(describeSilentMajority(snapshot, PLAN, "n2"), undefined);
  snapshot.nodes[0].status.failedChecks.push({
    name: "disk_writable",
    problem: `${STOP_PREFIXES.fenced}: a member is too old`,
  });
  assert.match(describeSilentMajority(snapshot, PLAN, "n2"), /^n1 /);
});
