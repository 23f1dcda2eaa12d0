/**
 * Tests the feature level of a group, which determines the commands that it may
 * use. An operator can pin the level to prevent it from being raised. No
 * released feature has level 3, so these tests define a fictional one.
 */
import assert from "node:assert/strict";
import { FEATURES } from "../../../core/cluster/feature_levels.ts";
import { encodeLogCommand } from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { QUEUES } from "../../../core/cluster/queues.ts";
import {
  encodeRestoreCommand,
  RESTORE,
} from "../../../core/cluster/restore_state.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID, offset } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import {
  bootstrapMember,
  createLog,
  executeOnLogs,
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const FUTURE = {
  level: 3,
  version: "9.0.0",
  name: "time travel",
  section: 200,
};
const TOO_OLD =
  /it has feature level 3, and this version supports levels up to 2; run version 9\.0\.0 or later/;

/**
 * A test cluster whose nodes support different feature levels, which simulated
 * gossip announces.
 */
class Group {
  readonly world = new ReplicaWorld({ segmentBytesMax: 400 });
  readonly announced = new Map<
    string,
    { supportedLevel: number; isUp: boolean }
  >();
  readonly raised: number[] = [];

  /** Starts three nodes that support `level`, with "a" as the leader. */
  static async start(level: number) {
    const group = new Group();
    for (const id of IDS) await group.open(id, level);
    for (const id of IDS) await group.world.bootstrap(id, IDS);
    return { group, world: group.world, a: await group.lead("a") };
  }

  /**
   * Starts a node. Level 1 can only be announced, because the current code
   * always supports queues.
   */
  open(id: string, supportedLevel: number) {
    this.announced.set(id, { supportedLevel, isUp: true });
    const features = [FEATURES.logs, FEATURES.queues];
    const future = {
      features: [...features, FUTURE],
      sections: [{
        tag: FUTURE.section,
        name: "future",
        create: futureSection,
      }],
    };
    return this.world.open(id, {
      ...(supportedLevel === 3 ? future : { features }),
      featureGate: {
        getMemberSupport: (id) => this.announced.get(id),
        onRaised: ({ level }) => this.raised.push(level),
      },
    });
  }

  async restart(id: string, level: number) {
    await this.world.stop(id);
    return await this.open(id, level);
  }

  async lead(id: string): Promise<WorldNode> {
    const { world } = this;
    await world.leader();
    await world.time.run(1_000);
    const leader = await world.leader();
    if (leader.id !== id) {
      await this.settled(leader.replica.transferLeadership(id));
    }
    const next = await world.leader([id]);
    await world.time.run(500);
    return next;
  }

  settled<T>(promise: Promise<T>): Promise<T> {
    return this.world.time.settled(promise);
  }

  /** Asserts the level and the pin on every running node. */
  async expect(level: number, pin?: number) {
    await this.world.time.run(1_000);
    for (const { id, instance: replica } of this.world.nodes.values()) {
      const features = replica?.sections.features;
      if (features === undefined) continue;
      assert.deepEqual([id, features.level, features.pin], [id, level, pin]);
    }
  }

  /** Writes and trims enough that a disconnected node needs a snapshot. */
  async compact(leader: WorldNode) {
    for (let n = 0; n < 20; n++) await this.world.produce(leader, [`${n}`]);
    await this.world.time.run(200);
    await this.settled(leader.replica.trim(offset(18)));
    await this.world.time.run(6_000);
  }
}

function futureSection() {
  let state = new Uint8Array(0);
  return {
    execute(command) {
      state = command;
      return { ok: true, response: command };
    },
    encode: () => state,
    reset: (bytes) => void (state = bytes),
  };
}

function openQueue({ replica }: WorldNode, logId = DEFAULT_LOG_ID) {
  const queue = { logId, name: "workers", offset: 0, createdBy: "" };
  const bytes = encodeQueueCommand({ kind: "open", ...queue });
  return replica.execute({ section: QUEUES, bytes });
}

function useFuture({ replica }: WorldNode) {
  return replica.execute({ section: FUTURE.section, bytes: Uint8Array.of(1) });
}

function addLearner({ replica }: WorldNode, id: string) {
  return replica.changeMembership({
    kind: "add_learner",
    member: bootstrapMember(id),
  });
}

async function restore({ replica }: WorldNode, state: Uint8Array) {
  const execute = (command) =>
    replica.execute({
      section: RESTORE,
      bytes: encodeRestoreCommand({ backup: "b", ...command }),
    });
  await execute({ kind: "part", position: 0, bytes: state });
  return await execute({ kind: "begin", epochsBefore: 0 });
}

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
    message: /: c, d are down, and every member must confirm/,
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
    backup.features.resetLabels({ pin: level });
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
    message: /^Cannot pin the feature level: .*label of the log "default"/,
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
