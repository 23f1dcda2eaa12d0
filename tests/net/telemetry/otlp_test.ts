/** Tests span export against a mock OTLP collector on loopback. */
import assert from "node:assert/strict";
import {
  FLUSH_TIMEOUT_MS,
  OtlpExporter,
  PENDING_SPANS_MAX,
} from "../../../net/telemetry/otlp.ts";
import type { EndedSpan } from "../../../net/telemetry/tracer.ts";
import { until } from "../../support/serf_agent.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const SPAN: EndedSpan = {
  traceId: "0af7651916cd43dd8448eb211c80319c",
  id: "b7ad6b7169203331",
  parentId: "",
  tracestate: "",
  name: "a",
  kind: "server",
  startMs: 0,
  endMs: 1,
  attributes: {},
  links: [],
  failure: undefined,
};

/**
 * Runs a test with an exporter and a collector. The collector sends `responses`
 * in order, and accepts every request after that.
 */
async function withCollector(
  responses: (Response | Promise<Response>)[],
  test,
) {
  const requests = [];
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { resourceSpans: [{ resource, scopeSpans }] } = await request
        .json();
      const path = new URL(request.url).pathname;
      requests.push({ path, resource, ...scopeSpans[0] });
      return responses.shift() ?? Response.json({});
    },
  );
  const time = new VirtualTime();
  const losses = { reasons: [] as string[], droppedCount: 0 };
  const exporter = new OtlpExporter({
    endpoint: `http://127.0.0.1:${server.addr.port}/`,
    resource: { "service.name": "test" },
    scheduler: time,
    onError: (reason) => losses.reasons.push(reason),
    onDropped: (count) => losses.droppedCount += count,
  });
  try {
    await test({ exporter, time, requests, losses });
  } finally {
    await exporter.stop();
    await server.shutdown();
  }
}

Deno.test("OtlpExporter.stop() flushes spans with all their fields", () =>
  withCollector([], async ({ exporter, requests, losses }) => {
    const link = { traceId: "1".repeat(32), spanId: "2".repeat(16) };
    exporter.enqueue({
      ...SPAN,
      parentId: "3".repeat(16),
      tracestate: "vendor=1,other=2",
      startMs: 1_800_000_000_000.25,
      endMs: 1_800_000_001_500,
      attributes: { text: "x", count: 7 },
      links: [link],
      failure: "UNAVAILABLE",
    });
    await exporter.stop();

    const [{ path, resource, scope, spans: [span] }] = requests;
    assert.equal(path, "/v1/traces");
    assert.deepEqual(resource.attributes, [
      { key: "service.name", value: { stringValue: "test" } },
    ]);
    assert.equal(scope.name, "proglog");
    assert.partialDeepStrictEqual(span, {
      traceId: SPAN.traceId,
      spanId: SPAN.id,
      parentSpanId: "3".repeat(16),
      traceState: "vendor=1,other=2",
      name: "a",
      kind: 2,
      startTimeUnixNano: "1800000000000250000",
      endTimeUnixNano: "1800000001500000000",
      attributes: [
        { key: "text", value: { stringValue: "x" } },
        { key: "count", value: { intValue: 7 } },
      ],
      links: [link],
      status: { code: 2, message: "UNAVAILABLE" },
    });
    assert.deepEqual(losses, { reasons: [], droppedCount: 0 });
  }));

Deno.test("OtlpExporter sends a batch in the background and retries if the collector is busy", () => {
  const headers = { "retry-after": "1" };
  const busy = new Response("", { status: 503, headers });
  return withCollector([busy], async ({ exporter, requests, losses }) => {
    exporter.enqueue(SPAN);
    exporter.enqueue({ ...SPAN, name: "b" });
    await until("the batch is sent again", () => requests.length === 2);
    await exporter.stop();
    const names = requests.map(({ spans }) => spans.map(({ name }) => name));
    assert.deepEqual(names, [["a", "b"], ["a", "b"]]);
    assert.deepEqual(losses, { reasons: [], droppedCount: 0 });
  });
});

Deno.test("OtlpExporter drops rejected batches without retrying, and reports the failure once", () => {
  const rejections = [1, 2].map(() => new Response("", { status: 400 }));
  return withCollector(rejections, async ({ exporter, requests, losses }) => {
    // The SDK sends at most 512 spans per batch.
    for (let n = 0; n < 600; n++) exporter.enqueue(SPAN);
    await exporter.stop();
    assert.equal(requests.length, 2);
    assert.deepEqual(losses, { reasons: ["status 400"], droppedCount: 600 });
  });
});

Deno.test("OtlpExporter drops and counts the spans that exceed its queue limit", () =>
  withCollector([], async ({ exporter, requests, losses }) => {
    for (let n = 0; n < PENDING_SPANS_MAX + 5; n++) exporter.enqueue(SPAN);
    await exporter.stop();
    const received = requests.flatMap(({ spans }) => spans);
    assert.equal(received.length, PENDING_SPANS_MAX);
    assert.equal(losses.droppedCount, 5);
  }));

Deno.test("OtlpExporter.stop() gives up on a collector that does not respond", () => {
  const response = Promise.withResolvers<Response>();
  return withCollector([response.promise], async (context) => {
    const { exporter, time, requests, losses } = context;
    exporter.enqueue(SPAN);
    const stopped = exporter.stop();
    await until("the batch is in flight", () => requests.length === 1);
    time.advance(FLUSH_TIMEOUT_MS);
    await stopped;
    response.resolve(Response.json({}));
    assert.deepEqual(losses.reasons, ["timed out flushing spans"]);
  });
});
