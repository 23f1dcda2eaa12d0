/** A minimal OpenTelemetry trace collector that runs in the test process. */
import assert from "node:assert/strict";

/** A span that the collector received. */
export interface ReceivedSpan {
  /** The node that exported the span; undefined for a client. */
  readonly node: string | undefined;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string;
  readonly name: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly traceState: string;
  /** The span's status. Code 2 means error. */
  readonly status: { readonly code?: number };
  readonly links: readonly { traceId: string; spanId: string }[];
  readonly startNs: bigint;
  readonly endNs: bigint;
}

/**
 * Starts an OTLP/HTTP server on a free port that appends the spans it receives
 * to `spans`.
 */
export function startCollector(spans: ReceivedSpan[]) {
  const toAttributeMap = (
    list: readonly { key: string; value: Record<string, string> }[],
  ) =>
    new Map(
      list.map(({ key, value }) => [key, String(Object.values(value)[0])]),
    );
  const options = { hostname: "127.0.0.1", port: 0, onListen: () => {} };
  return Deno.serve(options, async (request) => {
    assert.equal(new URL(request.url).pathname, "/v1/traces");
    for (
      const { resource, scopeSpans } of (await request.json()).resourceSpans
    ) {
      const node = toAttributeMap(resource.attributes).get(
        "service.instance.id",
      );
      for (const span of scopeSpans[0].spans) {
        const { startTimeUnixNano: start, endTimeUnixNano: end } = span;
        const attributes = toAttributeMap(span.attributes);
        const times = { startNs: BigInt(start), endNs: BigInt(end) };
        // In OTLP JSON, an absent field is the same as its default value.
        const { parentSpanId = "", traceState = "" } = span;
        const status = span.status.code ? span.status : {};
        const fields = { ...span, parentSpanId, traceState, status };
        spans.push({ ...fields, ...times, node, attributes } as ReceivedSpan);
      }
    }
    return Response.json({});
  });
}
