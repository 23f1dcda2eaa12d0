/** Tests the trims and the background work of a leader that cannot raise the level yet. */
import assert from "node:assert/strict";
import { encodeBaseCommand } from "../../../../core/cluster/streams/stream_bases.ts";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { flipEntry } from "../support/damage.ts";
import { PACK_OPTIONS } from "../support/replica_world.ts";
import { MixedGroup, NEW, OLD } from "./mixed_group.ts";

const RECORD_COUNT = 20;
const VALUE = "x".repeat(200);

/** Starts a sole voter of the older release, and fills several segments. */
async function startFilled(options = {}) {
  const { group, world, a } = await MixedGroup.start(["a"], options);
  const firstIndex = a.replica.status().lastIndex + 1;
  for (let n = 0; n < RECORD_COUNT; n++) await world.produce(a, [VALUE]);
  return { group, world, a, firstIndex };
}

/** Upgrades the voter while a learner of the older release holds the level down. */
async function upgradeBesideLearner(group: MixedGroup) {
  const { world } = group;
  await group.open("b", OLD);
  // The learner must not be promoted.
  world.filter = (message) =>
    message.kind !== "append" || message.entries.length === 0;
  const member = { id: "b", name: "b", address: "b:8400" };
  await group.settled(
    world.node("a").replica.changeMembership({ kind: "add_learner", member }),
  );
  const replica = await group.restart("a", NEW);
  await world.time.run(2_000);
  assert.equal(replica.upgrade.error?.details.kind, "upgrade_pending");
  return replica;
}

Deno.test("retention and packing wait for the raise, and then start in the same term", async () => {
  const retention = { bytesMax: undefined, ageMaxMs: undefined };
  const packs = { ...PACK_OPTIONS };
  const options = { retention, packs };
  const { group, world, a } = await startFilled(options);
  // The new process finds the log over both limits.
  retention.bytesMax = 3_000;
  packs.localBytes = 1_000;
  const replica = await upgradeBesideLearner(group);
  const { term, lastIndex } = replica.status();
  await world.time.run(20_000);
  assert.deepEqual(
    [replica.status().lastIndex, replica.packStatus.lastError, a.warnings],
    [lastIndex, undefined, []],
  );

  await group.stop("b");
  await world.time.until(
    () => replica.lowestOffset > 0 && replica.packStatus.packCount > 0,
    30_000,
  );
  assert.equal(replica.status().term, term);
  await world.stopAll();
});

Deno.test("a leader below its level trims on a full disk, and accepts the base of a stream", async () => {
  const { group, world, a } = await startFilled({ reserveBytes: 40_000 });
  const replica = await upgradeBesideLearner(group);
  a.disk.setFreeBytes(0);
  const command = encodeBaseCommand({ kind: "release", logId: DEFAULT_LOG_ID });
  await group.settled(replica.execute(command));
  assert.ok(await group.settled(replica.trim(offset(RECORD_COUNT))) > 0);
  assert.equal(replica.sections.features.level, OLD);
  await world.stopAll();
});

Deno.test("a trim of damaged entries lets a leader raise the level", async () => {
  const { group, world, a, firstIndex } = await startFilled({ packs: false });
  await group.stop("a");
  flipEntry(a.disk, firstIndex + 2, "header");
  if (a.disk.exists("/data/default/checkpoint")) {
    a.disk.remove("/data/default/checkpoint");
  }
  const replica = await group.open("a", NEW);
  await assert.rejects(world.produce(a, ["new"]), {
    details: { kind: "upgrade_pending" },
  });
  await group.settled(replica.trim(offset(RECORD_COUNT - 1)));
  await world.time.until(() => replica.sections.features.level === NEW, 30_000);
  assert.equal((await world.produce(a, ["new"])).offset, RECORD_COUNT);
  await world.stopAll();
});
