/** Who may take a backup, and restore one. */
import assert from "node:assert/strict";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  ServerCall,
  ThrottledSink,
} from "../../../net/protocol/grpc/types.ts";
import type { Node } from "../../../net/service/node.ts";
import { backupsMethods } from "../../../net/rpc/backup_methods.ts";
import { Metadata } from "../../../net/protocol/grpc/metadata.ts";
import { fakeCluster, fakeGroup } from "../../support/fake_cluster.ts";

Deno.test("each call of Backups needs admin on all logs", async () => {
  const asked: string[] = [];
  const node = {
    group: fakeGroup(),
    cluster: fakeCluster("n"),
    guard: {
      generation: 0,
      authorize({ subject }, object, action) {
        asked.push(`${subject} ${object} ${action}`);
        throw new ProglogError("permission_denied", "No");
      },
    },
  } as Partial<Node> as Node;
  const peer = { subject: "eve", role: "client", address: "a:1" } as const;
  const call = { peer, metadata: new Metadata() } as Partial<
    ServerCall
  > as ServerCall;
  const methods = backupsMethods(node);
  assert.equal(methods.size, 6);
  const nothing = new Uint8Array(0);
  for (const [path, method] of methods) {
    const run = async () => {
      if (method.kind === "unary") await method.handle(nothing, call);
      if (method.kind === "server_stream") {
        await method.handle(nothing, {} as ThrottledSink, call);
      }
    };
    const isDenied = (error: unknown) =>
      isProglogError(error, "permission_denied");
    await assert.rejects(run, isDenied, path);
  }
  assert.deepEqual(asked, Array.from({ length: 6 }, () => "eve * admin"));
});
