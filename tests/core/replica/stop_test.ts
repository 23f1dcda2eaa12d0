/** Tests the outcome of pending requests when a replica stops. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { isProglogError, type Outcome } from "../../../core/errors.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import {
  bootstrapMember,
  NEVER_ABORTED,
  recordsOf,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
/**
 * An election timeout longer than a shutdown, so that a partitioned leader
 * stays the leader.
 */
const ELECTION_TIMEOUT_MS = 20_000;

function propose(replica: Replica, sequence?: number) {
  const proposal = { records: recordsOf(["x"]), count: 1 };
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
async function lonelyLeader() {
  const world = await ReplicaWorld.found(IDS, {
    raft: { electionTimeoutMs: ELECTION_TIMEOUT_MS, uncommittedBytesMax: 1 },
  });
  await world.time.until(
    () => [...world.nodes.values()].some(({ replica }) => replica?.isLeader),
    3 * ELECTION_TIMEOUT_MS,
  );
  const leader = await world.leader();
  await world.produce(leader, ["first"]);
  world.cut(leader.id);
  return { world, leader };
}

Deno.test("stop() rejects all queued and pending requests", async () => {
  const { world, leader } = await lonelyLeader();
  const { up } = leader;
  const outcome = "unknown" as const;
  const notDone = "not_done" as const;
  const written = propose(up);
  await world.time.run(10);
  // This one stays queued, because the first uses up the limit on uncommitted
  // bytes.
  const queued = propose(up);
  const skipping = propose(up, 3);
  const barrier = up.readBarrier("linearizable");
  const reader = up.whenReadable(offset(99), NEVER_ABORTED);
  const checks = Promise.all([
    assertUnavailable("written", written, outcome),
    assertUnavailable("queued", queued, notDone),
    assertUnavailable("out of order", skipping, notDone),
    assertUnavailable("barrier", barrier),
    assertUnavailable("reader", reader),
  ]);
  const change = up.changeMembership({
    kind: "add_learner",
    member: bootstrapMember("d"),
  });
  const transfer = up.transferLeadership("nobody");
  await world.time.run(10);
  await world.time.settled(up.stop());
  await world.time.settled(checks);
  assert.deepEqual(await change, { ok: false, reason: "unknown" });
  assert.deepEqual(await transfer, { ok: false, reason: "not_a_voter" });
  leader.replica = undefined;
  await world.stopAll();
});

Deno.test("stop() rejects concurrent and later requests", async () => {
  const { world, leader } = await lonelyLeader();
  const { up } = leader;
  const askAll = () => [
    assertUnavailable("propose", propose(up)),
    assertUnavailable("barrier", up.readBarrier("linearizable")),
    assertUnavailable("reader", up.whenReadable(offset(99), NEVER_ABORTED)),
    assertUnavailable(
      "change",
      up.changeMembership({ kind: "remove", id: "b" }),
    ),
    assertUnavailable("transfer", up.transferLeadership("b")),
    assertUnavailable("hand over", up.transferBeforeStop()),
    assertUnavailable("trim", up.trim(offset(1))),
    assertUnavailable("bootstrap", up.bootstrap([bootstrapMember("a")])),
  ];
  const stopping = up.stop();
  const during = askAll();
  await world.time.settled(stopping);
  await Promise.all([...during, ...askAll()]);
  assert.equal(up.stop(), stopping, "stop() is idempotent");
  leader.replica = undefined;
  await world.stopAll();
});

Deno.test("stop() interrupts a reclaim that is blocked by a snapshot waiting for space", async () => {
  const world = await ReplicaWorld.found(IDS, { segmentBytesMax: 364 });
  const leader = await world.leader();
  const [behind] = world.followersOf(leader);
  assert(behind);
  await world.converge();
  world.cut(behind.id);
  for (let n = 0; n < 12; n++) await world.produce(leader, [`v${n}`]);
  await world.time.settled(leader.up.trim(offset(9)));
  behind.disk.leaveRoom(0);
  world.heal();
  await world.time.run(3_000);
  const trimming = assertUnavailable("trim", behind.up.reclaim())
    .catch((error) => error);
  const fromMs = world.time.monotonicMs();
  await world.stop(behind.id);
  await world.time.settled(trimming);
  assert(world.time.monotonicMs() - fromMs < 1_500);
  await world.stopAll();
});

Deno.test("stop() reports a sync that fails while it drains proposals", async () => {
  const world = await ReplicaWorld.found(["a"]);
  const a = await world.leader();
  await world.produce(a, ["x"]);
  a.disk.countedKinds = ["sync"];
  a.disk.operationCount = 0;
  a.disk.failOperation = 1;
  const answer = assertUnavailable("propose", propose(a.up));
  await assert.rejects(world.time.settled(a.up.stop()), {
    code: "disk_failed",
  });
  await answer;
  assert.equal(a.failure, undefined);
});

function codeOf(error: unknown): string {
  const cause = isProglogError(error, "unavailable") ? error.cause : error;
  if (!isProglogError(cause)) throw error;
  return cause.code;
}

Deno.test("open() closes all files if it fails", async () => {
  const world = await ReplicaWorld.found(["a"]);
  await world.leader();
  await world.stop("a");
  const { disk } = world.node("a");
  disk.countedKinds = ["sync"];
  let failedCount = 0;
  for (let nth = 1; nth <= 20; nth++) {
    disk.operationCount = 0;
    disk.failOperation = nth;
    const code = await world.open("a").then(() => "open", codeOf);
    // The injected failure has moved past the last sync that open() waits for.
    if (code === "open") break;
    assert.equal(code, "disk_failed");
    failedCount += 1;
    assert.equal(disk.openFiles, 0, `after the failure of sync ${nth}`);
    disk.kill();
  }
  assert(failedCount > 2, `${failedCount} syncs failed`);
});
