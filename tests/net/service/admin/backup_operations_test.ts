/** Tests the permission that backups and restores need. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { Backups } from "../../../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("every method of Backups needs admin on all logs", async () => {
  const checks: string[] = [];
  const guard = {
    generation: 0,
    authorize({ subject }, object, action) {
      checks.push(`${subject} ${object} ${action}`);
      throw new ProglogError("permission_denied", "Denied");
    },
  };
  const time = new VirtualTime();
  const timers = { clock: time, scheduler: time };
  const node = createTestNode("a", { ...timers, guard });
  const methods = apiMethods(createTestService(node, timers));
  const call = createTestCall() as never;
  const empty = new Uint8Array(0);
  for (const path of Backups.methods.map(methodPath)) {
    const method = methods.get(path);
    const run = async () => {
      if (method?.kind === "unary") await method.handle(empty, call);
      if (method?.kind === "server_stream") {
        await method.handle(empty, {} as never, call);
      }
    };
    await assert.rejects(run, { code: "permission_denied" }, path);
  }
  assert.deepEqual(checks, Array.from({ length: 6 }, () => "root * admin"));
});
