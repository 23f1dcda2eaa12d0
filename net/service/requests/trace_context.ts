/** Reads the W3C trace context that a caller sent with its request. */
import { readTraceContext, type TraceContext } from "../../../core/trace.ts";
import type { Call } from "../types.ts";

/** Returns the caller's trace context, or undefined if it is absent or malformed. */
export function callerTraceContext(
  { metadata }: Pick<Call, "metadata">,
): TraceContext | undefined {
  const traceparent = metadata.get("traceparent");
  return traceparent === undefined
    ? undefined
    : readTraceContext(traceparent, metadata.getAll("tracestate").join());
}
