/** Tests that a request is charged once, however many operations it runs. */
import assert from "node:assert/strict";
import { CREATE_TOPICS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import type { AccessCluster } from "../access/cluster.ts";
import { run, startCluster, TEXT } from "../access/operation.ts";
import { http, kafka, type Request, rpc } from "../access/requests.ts";

const URL = "/v1/stream/orders";

/** The requests, each as a function of its number. */
const REQUESTS: Record<string, (n: number) => Request> = {
  "Log.Consume": () => rpc(Log.method.consume, { log: "orders" }),
  "the GET of a stream": () => http("GET", `${URL}?offset=-1`),
  "a live GET of a stream": () => http("GET", `${URL}?offset=-1&live=sse`),
  "a PUT with a body": (n) => http("PUT", `${URL}${n}`, { ...TEXT, body: "x" }),
  "Kafka's CreateTopics": (n) =>
    kafka(CREATE_TOPICS, {
      topics: ["a", "b", "c"].map((prefix) => (
        { name: `${prefix}${n}`, numPartitions: 1, replicationFactor: -1 }
      )),
    }),
};

/** Sends requests one after another, and returns the virtual time that they took. */
async function measureMs(
  cluster: AccessCluster,
  count: number,
  createRequest: (n: number) => Request,
): Promise<number> {
  const { time } = cluster.world;
  const startMs = time.monotonicMs();
  for (let n = 0; n < count; n++) await run(cluster, createRequest(n));
  return time.monotonicMs() - startMs;
}

for (const [name, createRequest] of Object.entries(REQUESTS)) {
  Deno.test(`SubjectLimits counts ${name} as one request`, async () => {
    const cluster = await startCluster();
    cluster.limits.rules = [{ subject: "*", resource: "requests", max: 10 }];
    // The first second's worth of requests is a burst.
    const elapsedMs = await measureMs(cluster, 30, createRequest);
    assert.ok(elapsedMs >= 1_800 && elapsedMs <= 2_200, `${elapsedMs} ms`);
    await cluster.stop();
  });
}

Deno.test("SubjectLimits charges the bytes of every operation of a request", async () => {
  const cluster = await startCluster();
  cluster.limits.rules = [{ subject: "*", resource: "bytes", max: 10_000 }];
  const body = "x".repeat(5_000);
  const elapsedMs = await measureMs(
    cluster,
    10,
    (n) => http("PUT", `${URL}${n}`, { ...TEXT, body }),
  );
  assert.ok(elapsedMs >= 3_500, `${elapsedMs} ms`);
  await cluster.stop();
});

Deno.test("SubjectLimits exempts an operation without records from the byte rate", async () => {
  const cluster = await startCluster();
  cluster.limits.rules = [{ subject: "*", resource: "bytes", max: 10 }];
  await run(
    cluster,
    http("PUT", `${URL}0`, { ...TEXT, body: "x".repeat(5_000) }),
  );
  const elapsedMs = await measureMs(cluster, 1, () => http("HEAD", URL));
  assert.ok(elapsedMs < 500, `${elapsedMs} ms`);
  await cluster.stop();
});
