// Tests how readers detect that their log was renamed or deleted.

import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { createAllowAllGuard } from "../../../net/service/access/guard.ts";
import {
  checkLogId,
  confirmLogId,
  ReadAccess,
} from "../../../net/service/read_access.ts";
import type { RaftGroup } from "../../../net/service/raft_group.ts";
import { createTestCall } from "../../support/test_service.ts";

Deno.test("ReadAccess detects the deletion of a log that this node learned of after the stream opened", () => {
  const ids = new Map<string, number>();
  const logs = {
    findId: (name: string) => ids.get(name),
    get: () => undefined,
  };
  const group = {
    guard: createAllowAllGuard(),
    plan: { generation: 0 },
    replica: { logs },
  } as unknown as RaftGroup;
  const access = new ReadAccess(group, "new", createTestCall());
  ids.set("new", 7);
  group.plan.generation += 1;
  access.check();
  ids.delete("new");
  group.plan.generation += 1;
  assert.throws(() => access.check(), { code: "not_found" });
});

Deno.test("checkLogId() reveals the new name of a log only to a caller that may read it", () => {
  const logs = { findId: () => undefined, get: () => ({ name: "secret" }) };
  const authorize = ({ subject }) => {
    if (subject !== "root") throw new ProglogError("permission_denied", "No");
  };
  const group = {
    guard: { authorize },
    replica: { logs },
  } as unknown as RaftGroup;
  const check = (subject) => () =>
    checkLogId(
      group,
      { name: "a", id: 7 },
      { subject, role: "client", address: "test" },
    );
  assert.throws(check("root"), {
    message: 'The topic "a" was renamed to "secret"',
  });
  assert.throws(check("guest"), { message: 'The topic "a" was renamed' });
});

Deno.test("confirmLogId() lets a lagging node catch up before it rejects an ID", async () => {
  let id = 5;
  const readBarrier = () => Promise.resolve(id = 7);
  const group = {
    log: () => ({ readBarrier }),
    replica: { logs: { findId: () => id, get: () => undefined } },
  } as unknown as RaftGroup;
  const call = createTestCall();
  await confirmLogId(group, { name: "a", id: 7 }, call);
  await assert.rejects(confirmLogId(group, { name: "a", id: 5 }, call), {
    message: 'The topic "a" was deleted',
  });
});

Deno.test("ReadAccess detects a revocation that was applied during the read barrier", () => {
  const authorize = () => {
    throw new ProglogError("permission_denied", "No");
  };
  const group = {
    guard: { authorize },
    plan: { generation: 2 },
    replica: { logs: { findId: () => 7 } },
  } as unknown as RaftGroup;
  const access = new ReadAccess(group, "a", createTestCall());
  assert.throws(() => access.check(), { code: "permission_denied" });
});
