import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { MixedGroup, NEW, OLD } from "./mixed_group.ts";

const PENDING = {
  code: "unavailable",
  outcome: "not_done",
  details: { kind: "upgrade_pending" },
};

const isTooOld = (error) =>
  error?.details?.kind === "too_old" ||
  (error?.cause !== undefined && isTooOld(error.cause));

/** Returns a cluster in which only "c" runs the older release, and leads. */
async function startWithLastOldLeader() {
  const { group, world, a } = await MixedGroup.start();
  await world.produce(a, ["first", "second"]);
  await group.lead("c");
  for (const id of ["a", "b"]) await group.restart(id, NEW);
  await group.expect(OLD);
  return { group, world };
}

Deno.test("a new cluster starts at the level of its release, without a raise", async () => {
  const { group } = await MixedGroup.start();
  await group.expect(OLD);
  assert.deepEqual(group.raises, []);
});

Deno.test("open() raises the level of a sole voter before it resolves", async () => {
  const { group, world, a } = await MixedGroup.start(["a"]);
  await world.produce(a, ["old"]);
  const replica = await group.restart("a", NEW);
  assert.equal(replica.sections.features.level, NEW);
  await world.produce(a, ["new"]);
  assert.deepEqual(await world.readValues(replica), ["old", "new"]);
  assert.deepEqual(group.raises, [["a", OLD, NEW]]);
});

Deno.test("a new leader hands leadership back, so that a node can still roll back", async () => {
  const { group, world } = await startWithLastOldLeader();
  await group.lead("a");
  const leader = await world.leader(["c"]);
  await world.produce(leader, ["third"]);
  await group.restart("a", OLD);
  await group.expect(OLD);
  assert.deepEqual(await world.readValues(world.node("a").replica), [
    "first",
    "second",
    "third",
  ]);
});

Deno.test("a new leader passes over an older member that cannot lead", async () => {
  const { group, world } = await MixedGroup.start();
  await group.lead("c");
  await group.restart("a", NEW);
  await group.settled(world.node("b").replica.transferBeforeStop());
  await group.lead("a");
  await world.leader(["c"]);
  await group.expect(OLD);
});

for (
  const [name, end, gapMaxMs] of [
    ["stops", (group) => group.stop("c"), 100],
    ["is drained", (group) => group.announced.get("c").isDrained = true, 100],
    ["loses power", (group) => group.world.crash("c"), 2_000],
  ]
) {
  Deno.test(`the level rises when the last older member ${name}`, async () => {
    const { group, world } = await startWithLastOldLeader();
    await group.settled(world.node("c").replica.transferBeforeStop());
    await end(group);
    await world.time.run(gapMaxMs);
    const leader = await world.leader(["a", "b"]);
    await world.produce(leader, ["third"]);
    assert.deepEqual(group.raises, [[leader.id, OLD, NEW]]);
    world.kill("c");
    await group.open("c", NEW);
    await group.expect(NEW);
  });
}

Deno.test("a leader below its level serves reads and trims, and rejects other writes", async () => {
  const { group, world } = await startWithLastOldLeader();
  // The last older member responds, but refuses to lead.
  await group.settled(world.node("c").replica.transferBeforeStop());
  const leader = await world.leader(["a", "b"]);
  const { replica } = leader;
  const change = { labels: new Map([["key", "value"]]) };
  const bytes = encodeLogCommand({ kind: "alter", id: DEFAULT_LOG_ID, change });
  await assert.rejects(world.produce(leader, ["third"]), PENDING);
  await assert.rejects(replica.execute({ section: LOGS, bytes }), PENDING);
  await world.time.run(5_000);
  await group.settled(replica.readBarrier("linearizable"));
  await group.settled(replica.trim(offset(1)));
  assert.deepEqual(await world.readValues(replica), ["second"]);
  assert.match(replica.upgrade.obstacle, /\bc\b/);
  await group.expect(OLD);
});

Deno.test("the next leader completes a raise that a crash has interrupted", async () => {
  for (let delayMs = 0; delayMs <= 24; delayMs += 3) {
    const { group, world } = await startWithLastOldLeader();
    await group.settled(world.node("c").replica.transferBeforeStop());
    const leader = await world.leader(["a", "b"]);
    await group.stop("c");
    await world.time.run(delayMs);
    world.crash(leader.id);
    await group.open("c", NEW);
    await world.produce(await group.lead("c"), ["third"]);
    await group.open(leader.id, NEW);
    await group.expect(NEW);
    assert.equal((await world.readValues(leader.replica)).length, 3);
  }
});

Deno.test("an older release does not open raised data, and leaves it intact", async () => {
  const { group, world, a } = await MixedGroup.start(["a"]);
  await world.produce(a, ["kept"]);
  await group.restart("a", NEW);
  await assert.rejects(group.restart("a", OLD), isTooOld);
  assert.deepEqual(await world.readValues(await group.open("a", NEW)), [
    "kept",
  ]);
});

for (const source of ["an entry", "a snapshot"]) {
  Deno.test(`an older release stops when it receives the level in ${source}`, async () => {
    const { group, world } = await startWithLastOldLeader();
    await group.stop("c");
    await group.expect(NEW);
    if (source === "a snapshot") await group.compact(await world.leader());
    await group.open("c", OLD);
    await world.time.run(5_000);
    assert.ok(isTooOld(world.node("c").failure));
    world.kill("c");
    await group.open("c", NEW);
    await group.expect(NEW);
  });
}
