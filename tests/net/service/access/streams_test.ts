/** Tests what HTTP streams expose to browsers and to callers with few permissions. */
import assert from "node:assert/strict";
import { run, startCluster, TEXT } from "./operation.ts";
import { createPolicy } from "./permissions.ts";
import { http, sendHttp } from "./requests.ts";

Deno.test("GET of a stream with an active content type is sandboxed", async () => {
  const cluster = await startCluster();
  for (const [index, type] of ["text/html", "image/svg+xml"].entries()) {
    const path = `/v1/stream/page-${index}`;
    await run(
      cluster,
      http("PUT", path, { "content-type": type, body: "<p>" }),
    );
    for (const query of ["", "offset=-1&live=long-poll"]) {
      const response = await cluster.settled(
        sendHttp(cluster.leader, "bob", { method: "GET", path, query }),
      );
      const headers = new Map(response.headers);
      assert.equal(headers.get("content-type"), type);
      assert.equal(headers.get("content-security-policy"), "sandbox");
    }
  }
  await cluster.stop();
});

Deno.test("PUT with only the permission create does not describe an existing stream", async () => {
  const cluster = await startCluster();
  cluster.setPolicy(await createPolicy(["create"], ["orders"]));
  const { status, headers } = await cluster.settled(
    sendHttp(cluster.leader, "alice", {
      method: "PUT",
      path: "/v1/stream/orders",
      headers: Object.entries(TEXT),
    }),
  );
  assert.equal(status, 409);
  assert.equal(new Map(headers).get("stream-next-offset"), undefined);
  await cluster.stop();
});
