/**
 * Injects a failure at each disk operation of a sole voter in turn, followed by
 * a power loss. Acknowledged records must survive exactly once and in order,
 * and unacknowledged ones must be safe to retry.
 */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { isProglogError } from "../../../core/errors.ts";
import { scale } from "../../support/scale.ts";
import { bootstrapMember, ReplicaWorld } from "./support/replica_world.ts";

const PRODUCER = 7n;
const VALUES = Array.from({ length: 12 }, (_, n) => `value-${n}`);

interface Run {
  readonly world: ReplicaWorld;
  readonly acknowledged: Map<number, string>;
  isFinished: boolean;
}

/** Bootstraps, produces, trims and stops. Returns early if the disk fails. */
async function runWorkload(run: Run): Promise<void> {
  const { world, acknowledged } = run;
  const node = world.node("a");
  try {
    await world.open("a");
    await world.bootstrap("a", ["a"]);
    for (const [n, value] of VALUES.entries()) {
      const producer = { id: PRODUCER, sequence: n + 1 };
      const { offset } = await world.produce(node, [value], producer);
      acknowledged.set(offset, value);
    }
    await world.time.settled(node.replica.trim(offset(6)));
    await world.stop("a");
    run.isFinished = true;
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
}

async function recoverAndCheck({ world, acknowledged }: Run): Promise<void> {
  world.crash("a");
  await world.open("a");
  const node = world.node("a");
  await world.time.settled(node.replica.bootstrap([bootstrapMember("a")]));
  const before = valuesFrom(
    node.replica.lowestOffset,
    await world.readValues(node.replica),
  );
  for (const [offset, value] of acknowledged) {
    if (offset < node.replica.lowestOffset) continue;
    assert.equal(before.get(offset), value, `offset ${offset}`);
  }
  const start = Math.max(acknowledged.size, 1);
  for (let sequence = start; sequence <= VALUES.length; sequence++) {
    const producer = { id: PRODUCER, sequence };
    const value = VALUES[sequence - 1] ?? "";
    const result = await world.produce(node, [value], producer);
    assert.deepEqual(result, { offset: sequence - 1, count: 1 });
  }
  const values = VALUES.slice(node.replica.lowestOffset);
  assert.deepEqual(await world.readValues(node.replica), values);
  await world.stop("a");
}

function valuesFrom(first: number, values: readonly string[]) {
  return new Map(values.map((value, n) => [first + n, value]));
}

for (const kind of ["write", "sync", "read"] as const) {
  Deno.test(`no record is lost or duplicated after any failed ${kind} and a power loss`, async () => {
    let failedCount = 0;
    for (let nth = 1;; nth++) {
      const world = new ReplicaWorld({ segmentBytesMax: 364, seed: nth });
      const { disk } = world.node("a");
      disk.countedKinds = [kind];
      disk.failOperation = nth;
      const run: Run = { world, acknowledged: new Map(), isFinished: false };
      await runWorkload(run);
      if (disk.operationCount < nth) break;
      failedCount += 1;
      await recoverAndCheck(run);
    }
    assert(failedCount > 15, `only ${failedCount} operations`);
  });
}

Deno.test("open() finds the log after a power loss that drops unsynced directory entries", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const node = world.node("a");
  await world.produce(node, ["acknowledged"]);
  world.crash("a", { nextU32: () => 0 });
  await world.open("a");
  await world.leader();
  assert.deepEqual(await world.readValues(node.replica), ["acknowledged"]);
  await world.stop("a");
});

Deno.test("open() recovers from a power loss during a trim and a write", async () => {
  for (let seed = 1; seed <= scale({ small: 20, full: 60 }); seed++) {
    const world = await ReplicaWorld.create(["a"], {
      segmentBytesMax: 364,
      seed,
    });
    const run: Run = { world, acknowledged: new Map(), isFinished: false };
    const node = world.node("a");
    for (const [n, value] of VALUES.slice(0, 8).entries()) {
      const producer = { id: PRODUCER, sequence: n + 1 };
      const { offset } = await world.produce(node, [value], producer);
      run.acknowledged.set(offset, value);
    }
    // Both operations are in flight at the power loss. The seed decides how far
    // they get.
    const trimming = node.replica.trim(offset(4));
    trimming.catch(() => undefined);
    const producer = { id: PRODUCER, sequence: 9 };
    node.replica.propose({
      records: new Uint8Array([0x5a, 0x02, 0x0a, 0x00]),
      count: 1,
      producer,
    }).catch(() => undefined);
    for (let turn = seed % 20; turn > 0; turn--) await Promise.resolve();
    if (seed % 3 === 0) await world.time.run(0);
    world.crash("a");
    await world.open("a");
    const values = valuesFrom(
      node.replica.lowestOffset,
      await world.readValues(node.replica),
    );
    for (const [offset, value] of run.acknowledged) {
      if (offset >= node.replica.lowestOffset) {
        assert.equal(values.get(offset), value, `seed ${seed}`);
      }
    }
    const result = await world.produce(node, ["again"], producer);
    assert.deepEqual(result, { offset: 8, count: 1 }, `seed ${seed}`);
    assert.equal(node.replica.stableOffset, 9);
    await world.stop("a");
  }
});
