/**
 * The span interface used by instrumented code, and parsing of W3C Trace
 * Context headers. Only traced requests have a span. The implementation is in
 * net/telemetry.
 */
import { parseEndpoint } from "./address.ts";

/** The attributes of a span. */
export type TraceFields = Readonly<Record<string, string | number>>;

/** Options for starting a span. */
export interface TraceOptions {
  /**
   * The span kind: "client" if another process does the work. Default
   * "internal".
   */
  readonly kind?: "internal" | "client";
  readonly fields?: TraceFields;
  /** The `traceparent` values of linked spans. */
  readonly links?: readonly string[];
  /** The start time on the monotonic clock. Default now. */
  readonly startMs?: number;
}

/** One span of a distributed trace. Child spans are started from it. */
export interface Trace {
  /** The W3C `traceparent` header to propagate, or "" if there is no span. */
  readonly traceparent: string;
  /** The W3C `tracestate` header, as the original caller sent it. */
  readonly tracestate?: string;
  /** Starts a child span. */
  begin(name: string, options?: TraceOptions): Trace;
  /** Adds attributes or links. It must not be called after `end`. */
  annotate(annotations: Pick<TraceOptions, "fields" | "links">): void;
  /**
   * Ends the span, as an error if `failure` is given. Later calls have no
   * effect.
   */
  end(failure?: string): void;
}

/** The parent span of a request, parsed from its W3C Trace Context headers. */
export interface TraceContext {
  readonly traceparent: string;
  /** The `tracestate` header, or "" if it is missing or invalid. */
  readonly tracestate: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly isSampled: boolean;
}

/**
 * Matches a `traceparent` header. Version "ff" is invalid, and versions after
 * "00" may append fields after a dash.
 */
const TRACEPARENT =
  /^(?!ff)([\da-f]{2})-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(-.*)?$/;
const SAMPLED_FLAG = 1;
/**
 * Matches a `tracestate` header: printable ASCII, up to the 512 characters that
 * vendors are expected to propagate.
 */
const TRACESTATE = /^[ -~]{1,512}$/;

/**
 * Parses the trace context headers. Returns undefined if `traceparent` is
 * missing or invalid.
 */
export function readTraceContext(
  traceparent: string | undefined,
  tracestate = "",
): TraceContext | undefined {
  if (traceparent === undefined) return undefined;
  const match = TRACEPARENT.exec(traceparent);
  const [, version, traceId, spanId, flags = "", extraFields] = match ?? [];
  if (traceId === undefined || spanId === undefined) return undefined;
  if (version === "00" && extraFields !== undefined) return undefined;
  return {
    traceparent,
    tracestate: TRACESTATE.test(tracestate) ? tracestate.trim() : "",
    traceId,
    spanId,
    isSampled: (parseInt(flags, 16) & SAMPLED_FLAG) === SAMPLED_FLAG,
  };
}

/**
 * Converts "host:port" to OpenTelemetry's `server.address` and `server.port`
 * attributes.
 */
export function serverFields(address: string): TraceFields {
  const endpoint = parseEndpoint(address);
  return endpoint === undefined ? { "server.address": address } : {
    "server.address": endpoint.host,
    "server.port": endpoint.port,
  };
}

/**
 * Calls `run` with a new child span of `trace`, and ends the span afterwards.
 * If `trace` is undefined, no span is created.
 */
export async function withChildSpan<T>(
  trace: Trace | undefined,
  name: string,
  run: (span?: Trace) => Promise<T>,
): Promise<T> {
  const span = trace?.begin(name);
  if (span === undefined) return await run();
  try {
    return await run(span);
  } catch (error) {
    span.end(error instanceof Error ? error.message : String(error));
    throw error;
  } finally {
    span.end();
  }
}
