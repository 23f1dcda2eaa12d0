import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { Metadata } from "../../../net/protocol/grpc/metadata.ts";
import type { ServerCall } from "../../../net/protocol/grpc/types.ts";
import type { Node } from "../../../net/service/node.ts";
import { openGuard } from "../../../net/service/guard.ts";
import {
  checkLogId,
  confirmLogId,
  ReadAccess,
} from "../../../net/service/read_access.ts";

Deno.test("ReadAccess of a log that this node learns of later ends when that one is renamed, not another", () => {
  const ids = new Map<string, number>();
  const logs = {
    nameChangeCount: 0,
    findId: (name: string) => ids.get(name),
    get: () => undefined,
  };
  const node = { guard: openGuard(), group: { logs } };
  const call = { peer: { subject: "root" }, metadata: new Metadata() };
  const access = new ReadAccess(
    node as unknown as Node,
    "new",
    call as unknown as ServerCall,
  );
  ids.set("new", 7);
  logs.nameChangeCount += 1;
  access.check();
  ids.delete("new");
  logs.nameChangeCount += 1;
  assert.throws(() => access.check(), { code: "not_found" });
});

Deno.test("checkLogId() reveals the new name of a log only to a caller that may read it", () => {
  const logs = { findId: () => undefined, get: () => ({ name: "secret" }) };
  const authorize = ({ subject }) => {
    if (subject !== "root") throw new ProglogError("permission_denied", "No");
  };
  const node = { guard: { authorize }, group: { logs } };
  const check = (subject) => () =>
    checkLogId(node, { name: "a", id: 7 }, { subject });
  assert.throws(check("root"), {
    message: 'The log "a" was renamed to "secret"',
  });
  assert.throws(check("guest"), { message: 'The log "a" was renamed' });
});

Deno.test("confirmLogId() lets a lagging node catch up before it rejects an ID", async () => {
  let id = 5;
  const readBarrier = () => Promise.resolve(id = 7);
  const node = {
    log: () => ({ readBarrier }),
    group: { logs: { findId: () => id, get: () => undefined } },
  };
  await confirmLogId(node, { name: "a", id: 7 }, {});
  await assert.rejects(confirmLogId(node, { name: "a", id: 5 }, {}), {
    message: 'The log "a" was deleted',
  });
});
