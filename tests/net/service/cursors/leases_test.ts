/** Tests cursor leases on a leader, in virtual time. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { ConsumerState } from "../../../../net/service/consumer_state.ts";
import { makeLogService } from "../../../support/log_service.ts";
import { CURSORS } from "../../../../core/cluster/section_tags.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";

const CURSOR = { logId: DEFAULT_LOG_ID, name: "billing" };
const LEASE_MS = 10_000;

const reader = (clientId: string) => ({ clientId, leaseMs: LEASE_MS });

/** Returns a reader that records each holder that it is notified of. */
function recordingReader(clientId: string) {
  const holders: string[] = [];
  const onWaiting = (holder: string) => void holders.push(holder);
  return { ...reader(clientId), onWaiting, holders };
}

async function makeConsumers() {
  const { node, log, time } = await makeLogService();
  // The service would release the leases that it does not know.
  node.raftGroup.consumers.close();
  const group = toGroupReplica(log, {
    bytesMax: undefined,
    ageMaxMs: undefined,
  });
  const put = { ...CURSOR, offset: 0, holdBytesMax: undefined };
  const bytes = encodeCursorCommand({ kind: "put", ...put });
  await group.execute({ section: CURSORS, bytes });
  const openConsumers = () =>
    new ConsumerState({
      timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
      ...{ replica: group, clock: time, scheduler: time },
      log: () => log,
    });
  const offset = () => group.cursors.get(CURSOR)?.offset;
  return { consumers: openConsumers(), openConsumers, time, offset, log };
}

/**
 * Lets pending commands apply, and returns the epoch of the lease, or "waits"
 * if it is not granted.
 */
async function leaseState(granted: Promise<number>): Promise<number | "waits"> {
  await new Promise((resolve) => setTimeout(resolve, 50));
  return await Promise.race([granted, "waits" as const]);
}

Deno.test("a holder's pending commit is written before the next lease is granted", async () => {
  const { consumers, offset, log } = await makeConsumers();
  const first = consumers.leases.join(CURSOR, reader("ann"));
  const second = consumers.leases.join(CURSOR, reader("bob"));
  const epoch = await first.granted;
  assert.equal(await leaseState(second.granted), "waits");
  consumers.commits.add({ ...CURSOR, epoch, offset: 5 });
  assert.equal(offset(), 0);
  consumers.leases.leave(first);
  assert.ok(await second.granted > epoch);
  assert.equal(offset(), 5);
  consumers.close();
  await log.stop();
});

Deno.test("a reconnecting reader takes over its lease, but another subject with the same client ID does not", async () => {
  const { consumers, log } = await makeConsumers();
  const team = { ...reader("app-1"), subject: "team-a" };
  const first = consumers.leases.join(CURSOR, team);
  await first.granted;
  const otherSubject = { ...reader("app-1"), subject: "dashboard" };
  const other = consumers.leases.join(CURSOR, otherSubject);
  assert.equal(await leaseState(other.granted), "waits");
  const again = consumers.leases.join(CURSOR, team);
  await assert.rejects(first.ended, { code: "fenced" });
  assert.ok(await again.granted > first.epoch);
  assert.equal(await leaseState(other.granted), "waits");
  consumers.close();
  await log.stop();
});

Deno.test("a reader keeps its lease while it sends messages, and loses it when it falls silent", async () => {
  const { consumers, time, log } = await makeConsumers();
  const first = consumers.leases.join(CURSOR, reader("ann"));
  await first.granted;
  const second = consumers.leases.join(CURSOR, reader("bob"));
  for (let n = 0; n < 4; n++) {
    time.advance(LEASE_MS / 2);
    first.lastContactMs = time.monotonicMs();
  }
  assert.equal(await leaseState(second.granted), "waits");
  time.advance(LEASE_MS + 1);
  await assert.rejects(first.ended, (error) => isProglogError(error, "fenced"));
  await second.granted;
  consumers.close();
  await log.stop();
});

Deno.test("a new leader honors an existing lease until it expires, but lets its holder reacquire it", async () => {
  const { consumers, openConsumers, time, log } = await makeConsumers();
  await consumers.leases.join(CURSOR, reader("ann")).granted;
  // A new leader starts with only the replicated state.
  const next = openConsumers();
  const other = next.leases.join(CURSOR, reader("bob"));
  assert.equal(await leaseState(other.granted), "waits");
  const again = next.leases.join(CURSOR, reader("ann"));
  await again.granted;
  next.leases.leave(again);
  await other.granted;
  const third = openConsumers();
  const late = third.leases.join(CURSOR, reader("cid"));
  time.advance(LEASE_MS - 1);
  assert.equal(await leaseState(late.granted), "waits");
  time.advance(1);
  await late.granted;
  await log.stop();
});

Deno.test("a new leader releases a lease that has expired, although nobody waits for it", async () => {
  const { consumers, openConsumers, time, log } = await makeConsumers();
  const ann = { clientId: "ann", leaseMs: 2 * LEASE_MS };
  await consumers.leases.join(CURSOR, ann).granted;
  consumers.close();
  const next = openConsumers();
  const holders: string[] = [];
  for (let n = 0; n < 2; n++) {
    time.advance(LEASE_MS);
    await new Promise((resolve) => setTimeout(resolve, 50));
    holders.push(log.sections.cursors.get(CURSOR).holder);
  }
  assert.deepEqual(holders, ["ann", ""]);
  next.close();
  await log.stop();
});

Deno.test("a new leader does not release a lease that its holder has reacquired", async () => {
  const { consumers, openConsumers, time, log } = await makeConsumers();
  await consumers.leases.join(CURSOR, reader("ann")).granted;
  consumers.close();
  const next = openConsumers();
  time.advance(LEASE_MS / 2);
  await next.leases.join(CURSOR, reader("ann")).granted;
  time.advance(LEASE_MS / 2);
  await new Promise((resolve) => setTimeout(resolve, 50));
  assert.equal(log.sections.cursors.get(CURSOR).holder, "ann");
  next.close();
  await log.stop();
});

Deno.test("waiters are notified whenever the lease holder changes", async () => {
  const { consumers, log } = await makeConsumers();
  const bob = recordingReader("bob");
  const cid = recordingReader("cid");
  // The first lease is still being granted when the others join.
  const first = consumers.leases.join(CURSOR, reader("ann"));
  const second = consumers.leases.join(CURSOR, bob);
  consumers.leases.join(CURSOR, cid);
  await first.granted;
  assert.equal(await leaseState(second.granted), "waits");
  assert.deepEqual([bob.holders, cid.holders], [["ann"], ["ann"]]);
  consumers.leases.leave(first);
  await leaseState(second.granted);
  assert.deepEqual([bob.holders, cid.holders], [["ann"], ["ann", "bob"]]);
  consumers.close();
  await log.stop();
});
