/** Tests the permission of storage operations, and the probe of an archive. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { Storage } from "../../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import {
  readLeaderProbe,
  withProbe,
} from "../../../../net/service/admin/archive_probe.ts";
import { openObjectStore } from "../../../../net/store/open.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("every method of Storage needs admin on all logs", async () => {
  const checks: string[] = [];
  const guard = {
    generation: 0,
    authorize(_, object, action) {
      checks.push(`${object} ${action}`);
      throw new ProglogError("permission_denied", "Denied");
    },
  };
  const time = new VirtualTime();
  const timers = { clock: time, scheduler: time };
  const node = createTestNode("a", { ...timers, guard });
  const methods = apiMethods(createTestService(node, timers));
  const call = createTestCall() as never;
  const empty = new Uint8Array(0);
  for (const path of Storage.methods.map(methodPath)) {
    const method = methods.get(path);
    const run = async () => {
      if (method?.kind === "unary") await method.handle(empty, call);
      if (method?.kind === "server_stream") {
        await method.handle(empty, {} as never, call);
      }
    };
    await assert.rejects(run, { code: "permission_denied" }, path);
  }
  assert.deepEqual(checks, Storage.methods.map(() => "* admin"));
});

Deno.test("readLeaderProbe() detects a directory that is not shared, and the probe is deleted", async () => {
  const root = Deno.makeTempDirSync();
  const [leader, follower] = ["a", "b"].map((name) => {
    Deno.mkdirSync(`${root}/${name}`);
    const address = { url: `file://${root}/${name}`, endpoint: "", region: "" };
    const store = openObjectStore(address, { getEnv: () => undefined });
    return { store, clusterId: "cluster" };
  });
  try {
    await withProbe(leader!, (id) => readLeaderProbe(leader!, id));
    await assert.rejects(
      withProbe(leader!, (id) => readLeaderProbe(follower!, id)),
      /not shared by all nodes/,
    );
    await assert.rejects(readLeaderProbe(leader!, "../a"), /ID is not valid/);
    assert.deepEqual((await leader!.store.list("")).objects, []);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
