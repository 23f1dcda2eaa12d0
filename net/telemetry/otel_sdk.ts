/**
 * Adapts the spans of tracer.ts to the OpenTelemetry SDK, which batches them
 * and exports them as OTLP/HTTP with JSON encoding. This is the only file that
 * imports the SDK. Load it with `import()`, so that it costs nothing when
 * tracing is off.
 */
import {
  createTraceState,
  type HrTime,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
} from "@opentelemetry/api";
import { ExportResultCode } from "@opentelemetry/core";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import {
  type Resource,
  resourceFromAttributes,
} from "@opentelemetry/resources";
import {
  BatchSpanProcessor,
  type ReadableSpan,
} from "@opentelemetry/sdk-trace";
import type { TraceFields } from "../../core/trace.ts";
import { createCollectorAgent } from "./collector_agent.ts";
import type { EndedSpan, SpanLink } from "./tracer.ts";

/** Maximum time that a span waits for its batch to fill. */
const BATCH_DELAY_MS = 1_000;
const SCOPE = { name: "proglog" };
const SPAN_KINDS = {
  internal: SpanKind.INTERNAL,
  server: SpanKind.SERVER,
  client: SpanKind.CLIENT,
} as const;

/** The settings of a `SpanPipeline`. */
export interface SpanPipelineOptions {
  /** The full URL to which batches are posted. */
  readonly url: string;
  /** The attributes that identify this process. */
  readonly resource: TraceFields;
  /** The time limit for exporting one batch, including retries. */
  readonly timeoutMs: number;
  /** Maximum number of queued spans. */
  readonly queueSizeMax: number;
  /** Called after each export. `failure` is undefined if it succeeded. */
  readonly onExported: (count: number, failure: string | undefined) => void;
}

/** The SDK's batch processor, connected to its OTLP exporter. */
export class SpanPipeline {
  readonly #resource: Resource;
  readonly #processor: BatchSpanProcessor;

  constructor(options: SpanPipelineOptions) {
    const { url, timeoutMs, onExported } = options;
    const agent = createCollectorAgent(new URL(url), timeoutMs);
    const exporter = new OTLPTraceExporter({
      url,
      timeoutMillis: timeoutMs,
      httpAgentOptions: () => agent,
    });
    this.#resource = resourceFromAttributes(options.resource);
    this.#processor = new BatchSpanProcessor({
      maxQueueSize: options.queueSizeMax,
      scheduledDelayMillis: BATCH_DELAY_MS,
      exporter: {
        export: (spans, done) =>
          exporter.export(spans, ({ code, error }) => {
            const isSuccess = code === ExportResultCode.SUCCESS;
            onExported(
              spans.length,
              isSuccess ? undefined : describeExportError(error),
            );
            // The failure has been handled. Passing it on would make
            // shutdown() reject before the other batches have been sent.
            done({ code: ExportResultCode.SUCCESS });
          }),
        shutdown: () => exporter.shutdown().finally(() => agent.destroy()),
      },
    });
  }

  /** Queues a span for export. */
  add(span: EndedSpan): void {
    this.#processor.onEnd(toReadableSpan(span, this.#resource));
  }

  /** Exports all queued spans and closes the connections. */
  shutdown(): Promise<void> {
    return this.#processor.shutdown();
  }
}

/** Returns a description of an export error, with its HTTP status if it has one. */
function describeExportError(error: Error | undefined): string {
  if (error === undefined) return "unknown error";
  const code = "code" in error ? error.code : undefined;
  if (typeof code === "number") return `status ${code}`;
  return error.message || String(code ?? error.name);
}

function toReadableSpan(span: EndedSpan, resource: Resource): ReadableSpan {
  const { traceId, parentId, tracestate, failure } = span;
  const context = {
    ...toSpanContext({ traceId, spanId: span.id }),
    ...(tracestate !== "" && { traceState: createTraceState(tracestate) }),
  };
  return {
    name: span.name,
    kind: SPAN_KINDS[span.kind],
    spanContext: () => context,
    ...(parentId !== "" && {
      parentSpanContext: toSpanContext({ traceId, spanId: parentId }),
    }),
    startTime: toHrTime(span.startMs),
    endTime: toHrTime(span.endMs),
    duration: toHrTime(span.endMs - span.startMs),
    ended: true,
    status: failure === undefined
      ? { code: SpanStatusCode.UNSET }
      : { code: SpanStatusCode.ERROR, message: failure },
    attributes: span.attributes,
    links: span.links.map((link) => ({ context: toSpanContext(link) })),
    events: [],
    resource,
    instrumentationScope: SCOPE,
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  };
}

function toSpanContext({ traceId, spanId }: SpanLink): SpanContext {
  return { traceId, spanId, traceFlags: TraceFlags.SAMPLED };
}

/**
 * Converts milliseconds to seconds and nanoseconds. It rounds to microseconds,
 * which is the precision that a double has for a Unix time.
 */
function toHrTime(ms: number): HrTime {
  const microseconds = Math.round(ms * 1_000);
  return [Math.floor(microseconds / 1e6), microseconds % 1e6 * 1_000];
}
