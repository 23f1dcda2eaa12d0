/** Leases at a leader, on a clock that the test moves. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../core/cluster/cursor_commands.ts";
import { CURSORS } from "../../../core/cluster/cursors.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import { ConsumerState } from "../../../net/service/consumers/consumer_state.ts";
import { makeLogService } from "../../support/log_service.ts";

const CURSOR = { logId: DEFAULT_LOG_ID, name: "billing" };
const LEASE_MS = 10_000;

const reader = (clientId: string) => ({ clientId, leaseMs: LEASE_MS });

/** With the names of those that it was told to wait for. */
function patientReader(clientId: string) {
  const told: string[] = [];
  const onWaiting = (holder: string) => void told.push(holder);
  return { ...reader(clientId), onWaiting, told };
}

async function makeConsumers() {
  const { log, time } = await makeLogService();
  const group = toGroupReplica(log, {
    bytesMax: undefined,
    ageMaxMs: undefined,
  });
  const put = { ...CURSOR, offset: 0, holdBytesMax: undefined };
  const bytes = encodeCursorCommand({ kind: "put", ...put });
  await group.execute({ section: CURSORS, bytes });
  const openConsumers = () =>
    new ConsumerState({
      ...{ replica: group, clock: time, scheduler: time },
      log: () => log,
    });
  const offset = () => group.cursors.get(CURSOR)?.offset;
  return { consumers: openConsumers(), openConsumers, time, offset, log };
}

/** Lets what is written be applied; "waits" while it has no lease. */
async function stateOf(granted: Promise<number>): Promise<number | "waits"> {
  await new Promise((resolve) => setTimeout(resolve, 50));
  return await Promise.race([granted, "waits" as const]);
}

Deno.test("what the last reader did counts, also where it was not written yet", async () => {
  const { consumers, offset, log } = await makeConsumers();
  const first = consumers.leases.join(CURSOR, reader("ann"));
  const second = consumers.leases.join(CURSOR, reader("bob"));
  const epoch = await first.granted;
  assert.equal(await stateOf(second.granted), "waits");
  consumers.commits.add({ ...CURSOR, epoch, offset: 5 });
  assert.equal(offset(), 0);
  consumers.leases.leave(first);
  assert.ok(await second.granted > epoch);
  assert.equal(offset(), 5);
  consumers.close();
  await log.stop();
});

Deno.test("a lease is taken over by its own reader, not under its name by another subject", async () => {
  const { consumers, log } = await makeConsumers();
  const team = { ...reader("app-1"), subject: "team-a" };
  const first = consumers.leases.join(CURSOR, team);
  await first.granted;
  const stranger = { ...reader("app-1"), subject: "dashboard" };
  const other = consumers.leases.join(CURSOR, stranger);
  assert.equal(await stateOf(other.granted), "waits");
  const again = consumers.leases.join(CURSOR, team);
  await assert.rejects(first.lost, { code: "fenced" });
  assert.ok(await again.granted > first.epoch);
  assert.equal(await stateOf(other.granted), "waits");
  consumers.close();
  await log.stop();
});

Deno.test("a reader that is silent for its lease loses it, one that is heard does not", async () => {
  const { consumers, time, log } = await makeConsumers();
  const first = consumers.leases.join(CURSOR, reader("ann"));
  await first.granted;
  const second = consumers.leases.join(CURSOR, reader("bob"));
  for (let n = 0; n < 4; n++) {
    time.advance(LEASE_MS / 2);
    first.heardMs = time.monotonicMs();
  }
  assert.equal(await stateOf(second.granted), "waits");
  time.advance(LEASE_MS + 1);
  await assert.rejects(first.lost, (error) => isProglogError(error, "fenced"));
  await second.granted;
  consumers.close();
  await log.stop();
});

Deno.test("a new leader leaves a lease alone for its time, but not to its own reader", async () => {
  const { consumers, openConsumers, time, log } = await makeConsumers();
  await consumers.leases.join(CURSOR, reader("ann")).granted;
  // The consumers of another leader, which has only what is replicated.
  const next = openConsumers();
  const other = next.leases.join(CURSOR, reader("bob"));
  assert.equal(await stateOf(other.granted), "waits");
  const again = next.leases.join(CURSOR, reader("ann"));
  await again.granted;
  next.leases.leave(again);
  await other.granted;
  const third = openConsumers();
  const late = third.leases.join(CURSOR, reader("cid"));
  time.advance(LEASE_MS - 1);
  assert.equal(await stateOf(late.granted), "waits");
  time.advance(1);
  await late.granted;
  await log.stop();
});

Deno.test("who waits is told of each holder, also of one that was given the lease later", async () => {
  const { consumers, log } = await makeConsumers();
  const bob = patientReader("bob");
  const cid = patientReader("cid");
  // Nobody has the lease yet when the others join.
  const first = consumers.leases.join(CURSOR, reader("ann"));
  const second = consumers.leases.join(CURSOR, bob);
  consumers.leases.join(CURSOR, cid);
  await first.granted;
  assert.equal(await stateOf(second.granted), "waits");
  assert.deepEqual([bob.told, cid.told], [["ann"], ["ann"]]);
  consumers.leases.leave(first);
  await stateOf(second.granted);
  assert.deepEqual([bob.told, cid.told], [["ann"], ["ann", "bob"]]);
  consumers.close();
  await log.stop();
});
