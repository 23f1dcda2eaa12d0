/**
 * Tests commands, the entries that are executed by a section (component) of the
 * replicated state.
 */
import assert from "node:assert/strict";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { COMMAND_BYTES_MAX } from "../../../core/limits.ts";
import {
  REGISTER,
  Register,
  registerSection,
  REJECTED,
} from "../../support/register_section.ts";
import {
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const SECTIONS = { sections: [registerSection()] };

function execute(world: ReplicaWorld, node: WorldNode, ...bytes: number[]) {
  const command = { section: REGISTER, bytes: new Uint8Array(bytes) };
  return world.time.settled(node.replica.execute(command));
}

function expectedResult(nth: number) {
  return { ok: true, response: new Uint8Array([0, 0, 0, nth]) };
}

function readRegister({ replica }: WorldNode): [number, number] {
  const state = replica.sections.get(REGISTER);
  assert(state instanceof Register);
  return [state.count, state.chain];
}

function assertSame(world: ReplicaWorld, count: number): void {
  const [first, ...others] = [...world.nodes.values()].map(readRegister);
  assert.equal(first?.[0], count);
  for (const other of others) assert.deepEqual(other, first);
}

Deno.test("execute() resolves when the command is applied, and all replicas apply the same sequence", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], SECTIONS);
  const leader = await world.leader();
  assert.deepEqual(await execute(world, leader, 1), expectedResult(1));
  await world.produce(leader, ["between"]);
  assert.deepEqual(await execute(world, leader, 2), expectedResult(2));
  assert.deepEqual(await execute(world, leader, REJECTED), {
    ok: false,
    reason: "already_exists",
    message: "The register rejects this command",
  });
  await world.converge();
  await world.time.run(300);
  assertSame(world, 2);
  assert.deepEqual(readValues(leader.replica), ["between"]);
  await world.stopAll();
});

Deno.test("concurrent execute() and propose() calls share one sync", async () => {
  const world = await ReplicaWorld.create(["a"], SECTIONS);
  const a = await world.leader();
  let syncCount = 0;
  a.disk.beforeSync = () => {
    syncCount += 1;
    return Promise.resolve();
  };
  const all = Promise.all([
    execute(world, a, 1),
    world.produce(a, ["x"]),
    execute(world, a, 2),
    world.produce(a, ["y"]),
  ]);
  const results = await world.time.settled(all);
  assert.deepEqual(results, [
    expectedResult(1),
    { offset: 0, count: 1 },
    expectedResult(2),
    { offset: 1, count: 1 },
  ]);
  assert.equal(syncCount, 1);
  await world.stopAll();
});

Deno.test("a section is recovered after a power loss, from the log or from a checkpoint", async () => {
  for (const checkpointBytes of [1_000_000, 100]) {
    const options = { ...SECTIONS, checkpointBytes };
    const world = await ReplicaWorld.create(["a", "b", "c"], options);
    const leader = await world.leader();
    for (let n = 1; n <= 9; n++) {
      assert.deepEqual(await execute(world, leader, n), expectedResult(n));
      await world.produce(leader, [`value ${n}`]);
    }
    await world.converge();
    for (const id of ["a", "b", "c"]) await world.restart(id);
    const next = await world.leader();
    assert.deepEqual(await execute(world, next, 10), expectedResult(10));
    await world.converge();
    await world.time.run(300);
    assertSame(world, 10);
    await world.stopAll();
  }
});

Deno.test("a section is included in the snapshot sent to a follower", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    ...SECTIONS,
    segmentBytesMax: 300,
    raft: { snapshotChunkBytesMax: 16, appendBytesMax: 400 },
  });
  const leader = await world.leader();
  const [behind] = world.getFollowers(leader);
  assert(behind);
  world.isolate(behind.id);
  for (let n = 1; n <= 20; n++) {
    await execute(world, leader, n);
    await world.produce(leader, [`value ${n}`]);
  }
  await world.time.run(300);
  await world.time.settled(leader.replica.trim(offset(12)));
  for (const node of world.nodes.values()) {
    if (node !== behind) await world.time.settled(node.replica.reclaim());
  }
  world.heal();
  await world.converge();
  await world.time.run(300);
  assert(behind.events.some(({ kind }) => kind === "reset"));
  assertSame(world, 20);
  await world.restart(behind.id);
  await world.converge();
  await world.time.run(300);
  assertSame(world, 20);
  await world.stopAll();
});

Deno.test("execute() rejects invalid commands and reports unknown outcomes", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], SECTIONS);
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  const isRejected = (code: string) => (error: unknown) =>
    isProglogError(error) && error.code === code &&
    outcomeOf(error) === "not_done";
  const unknown = { section: 77, bytes: new Uint8Array(1) };
  const tooLarge = {
    section: REGISTER,
    bytes: new Uint8Array(COMMAND_BYTES_MAX + 1),
  };
  await assert.rejects(
    leader.replica.execute(unknown),
    isRejected("invalid_argument"),
  );
  await assert.rejects(
    leader.replica.execute(tooLarge),
    isRejected("too_large"),
  );
  await assert.rejects(execute(world, follower, 1), isRejected("not_leader"));
  world.isolate(leader.id);
  const lost = execute(world, leader, 1);
  await assert.rejects(
    lost,
    (error) => isProglogError(error) && outcomeOf(error) === "unknown",
  );
  await world.stopAll();
});

Deno.test("open() rejects stored state of an unknown section", async () => {
  const world = await ReplicaWorld.create(["a"], SECTIONS);
  await execute(world, await world.leader(), 1);
  await world.stopAll();
  await assert.rejects(
    world.open("a", { sections: [] }),
    (error) =>
      isProglogError(error, "invalid_argument") &&
      error.details["section"] === REGISTER,
  );
  await world.open("a");
  assertSame(world, 1);
  await world.stopAll();
});

Deno.test("execute() called from within the event loop does not wait for the next tick", async () => {
  const world = await ReplicaWorld.create(["a"], SECTIONS);
  const a = await world.leader();
  await execute(world, a, 1);
  const startMs = world.time.monotonicMs();
  // Mimic the request handlers: the read barrier resolves in the middle of an
  // iteration (turn) of the event loop, and the command follows a few
  // microtasks later.
  for (let steps = 0; steps < 12; steps++) {
    const result = a.replica.readBarrier("leader").then(async () => {
      for (let step = 0; step < steps; step++) await undefined;
      return await a.replica.execute({
        section: REGISTER,
        bytes: new Uint8Array([2]),
      });
    });
    await world.time.settled(result);
  }
  assert(
    world.time.monotonicMs() - startMs < 100,
    `${world.time.monotonicMs() - startMs} ms`,
  );
  await world.stopAll();
});
