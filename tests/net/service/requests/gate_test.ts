/** Tests which calls a node admits for which cluster. */
import assert from "node:assert/strict";
import { CLUSTER_ID } from "../../../../core/call_headers.ts";
import { Gate } from "../../../../net/service/requests/gate.ts";
import { createTestCall } from "../../../support/test_service.ts";

function admit(path, { nodeCluster, clientCluster }) {
  const gate = new Gate({
    node: { clusterId: nodeCluster },
    clock: { monotonicMs: () => 0 },
  });
  gate.admit({
    ...createTestCall(),
    path,
    header: (name) => name === CLUSTER_ID ? clientCluster : undefined,
  });
}

Deno.test("a request for one cluster cannot wait on a node that may join another", () => {
  for (
    const path of [
      "/log.v1.Log/Produce",
      "/proglog.v1.Logs/Describe",
      "/proglog.v1.Logs/Delete",
      "/proglog.v1.Admin/Trim",
      "/proglog.v1.Consumers/Subscribe",
      "/proglog.v1.Backups/BeginRestore",
    ]
  ) {
    assert.throws(
      () => admit(path, { nodeCluster: "", clientCluster: "old" }),
      { code: "unavailable", outcome: "not_done" },
      path,
    );
    assert.throws(
      () => admit(path, { nodeCluster: "new", clientCluster: "old" }),
      { code: "wrong_cluster" },
    );
    admit(path, { nodeCluster: "", clientCluster: undefined });
    admit(path, { nodeCluster: "old", clientCluster: "old" });
  }
});

Deno.test("the client of any cluster can inspect a node until it joins one", () => {
  for (
    const path of ["/log.v1.Log/GetServers", "/proglog.v1.Admin/GetStatus"]
  ) {
    admit(path, { nodeCluster: "", clientCluster: "old" });
    assert.throws(
      () => admit(path, { nodeCluster: "new", clientCluster: "old" }),
      { code: "wrong_cluster" },
    );
  }
});
