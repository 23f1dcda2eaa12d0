/** Tests that plans count only the voters that can keep writes going. */
import assert from "node:assert/strict";
import { TAG_NODE_ID } from "../../../../core/membership/node_view.ts";
import { planRemoval, planStop } from "../../../../core/membership/removal.ts";
import { discountUnfitVoters } from "../../../../net/agent/cluster/unfit_voters.ts";

const FULL = { disk: "low" };
const configuration = {
  members: ["a", "b", "c"].map((id) => ({ id, name: id, role: "voter" })),
};

/** Returns the tolerated failures before and after a plan, and its remarks. */
function judge(plan, goneId: string, tagsById: Record<string, object>) {
  const members = ["a", "b", "c"].map((id) => ({
    status: "alive",
    tags: { [TAG_NODE_ID]: id, ...tagsById[id] },
  }));
  const { voters: { before, after }, remarks } = discountUnfitVoters(plan, {
    members,
    goneId,
  });
  return [before.faultToleranceLeft, after.faultToleranceLeft, ...remarks];
}

const STOP_CASES: [string, string, Record<string, object>, unknown[]][] = [
  ["no problem", "c", {}, [1, 0]],
  ["a slow disk", "c", { b: { disk: "slow" } }, [1, 0]],
  ["its own full disk", "c", { c: FULL }, [0, 0]],
  ["another full disk", "c", { b: FULL }, [
    0,
    -1,
    "writes fail without c: the disk is full on b",
  ]],
  ["full disks that already stop writes", "a", { a: FULL, b: FULL, c: FULL }, [
    -2,
    -2,
    "writes fail with or without a: the disk is full on a, b, c",
  ]],
];

for (const [name, id, tagsById, expected] of STOP_CASES) {
  Deno.test(`discountUnfitVoters() judges a stop with ${name}`, () => {
    const plan = planStop(configuration, { id, name: id }, () => true);
    assert.deepEqual(judge(plan, id, tagsById), expected);
  });
}

Deno.test("discountUnfitVoters() judges a removal that leaves a full disk in the majority", () => {
  const peers = ["b", "c"].map((id) => ({ id, isHeard: true, silentMs: 0 }));
  const plan = planRemoval(
    { id: "a", configuration, peers },
    configuration.members[2],
    { gossip: { leaving: new Set() }, living: "removed" },
  );
  assert.deepEqual(judge(plan, "c", { b: FULL }), [
    0,
    -1,
    "c is alive",
    "writes fail without c: the disk is full on b",
  ]);
});
