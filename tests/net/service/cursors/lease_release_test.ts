/** Tests requests that arrive while the release of a lease is being replicated. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import {
  changeCursor,
  commitCursor,
} from "../../../../net/service/cursors/cursor_changes.ts";
import { openLog } from "../../../../net/service/cursors/open_cursor.ts";
import { openQueue } from "../../../../net/service/queues/setup/open_queue.ts";
import { makeLogService } from "../../../support/log_service.ts";
import { createTestCall } from "../../../support/test_service.ts";

const CURSOR = { logId: DEFAULT_LOG_ID, name: "billing" };
const call = createTestCall();

/** Runs `test` on a leader whose cursor is leased. `leave` ends the reader's call. */
async function withLease(test) {
  const { node, log } = await makeLogService();
  const group = node.raftGroup;
  const { leases } = group.consumers;
  const put = { ...CURSOR, offset: 0, holdBytesMax: undefined };
  await changeCursor(group, { kind: "put", ...put });
  const waiter = leases.join(CURSOR, { clientId: "ann", leaseMs: 10_000 });
  await waiter.granted;
  try {
    await test({ group, leave: () => leases.leave(waiter) });
  } finally {
    group.consumers.close();
    await log.stop();
  }
}

Deno.test("a commit without a lease succeeds as soon as the reader has left", () =>
  withLease(async ({ group, leave }) => {
    const commit = () =>
      commitCursor(group, call, {
        log: "default",
        name: CURSOR.name,
        nextOffset: 0,
        epoch: 0,
        durable: true,
      });
    await assert.rejects(commit(), { code: "fenced" });
    leave();
    assert.deepEqual(await commit(), {});
  }));

Deno.test("a cursor can become a queue as soon as the reader has left", () =>
  withLease(async ({ group, leave }) => {
    const options = { log: "default", queue: CURSOR.name, start: 0, offset: 0 };
    const open = () =>
      openQueue(group, openLog(group, "default", call), { options, call });
    await assert.rejects(open(), { code: "conflict" });
    leave();
    await open();
    assert.notEqual(group.replica.queues.get(CURSOR), undefined);
  }));
