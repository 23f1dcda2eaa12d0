/**
 * Tests the feature level of a group, which determines the commands that it may
 * use. An operator can pin the level to prevent it from being raised. No
 * released feature has level 3, so these tests define a fictional one.
 */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { encodeRestoreCommand } from "../../../core/cluster/restore_state.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import {
  addLearner,
  FUTURE,
  Group,
  IDS,
  openQueue,
  restore,
  useFuture,
} from "./support/feature_group.ts";
import {
  createLog,
  executeOnLogs,
  readValues,
  type WorldNode,
} from "./support/replica_world.ts";
import { LOGS, RESTORE } from "../../../core/cluster/section_tags.ts";

const TOO_OLD =
  /it has feature level 3, and this version supports levels up to 2; run version 9\.0\.0 or later/;

/** Returns the state of a backup of a group in which `use` ran. */
async function backupAfter(use: (leader: WorldNode) => Promise<unknown>) {
  const { group, world, a } = await Group.start(3);
  await group.settled(use(a));
  const backup = a.replica.sections.createEmpty();
  backup.reset(a.replica.sections.encode());
  backup.retainLogs(() => true);
  await world.stopAll();
  return backup.encode();
}

Deno.test("the first queue raises the level to 2, which persists after the last queue is deleted", async () => {
  const { group, world, a } = await Group.start(2);
  const id = await group.settled(createLog(a.replica, "jobs"));
  await group.expect(1);
  world.isolate("c");
  group.announced.delete("c");
  await group.settled(Promise.all([openQueue(a, id), openQueue(a, id)]));
  assert.deepEqual(group.raised, [2]);
  await group.settled(executeOnLogs(a.replica, { kind: "delete", id }));
  assert.equal(a.replica.sections.queues.size, 0);
  await group.compact(a);
  world.heal();
  await group.expect(2);
  assert.ok(world.node("c").events.some(({ kind }) => kind === "reset"));
  for (const id of IDS) await group.restart(id, 2);
  await group.expect(2);
  await world.stopAll();
});

Deno.test("a member that is known to be too old blocks level 2, also while it is down", async () => {
  const { group, world, a } = await Group.start(2);
  group.announced.set("b", { supportedLevel: 1, isUp: true });
  group.announced.set("c", { supportedLevel: 1, isUp: false });
  const { lastIndex } = a.replica.status();
  await assert.rejects(group.settled(openQueue(a)), {
    code: "unavailable",
    message:
      "Cannot use work queues (feature level 2): b, c run a version before 0.2.0",
  });
  assert.equal(a.replica.status().lastIndex, lastIndex);
  await group.settled(a.replica.changeMembership({ kind: "remove", id: "c" }));
  await world.stop("c");
  await group.restart("b", 2);
  await group.settled(openQueue(await world.leader()));
  await group.expect(2);
  await world.stopAll();
});

Deno.test("allows() is false on every node while a member is too old", async () => {
  const { group, world } = await Group.start(3);
  const listResults = () =>
    ["a", "b"].map((id) =>
      world.node(id).replica.featureGate.allows({ level: 3 })
    );
  group.announced.set("c", { supportedLevel: 2, isUp: true });
  assert.deepEqual(listResults(), [false, false]);
  group.announced.set("c", { supportedLevel: 3, isUp: true });
  assert.deepEqual(listResults(), [true, true]);
  await world.stopAll();
});

Deno.test("a pin survives a snapshot, restarts and a new leader", async () => {
  const { group, world, a } = await Group.start(3);
  world.isolate("c");
  await group.settled(a.replica.featureGate.pin());
  await group.compact(a);
  world.heal();
  await group.expect(1, 1);
  assert.ok(world.node("c").events.some(({ kind }) => kind === "reset"));
  for (const id of IDS) await group.restart(id, 3);
  const c = await group.lead("c");
  await assert.rejects(group.settled(openQueue(c)), {
    code: "invalid_argument",
    message:
      "Cannot use work queues (feature level 2): the cluster is pinned at level 1",
  });
  await group.settled(c.replica.featureGate.pin(2));
  await group.settled(openQueue(c));
  await assert.rejects(group.settled(useFuture(c)), /pinned at level 2/);
  await group.expect(2, 2);
  await group.settled(c.replica.featureGate.unpin());
  await group.expect(2);
  await group.settled(useFuture(c));
  await group.expect(3);
  await world.stopAll();
});

Deno.test("pin() rejects a level below the current or above the supported one", async () => {
  const { group, world, a } = await Group.start(2);
  await group.settled(openQueue(a));
  await assert.rejects(
    group.settled(a.replica.featureGate.pin(1)),
    /at 1: the cluster is already at level 2, and the level never falls/,
  );
  await assert.rejects(
    group.settled(a.replica.featureGate.pin(3)),
    /up to 2/,
  );
  await assert.rejects(
    group.settled(world.node("b").replica.featureGate.pin()),
    {
      code: "not_leader",
    },
  );
  await group.expect(2);
  await world.stopAll();
});

for (const [level, use] of [[2, openQueue], [3, useFuture]] as const) {
  Deno.test(`only the first of a concurrent pin and raise to level ${level} succeeds`, async () => {
    for (const isPinFirst of [true, false]) {
      const { group, world, a } = await Group.start(3);
      const calls = [() => a.replica.featureGate.pin(1), () => use(a)];
      if (!isPinFirst) calls.reverse();
      const results = await group.settled(
        Promise.allSettled(calls.map((call) => call())),
      );
      const statuses = results.map(({ status }) => status);
      assert.deepEqual(statuses, ["fulfilled", "rejected"]);
      await (isPinFirst ? group.expect(1, 1) : group.expect(level));
      await world.stopAll();
    }
  });
}

Deno.test("a new leader obeys an acknowledged pin that it has not applied yet", async () => {
  const { group, world, a } = await Group.start(2);
  await group.settled(a.replica.featureGate.pin());
  const next = await world.electSuccessor(a);
  assert.equal(next.replica.sections.features.pin, undefined);
  const rejected = assert.rejects(openQueue(next), /pinned at level 1/);
  await world.time.run(50);
  world.filter = () => true;
  await group.settled(rejected);
  await group.expect(1, 1);
  await world.stopAll();
});

Deno.test("a pin does not overtake a raise whose outcome is unknown", async () => {
  const { group, world, a } = await Group.start(2);
  world.filter = ({ kind }) => kind !== "append_accepted";
  const unknown = assert.rejects(openQueue(a), { outcome: "unknown" });
  await world.time.run(20);
  a.replica.fence({ kind: "copied", text: "test" });
  await unknown;
  a.replica.fence(undefined);
  const rejected = assert.rejects(
    a.replica.featureGate.pin(1),
    /already at level 2/,
  );
  await world.time.run(20);
  world.filter = () => true;
  await group.settled(rejected);
  await group.expect(2);
  await world.stopAll();
});

Deno.test("level 3 needs every voter and learner to be up and to support it", async () => {
  const { group, world, a } = await Group.start(3);
  const require = () => group.settled(a.replica.featureGate.require(FUTURE));
  await group.restart("b", 2);
  await assert.rejects(require(), {
    code: "unavailable",
    message:
      "Cannot use time travel (feature level 3): b runs a version before 9.0.0",
  });
  await group.restart("b", 3);
  // Gossip still believes that c is up, and has never seen the learner.
  await world.stop("c");
  await world.time.run(500);
  await group.settled(addLearner(a, "d"));
  await world.time.run(2_000);
  await assert.rejects(require(), {
    code: "unavailable",
    outcome: "not_done",
    message: /: c, d are unreachable, and every node must confirm/,
  });
  await group.expect(1);
  await group.open("c", 3);
  await group.settled(a.replica.changeMembership({ kind: "remove", id: "d" }));
  await world.time.run(500);
  await require();
  await require();
  assert.deepEqual(group.raised, [3]);
  for (const id of IDS) await group.restart(id, 3);
  await group.expect(3);
  await world.stopAll();
});

Deno.test("only the first of a concurrent raise and addition of an older node succeeds", async () => {
  for (const isRaiseFirst of [true, false]) {
    const { group, world, a } = await Group.start(3);
    group.announced.set("d", { supportedLevel: 2, isUp: true });
    if (isRaiseFirst) {
      const both = Promise.all([useFuture(a), addLearner(a, "d")]);
      const [, added] = await group.settled(both);
      assert.deepEqual(added, { ok: false, reason: "too_old" });
    } else {
      const added = addLearner(a, "d");
      await assert.rejects(
        group.settled(useFuture(a)),
        /d runs a version before/,
      );
      assert.deepEqual(await added, { ok: true });
    }
    await group.expect(isRaiseFirst ? 3 : 1);
    await world.stopAll();
  }
});

Deno.test("a version that is too old does not open its data, and leaves it intact", async () => {
  const { group, world, a } = await Group.start(3);
  await group.settled(useFuture(a));
  await world.produce(a, ["kept"]);
  await world.converge();
  await assert.rejects(group.restart("c", 2), TOO_OLD);
  assert.deepEqual(readValues(await group.open("c", 3)), ["kept"]);
  await world.stopAll();
});

for (const source of ["entry", "snapshot"]) {
  Deno.test(`a version that is too old stops when it receives the level by ${source}`, async () => {
    const { group, world, a } = await Group.start(3);
    // The node is downgraded just after the leader has checked its version.
    world.isolate("c");
    await group.settled(useFuture(a));
    if (source === "snapshot") await group.compact(a);
    await group.restart("c", 2);
    world.heal();
    const c = world.node("c");
    await world.time.until(() => c.failure !== undefined);
    assert.match(c.failure?.message ?? "", TOO_OLD);
    assert.equal(
      /entry \d+/.test(c.failure?.message ?? ""),
      source === "entry",
    );
    await group.restart("c", 3);
    await world.time.run(2_000);
    await group.expect(3);
    await world.stopAll();
  });
}

for (const [level, use] of [[2, openQueue], [3, useFuture]] as const) {
  Deno.test(`a restore of a backup at level ${level} is subject to the feature level check`, async () => {
    const state = await backupAfter(use);
    const { group, world, a } = await Group.start(3);
    group.announced.set("b", { supportedLevel: level - 1, isUp: true });
    await assert.rejects(
      group.settled(restore(a, state)),
      new RegExp(`this backup \\(feature level ${level}\\): b runs a version`),
    );
    await group.expect(1);
    group.announced.set("b", { supportedLevel: 3, isUp: true });
    assert.ok((await group.settled(restore(a, state))).ok);
    await group.expect(level);
    await world.stopAll();
  });

  Deno.test(`a restore neither lowers level ${level} nor removes a pin`, async () => {
    const { group, world, a } = await Group.start(3);
    // A queue on a missing log is rejected, so the group stays unused.
    await group.settled(use(a, 99));
    await group.settled(a.replica.featureGate.pin());
    const backup = new Sections({});
    await assert.rejects(
      group.settled(restore(a, backup.encode())),
      /would remove the pin/,
    );
    backup.features.resetLabels(a.replica.sections.features);
    assert.ok((await group.settled(restore(a, backup.encode()))).ok);
    await group.expect(level, level);
    await world.stopAll();
  });
}

Deno.test("a restore that is rejected does not raise the level", async () => {
  const state = await backupAfter(useFuture);
  const { group, world, a } = await Group.start(3);
  const execute = (command) =>
    group.settled(a.replica.execute({
      section: RESTORE,
      bytes: encodeRestoreCommand({ backup: "b", ...command }),
    }));
  await execute({ kind: "part", position: 0, bytes: state });
  await world.produce(a, ["used"]);
  const result = await execute({ kind: "begin", epochsBefore: 0 });
  assert.equal(result.ok || result.reason, "already_exists");
  await group.expect(1);
  await world.stopAll();
});

Deno.test("a default log at its label limit blocks pinning but not queues", async () => {
  const { group, world, a } = await Group.start(2);
  const labels = new Map(
    Array.from({ length: LOG_LABELS_MAX }, (_, n) => [`${n}`, "x"]),
  );
  const bytes = encodeLogCommand({
    kind: "alter",
    id: DEFAULT_LOG_ID,
    change: { labels },
  });
  await group.settled(a.replica.execute({ section: LOGS, bytes }));
  await assert.rejects(group.settled(a.replica.featureGate.pin()), {
    code: "too_large",
    message: /^Cannot pin the feature level: .*label of topic "default"/,
  });
  assert.ok((await group.settled(openQueue(a))).ok);
  await group.expect(2);
  const { lastIndex } = a.replica.status();
  await group.settled(openQueue(a));
  assert.equal(
    a.replica.status().lastIndex,
    lastIndex + 1,
    "it proposes the label once",
  );
  await world.stopAll();
});

for (const id of ["a", "c"]) {
  Deno.test(`the flag of the ${id === "a" ? "leader" : "follower"} pins the level until it restarts without it`, async () => {
    const { group, world } = await Group.start(3);
    await group.restart(id, 3, 2);
    const a = await group.lead("a");
    const { featureGate } = a.replica;
    const pinned = {
      code: "invalid_argument",
      message: new RegExp(`pinned at level 2 by --feature-level-pin on ${id}$`),
    };
    await assert.rejects(group.settled(useFuture(a)), pinned);
    await assert.rejects(
      group.settled(featureGate.raise({ dryRun: false })),
      pinned,
    );
    await assert.rejects(group.settled(featureGate.unpin()), {
      message:
        `Cannot unpin the feature level: ${id} runs with --feature-level-pin`,
    });
    assert.ok((await group.settled(openQueue(a))).ok);
    await group.expect(2);

    await group.restart(id, 3);
    assert.ok((await group.settled(useFuture(await group.lead("a")))).ok);
    await group.expect(3);
    await world.stopAll();
  });
}

Deno.test("the lowest of the stored pin and all flags applies", async () => {
  const { group, world, a } = await Group.start(3);
  const { featureGate } = a.replica;
  await group.restart("b", 3, 3);
  await group.restart("c", 3, 2);
  await group.settled(featureGate.pin(3));
  assert.deepEqual(featureGate.status.pin, { level: 2, pinnedBy: ["c"] });
  await group.settled(featureGate.pin(1));
  assert.deepEqual(featureGate.status.pin, { level: 1, pinnedBy: [] });
  await assert.rejects(group.settled(openQueue(a)), /pinned at level 1$/);
  await world.stopAll();
});

Deno.test("raise() needs every member, and a dry run changes nothing", async () => {
  const { group, world, a } = await Group.start(3);
  const raise = (level: number | undefined, dryRun = false) =>
    group.settled(a.replica.featureGate.raise({ level, dryRun }));
  const highest = { level: 3, version: "9.0.0" };
  assert.deepEqual(await raise(undefined, true), highest);
  await assert.rejects(raise(4), /supports levels up to 3/);
  await group.restart("c", 2);
  for (const dryRun of [true, false]) {
    await assert.rejects(raise(3, dryRun), {
      message:
        "Cannot raise the feature level to 3: c runs a version before 9.0.0",
    });
  }
  await group.expect(1);
  await raise(2);
  await group.expect(2);

  await group.restart("c", 3);
  await world.time.run(1_000);
  assert.deepEqual(await raise(undefined), highest);
  assert.deepEqual(await raise(1), highest);
  await group.expect(3);
  await world.stopAll();
});

Deno.test("a restore does not take over the pin in the backup of an older client", async () => {
  const source = await Group.start(2);
  await source.group.settled(source.a.replica.featureGate.pin());
  const state = source.a.replica.sections.encode();
  await source.world.stopAll();
  const { group, world, a } = await Group.start(2);
  assert.ok((await group.settled(restore(a, state))).ok);
  await group.expect(1, undefined);
  await world.stopAll();
});
