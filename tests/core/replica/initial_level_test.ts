/**
 * Tests the feature level that a new cluster starts with. The cluster reports it
 * at once, and stores it when it is first used.
 */
import assert from "node:assert/strict";
import { Sections } from "../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import {
  addLearner,
  Group,
  IDS,
  restore,
  useFuture,
} from "./support/feature_group.ts";
import {
  createLog,
  encodeValues,
  type WorldNode,
} from "./support/replica_world.ts";

function getReportedLevel({ replica }: WorldNode): number {
  return replica.featureGate.status.level;
}

Deno.test("a new cluster takes its initial level with its first record, even if the founder is down", async () => {
  const { group, world } = await Group.found();
  for (const id of IDS) assert.equal(getReportedLevel(world.node(id)), 3);
  await group.expect(1);
  world.crash("a");
  group.announced.delete("a");
  const leader = await world.leader(["b", "c"]);
  await world.produce(leader, ["first"]);
  await group.expect(3);
  const { labels } = leader.replica.sections.logs.get(DEFAULT_LOG_ID)!;
  assert.deepEqual([...labels], []);
  await assert.rejects(
    group.settled(leader.replica.featureGate.pin(2)),
    /already at level 3/,
  );
  await world.stopAll();
});

Deno.test("a new cluster can use a feature of its initial level while a member is down", async () => {
  const { group, world, a } = await Group.found();
  world.crash("c");
  group.announced.set("c", { supportedLevel: 3, isUp: false });
  await world.time.run(5_000);
  assert.ok((await group.settled(useFuture(a))).ok);
  await group.expect(3);
  await world.stopAll();
});

for (const level of [1, 2]) {
  Deno.test(`a pin lowers the level of a new cluster to ${level}, and older versions can then run it`, async () => {
    const { group, world, a } = await Group.found();
    await group.settled(a.replica.featureGate.pin(level));
    await group.settled(a.replica.featureGate.unpin());
    assert.equal(getReportedLevel(a), level);
    await world.produce(a, ["first"]);
    await group.expect(level);
    for (const id of IDS) await group.restart(id, 2);
    await world.produce(await group.lead("a"), ["second"]);
    await group.expect(level);
    await world.stopAll();
  });
}

for (
  const [name, supportedLevel, pinnedLevel] of [["an older node", 2], [
    "a node with the flag",
    3,
    2,
  ]] as const
) {
  Deno.test(`${name} that joins a new cluster lowers its level, even if it is down at the first use`, async () => {
    const { group, world, a } = await Group.found();
    await group.open("d", supportedLevel, pinnedLevel);
    assert.ok((await group.settled(addLearner(a, "d"))).ok);
    await world.stop("d");
    group.announced.delete("d");
    assert.equal(getReportedLevel(a), 2);
    await group.settled(createLog(a.replica, "first"));
    await group.open("d", 2);
    await group.expect(2);
    await world.stopAll();
  });
}

Deno.test("an older node cannot join a new cluster after its first use", async () => {
  const { group, world, a } = await Group.found();
  await world.produce(a, ["first"]);
  await group.open("d", 2);
  assert.deepEqual(await group.settled(addLearner(a, "d")), {
    ok: false,
    reason: "too_old",
  });
  await world.stopAll();
});

Deno.test("a flag that is set before the first use limits the initial level", async () => {
  const { group, world } = await Group.found();
  await group.restart("c", 3, 2);
  await world.produce(await group.lead("a"), ["first"]);
  await group.expect(2);
  await world.stopAll();
});

Deno.test("a new cluster accepts a restore, and keeps its initial level", async () => {
  const { group, world, a } = await Group.found();
  assert.ok((await group.settled(restore(a, new Sections({}).encode()))).ok);
  await group.expect(3);
  await world.stopAll();
});

Deno.test("a cluster that an older version founded keeps its level when it is used", async () => {
  const { group, world } = await Group.start(2);
  for (const id of IDS) await group.restart(id, 3);
  const a = await group.lead("a");
  await world.produce(a, ["first"]);
  await group.expect(1);
  assert.equal(getReportedLevel(a), 1);
  await world.stopAll();
});

for (const first of ["node", "record"]) {
  Deno.test(`an older node that joins during the first use is either supported or refused (${first} first)`, async () => {
    const { group, world, a } = await Group.found();
    await group.open("d", 2);
    const write = () =>
      a.replica.propose({ records: encodeValues(["first"]), count: 1 });
    const writing = first === "record" ? write() : undefined;
    const adding = addLearner(a, "d");
    const [outcome] = await group.settled(
      Promise.all([adding, writing ?? write()]),
    );
    await world.time.run(1_000);
    assert.equal(a.replica.sections.features.level, outcome.ok ? 2 : 3);
    await world.stopAll();
  });
}
