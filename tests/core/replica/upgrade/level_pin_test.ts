import assert from "node:assert/strict";
import { MixedGroup, NEW, OLD } from "./mixed_group.ts";

const PINNED = { details: { kind: "feature_pinned", pin: OLD } };

Deno.test("a pin survives a snapshot, restarts and a new leader", async () => {
  const { group, world, a } = await MixedGroup.start();
  world.isolate("c");
  await group.settled(a.replica.levelPin.pin());
  await group.compact(a);
  world.heal();
  await group.expect(OLD, OLD);
  for (const id of ["a", "b", "c"]) await group.restart(id, OLD);
  const c = await group.lead("c");
  await group.expect(OLD, OLD);
  await group.settled(c.replica.levelPin.unpin());
  await group.expect(OLD);
});

Deno.test("pin() rejects every level but that of the release, and a follower", async () => {
  const { group, world, a } = await MixedGroup.start();
  for (const level of [OLD - 1, NEW]) {
    await assert.rejects(a.replica.levelPin.pin(level), {
      details: { kind: "feature_pin_range" },
    });
  }
  await assert.rejects(world.node("b").replica.levelPin.pin(), {
    code: "not_leader",
  });
  await group.expect(OLD);
});

Deno.test("the flag of a running member is reported, and prevents unpin()", async () => {
  const { group, a: { replica: { levelPin } } } = await MixedGroup.start();
  await group.restart("c", OLD, OLD);
  assert.deepEqual(levelPin.status.pin, { level: OLD, pinnedBy: ["c"] });
  await assert.rejects(levelPin.unpin(), {
    details: { kind: "feature_pin_flag" },
  });
  await group.restart("c", OLD);
  assert.equal(levelPin.status.pin, undefined);
});

Deno.test("open() rejects a stored pin, until the older release has removed it", async () => {
  const { group, world, a } = await MixedGroup.start(["a"]);
  await group.settled(a.replica.levelPin.pin());
  const { term, lastIndex } = a.replica.status();
  await assert.rejects(group.restart("a", NEW), PINNED);
  const replica = await group.open("a", OLD);
  // Only the older release has started a term.
  const status = replica.status();
  assert.deepEqual([status.term, status.lastIndex], [term + 1, lastIndex + 1]);
  await group.settled(replica.levelPin.unpin());
  await group.restart("a", NEW);
  await world.produce(a, ["new"]);
});

Deno.test("open() obeys a change of the pin that the node has not applied", async () => {
  const { group, world, a } = await MixedGroup.start();
  const changeAndCrash = async (change) => {
    await world.time.run(1_000);
    const changed = change();
    const { replica } = world.node("b");
    const { lastIndex } = replica.status();
    world.filter = ({ to, kind }) => to !== "b" || kind === "append";
    await world.time.until(() => replica.status().durableIndex > lastIndex);
    assert.equal(replica.status().commitIndex, lastIndex);
    world.crash("b");
    world.filter = () => true;
    await group.settled(changed);
  };
  await changeAndCrash(() => a.replica.levelPin.pin());
  await assert.rejects(group.open("b", NEW), PINNED);
  await group.open("b", OLD);
  await group.expect(OLD, OLD);
  await changeAndCrash(() => a.replica.levelPin.unpin());
  await group.open("b", NEW);
  await group.expect(OLD);
});

Deno.test("open() rejects a flag below the level of the release", async () => {
  const { group } = await MixedGroup.start(["a"]);
  await assert.rejects(group.restart("a", NEW, OLD), PINNED);
});

Deno.test("a flag at the level of the release ends a stored pin", async () => {
  const { group, a } = await MixedGroup.start(["a"]);
  await group.settled(a.replica.levelPin.pin());
  await group.restart("a", NEW, NEW);
  await group.expect(NEW);
  await group.restart("a", NEW);
});

Deno.test("a pin that is set during the upgrade holds the level until unpin()", async () => {
  const { group, world } = await MixedGroup.start();
  const c = await group.lead("c");
  for (const id of ["a", "b"]) await group.restart(id, NEW);
  await group.settled(c.replica.levelPin.pin());
  await group.stop("c");
  await group.expect(OLD, OLD);
  const leader = await world.leader();
  await assert.rejects(world.produce(leader, ["early"]), {
    details: { kind: "upgrade_pending" },
  });
  await group.settled(leader.replica.levelPin.unpin());
  await group.expect(NEW);
});
