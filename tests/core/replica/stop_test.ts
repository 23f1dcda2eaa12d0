/** Tests the outcome of pending requests when a replica stops. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { isProglogError, type Outcome } from "../../../core/errors.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import {
  bootstrapMember,
  encodeValues,
  NEVER_ABORTED,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
/**
 * An election timeout longer than a shutdown, so that a partitioned leader
 * stays the leader.
 */
const ELECTION_TIMEOUT_MS = 20_000;

function propose(replica: Replica, sequence?: number) {
  const proposal = { records: encodeValues(["x"]), count: 1 };
  return replica.propose(
    sequence === undefined
      ? proposal
      : { ...proposal, producer: { id: 7n, sequence } },
  );
}

async function assertUnavailable(
  what: string,
  promise: Promise<unknown>,
  outcome?: Outcome,
) {
  await assert.rejects(promise, {
    code: "unavailable",
    ...(outcome && { outcome }),
  }, what);
}

/**
 * Returns a leader that has committed an entry and is then partitioned from its
 * followers.
 */
async function createIsolatedLeader() {
  const world = await ReplicaWorld.create(IDS, {
    raft: { electionTimeoutMs: ELECTION_TIMEOUT_MS, uncommittedBytesMax: 1 },
  });
  await world.time.until(
    () =>
      [...world.nodes.values()].some(({ instance: replica }) =>
        replica?.isLeader
      ),
    3 * ELECTION_TIMEOUT_MS,
  );
  const leader = await world.leader();
  await world.produce(leader, ["first"]);
  world.isolate(leader.id);
  return { world, leader };
}

Deno.test("stop() rejects all queued and pending requests", async () => {
  const { world, leader } = await createIsolatedLeader();
  const { replica } = leader;
  const outcome = "unknown" as const;
  const notDone = "not_done" as const;
  const written = propose(replica);
  await world.time.run(10);
  // This one stays queued, because the first uses up the limit on uncommitted
  // bytes.
  const queued = propose(replica);
  const skipping = propose(replica, 3);
  const barrier = replica.readBarrier("linearizable");
  const reader = replica.whenReadable(offset(99), NEVER_ABORTED);
  const checks = Promise.all([
    assertUnavailable("written", written, outcome),
    assertUnavailable("queued", queued, notDone),
    assertUnavailable("out of order", skipping, notDone),
    assertUnavailable("barrier", barrier),
    assertUnavailable("reader", reader),
  ]);
  const change = replica.changeMembership({
    kind: "add_learner",
    member: bootstrapMember("d"),
  });
  const transfer = replica.transferLeadership("nobody");
  await world.time.run(10);
  await world.time.settled(replica.stop());
  await world.time.settled(checks);
  assert.deepEqual(await change, { ok: false, reason: "unknown" });
  assert.deepEqual(await transfer, { ok: false, reason: "not_a_voter" });
  leader.instance = undefined;
  await world.stopAll();
});

Deno.test("stop() rejects concurrent and later requests", async () => {
  const { world, leader } = await createIsolatedLeader();
  const { replica } = leader;
  const requestAll = () => [
    assertUnavailable("propose", propose(replica)),
    assertUnavailable("barrier", replica.readBarrier("linearizable")),
    assertUnavailable(
      "reader",
      replica.whenReadable(offset(99), NEVER_ABORTED),
    ),
    assertUnavailable(
      "change",
      replica.changeMembership({ kind: "remove", id: "b" }),
    ),
    assertUnavailable("transfer", replica.transferLeadership("b")),
    assertUnavailable("hand over", replica.transferBeforeStop()),
    assertUnavailable("trim", replica.trim(offset(1))),
    assertUnavailable("bootstrap", replica.bootstrap([bootstrapMember("a")])),
  ];
  const stopping = replica.stop();
  const during = requestAll();
  await world.time.settled(stopping);
  await Promise.all([...during, ...requestAll()]);
  assert.equal(replica.stop(), stopping, "stop() is idempotent");
  leader.instance = undefined;
  await world.stopAll();
});

Deno.test("stop() interrupts a reclaim that is blocked by a snapshot waiting for space", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 364 });
  const leader = await world.leader();
  const [behind] = world.getFollowers(leader);
  assert(behind);
  await world.converge();
  world.isolate(behind.id);
  for (let n = 0; n < 12; n++) await world.produce(leader, [`v${n}`]);
  await world.time.settled(leader.replica.trim(offset(9)));
  behind.disk.setFreeBytes(0);
  world.heal();
  await world.time.run(3_000);
  const trimming = assertUnavailable("trim", behind.replica.reclaim())
    .catch((error) => error);
  const fromMs = world.time.monotonicMs();
  await world.stop(behind.id);
  await world.time.settled(trimming);
  assert(world.time.monotonicMs() - fromMs < 1_500);
  await world.stopAll();
});

Deno.test("stop() reports a sync that fails while it drains proposals", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  await world.produce(a, ["x"]);
  a.disk.countedKinds = ["sync"];
  a.disk.operationCount = 0;
  a.disk.failOperation = 1;
  const result = assertUnavailable("propose", propose(a.replica));
  await assert.rejects(world.time.settled(a.replica.stop()), {
    code: "disk_failed",
  });
  await result;
  assert.equal(a.failure, undefined);
});

function errorCode(error: unknown): string {
  const cause = isProglogError(error, "unavailable") ? error.cause : error;
  if (!isProglogError(cause)) throw error;
  return cause.code;
}

Deno.test("open() closes all files if it fails", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await world.leader();
  await world.stop("a");
  const { disk } = world.node("a");
  disk.countedKinds = ["sync"];
  let failedCount = 0;
  for (let nth = 1; nth <= 20; nth++) {
    disk.operationCount = 0;
    disk.failOperation = nth;
    const code = await world.open("a").then(() => "open", errorCode);
    // The injected failure has moved past the last sync that open() waits for.
    if (code === "open") break;
    assert.equal(code, "disk_failed");
    failedCount += 1;
    assert.equal(disk.openFiles, 0, `after the failure of sync ${nth}`);
    disk.kill();
  }
  assert(failedCount > 2, `${failedCount} syncs failed`);
});
