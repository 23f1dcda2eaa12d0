/** Tests the admission of large reads against the budget for unread responses. */
import assert from "node:assert/strict";
import {
  AdmissionQueue,
  SMALL_READ_BYTES,
  STALL_MAX_MS,
} from "../../../net/transport/admission_queue.ts";
import { MemoryBudget } from "../../../net/transport/memory_budget.ts";
import { settle, VirtualTime } from "../../support/virtual_time.ts";

const MIB = 1024 * 1024;
const RECORD_BYTES = 3 * MIB;
const JSON_BYTES = 4 * MIB;

function createServer() {
  const time = new VirtualTime();
  const budget = new MemoryBudget(36 * MIB);
  const queue = new AdmissionQueue(budget, time);
  /** The connections in the order in which their reads were admitted. */
  const served = [];
  const connect = () => {
    const connection = {
      isClosed: false,
      admission: queue.join(() => connection.isClosed),
      share: budget.join(() => connection.close()),
      close() {
        connection.isClosed = true;
        connection.share.leave();
      },
      /** Reads one record, whose response the client leaves unread. */
      async read() {
        for (let wait; (wait = connection.admission.check(RECORD_BYTES));) {
          await wait.cold;
          if (connection.isClosed) return;
        }
        connection.admission.charge(RECORD_BYTES);
        served.push(connection);
        queueMicrotask(() => connection.share.add(JSON_BYTES));
      },
    };
    return connection;
  };
  /** Starts a read on each of `count` new connections. */
  const startReads = async (count: number) => {
    const connections = Array.from({ length: count }, connect);
    for (const connection of connections) connection.read();
    await settle();
    return connections;
  };
  return { time, budget, served, connect, startReads };
}

Deno.test("AdmissionQueue admits simultaneous reads up to the budget, and the others in order", async () => {
  const { time, served, startReads } = createServer();
  const connections = await startReads(30);
  assert.equal(served.length, 9);
  for (const { share } of connections) {
    share.add(-JSON_BYTES);
    await time.run(STALL_MAX_MS / 2);
  }
  assert.ok(served.every((each, index) => each === connections[index]));
  assert.equal(served.length, 30);
  assert.ok(!connections.some(({ isClosed }) => isClosed));
  assert.equal(time.timerCount, 0);
});

Deno.test("AdmissionQueue closes connections that do not read only after a stall", async () => {
  const { time, budget, served, startReads } = createServer();
  const connections = await startReads(30);
  const countClosed = () =>
    connections.filter(({ isClosed }) => isClosed).length;
  await time.run(STALL_MAX_MS - 20);
  assert.equal(countClosed(), 0);
  await time.run(40);
  assert.deepEqual([countClosed(), served.length], [5, 14]);
  await time.until(() => served.length === 30);
  assert.ok(budget.heldBytes <= budget.maxBytes);
  assert.equal(time.timerCount, 0);
});

Deno.test("AdmissionQueue shrinks the reads of small records instead of delaying them", async () => {
  const { connect, startReads } = createServer();
  const { admission } = connect();
  await startReads(7);
  assert.ok(admission.getBytesMax() >= MIB);
  assert.equal(admission.check(admission.getBytesMax()), undefined);
  await startReads(10);
  assert.equal(admission.getBytesMax(), SMALL_READ_BYTES);
  assert.equal(admission.check(SMALL_READ_BYTES), undefined);
  assert.equal(admission.getWait(), undefined);
});

Deno.test("AdmissionQueue evicts nobody for a connection that has closed", async () => {
  const { time, startReads } = createServer();
  const connections = await startReads(10);
  assert.notEqual(connections[9].admission.getWait(), undefined);
  connections.pop().close();
  await time.run(2 * STALL_MAX_MS);
  assert.ok(!connections.some(({ isClosed }) => isClosed));
  assert.equal(time.timerCount, 0);
});

Deno.test("AdmissionQueue admits a record that is larger than the budget", async () => {
  const { time, connect, startReads } = createServer();
  await startReads(9);
  const { admission } = connect();
  await time.settled(admission.check(100 * MIB).cold);
  assert.equal(admission.check(100 * MIB), undefined);
});
