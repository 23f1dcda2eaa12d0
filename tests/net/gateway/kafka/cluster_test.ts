/** Tests that a node without a view of the cluster sends clients elsewhere. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { clusterRoutes } from "../../../../net/gateway/kafka/cluster.ts";
import { metadataRoutes } from "../../../../net/gateway/kafka/metadata.ts";
import { createTestCall } from "../../../support/test_service.ts";

Deno.test("discovery requests close the connection if the node is cut off", async () => {
  const error = new ProglogError("unavailable", "No contact with a leader");
  const context = { viewCluster: () => Promise.reject(error) } as never;
  const routes = [...metadataRoutes(context), ...clusterRoutes(context)];
  assert.deepEqual(routes.map(({ api }) => api.name), [
    "Metadata",
    "FindCoordinator",
    "DescribeCluster",
  ]);
  const call = { ...createTestCall(), reject: () => undefined } as never;
  for (const { handle } of routes) {
    const request = { keyType: 0, coordinatorKeys: [] };
    await assert.rejects(async () => await handle(call, request), error);
  }
});
