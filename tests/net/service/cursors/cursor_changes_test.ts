/** Tests when the response to a change of a cursor is sent. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import {
  changeCursor,
  commitCursor,
} from "../../../../net/service/cursors/cursor_changes.ts";
import { makeLogService } from "../../../support/log_service.ts";
import { createTestCall } from "../../../support/test_service.ts";

const CURSOR = { logId: DEFAULT_LOG_ID, name: "billing" };

Deno.test("a durable commit is in the replicated state when it is acknowledged", async () => {
  const { node, log } = await makeLogService();
  const group = node.raftGroup;
  try {
    const records = encodeRecords([{ value: new Uint8Array(1) }]);
    await group.log("default").propose({ records, count: 1 });
    const put = { ...CURSOR, offset: 0, holdBytesMax: undefined };
    await changeCursor(group, { kind: "put", ...put });
    await commitCursor(group, createTestCall(), {
      log: "default",
      name: CURSOR.name,
      nextOffset: 1,
      epoch: 0,
      durable: true,
    });
    assert.equal(group.replica.cursors.get(CURSOR).offset, 1);
  } finally {
    group.consumers.close();
    await log.stop();
  }
});
