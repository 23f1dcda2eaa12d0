/**
 * Records the spans of sampled calls. A call is sampled if its W3C
 * `traceparent` header has the sampled flag or, without that header, at a
 * configured ratio. Other calls allocate nothing. Finished spans go to the
 * exporter in otlp.ts.
 *
 * This file does not use the OpenTelemetry SDK, so spans can start before the
 * SDK has loaded.
 */
import type { Clock, Random } from "../../core/env.ts";
import {
  readTraceContext,
  type Trace,
  type TraceContext,
  type TraceFields,
  type TraceOptions,
} from "../../core/trace.ts";

/** The role of a span, as defined by OpenTelemetry. */
export type SpanKind = "internal" | "server" | "client";

/** A reference to another span, which may belong to another trace. */
export interface SpanLink {
  readonly traceId: string;
  readonly spanId: string;
}

/** A finished span, ready for export. */
export interface EndedSpan {
  /** The trace ID, as 32 hex digits. */
  readonly traceId: string;
  /** The span ID, as 16 hex digits. */
  readonly id: string;
  /** The ID of the parent span, or an empty string for a root span. */
  readonly parentId: string;
  readonly tracestate: string;
  readonly name: string;
  readonly kind: SpanKind;
  /** The start time in fractional milliseconds since the Unix epoch. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: TraceFields;
  readonly links: readonly SpanLink[];
  /** The error message, or undefined if the operation succeeded. */
  readonly failure: string | undefined;
}

/** The dependencies and settings of a `Tracer`. */
export interface TracerOptions {
  readonly clock: Clock;
  readonly random: Random;
  /**
   * The fraction of calls without a trace context that are sampled, from 0 to
   * 1.
   */
  readonly ratio: number;
  /** Receives each span when it ends. */
  readonly onSpanEnd: (span: EndedSpan) => void;
}

const U32_RANGE = 2 ** 32;

/** Makes sampling decisions and starts spans. */
export class Tracer {
  readonly #options: TracerOptions;
  /**
   * The offset from the monotonic clock to Unix time. It is fixed at start-up,
   * so that wall clock steps do not distort spans.
   */
  readonly #unixOffsetMs: number;

  constructor(options: TracerOptions) {
    this.#options = options;
    const { clock } = options;
    this.#unixOffsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /**
   * Starts the first span of a trace in this process, or returns undefined if
   * the trace is not sampled. The kind defaults to "server".
   */
  begin(
    parent: TraceContext | undefined,
    span: {
      readonly name: string;
      readonly attributes: TraceFields;
      readonly kind?: SpanKind;
    },
  ): Span | undefined {
    const { random, ratio } = this.#options;
    const isSampled = parent?.isSampled ??
      (ratio > 0 && random.nextU32() / U32_RANGE < ratio);
    if (!isSampled) return undefined;
    return new Span(this, {
      kind: "server",
      ...span,
      traceId: parent?.traceId ?? this.generateId(4),
      parentId: parent?.spanId ?? "",
      tracestate: parent?.tracestate ?? "",
    });
  }

  /**
   * Converts a monotonic time, by default the current time, to Unix time in
   * milliseconds.
   */
  toUnixMs(monotonicMs = this.#options.clock.monotonicMs()): number {
    return this.#unixOffsetMs + monotonicMs;
  }

  /** Passes a span that has ended to the exporter. */
  finish(span: EndedSpan): void {
    this.#options.onSpanEnd(span);
  }

  /** Returns a random hex ID made of the given number of 32-bit words. */
  generateId(wordCount: number): string {
    const { random } = this.#options;
    return Array.from(
      { length: wordCount },
      () => random.nextU32().toString(16).padStart(8, "0"),
    ).join("");
  }
}

type SpanInfo = Pick<
  EndedSpan,
  "name" | "kind" | "traceId" | "parentId" | "tracestate" | "attributes"
>;

class Span implements Trace {
  readonly #tracer: Tracer;
  readonly #info: SpanInfo;
  readonly #id: string;
  readonly #startMs: number;
  #attributes: TraceFields;
  #links: readonly SpanLink[];
  #isEnded = false;

  constructor(
    tracer: Tracer,
    info: SpanInfo,
    { startMs, links = [] }: TraceOptions = {},
  ) {
    this.#tracer = tracer;
    this.#info = info;
    this.#id = tracer.generateId(2);
    this.#startMs = tracer.toUnixMs(startMs);
    this.#attributes = info.attributes;
    this.#links = parseLinks(links);
  }

  get traceparent(): string {
    return `00-${this.#info.traceId}-${this.#id}-01`;
  }

  get tracestate(): string {
    return this.#info.tracestate;
  }

  begin(name: string, options: TraceOptions = {}): Span {
    const { kind = "internal", fields: attributes = {} } = options;
    const info = {
      ...this.#info,
      name,
      kind,
      attributes,
      parentId: this.#id,
    };
    return new Span(this.#tracer, info, options);
  }

  annotate(
    { fields, links = [] }: Pick<TraceOptions, "fields" | "links">,
  ): void {
    this.#attributes = { ...this.#attributes, ...fields };
    this.#links = [...this.#links, ...parseLinks(links)];
  }

  end(failure?: string): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#tracer.finish({
      ...this.#info,
      attributes: this.#attributes,
      links: this.#links,
      id: this.#id,
      startMs: this.#startMs,
      endMs: this.#tracer.toUnixMs(),
      failure,
    });
  }
}

function parseLinks(traceparents: readonly string[]): SpanLink[] {
  return traceparents.flatMap((traceparent) => {
    const span = readTraceContext(traceparent);
    return span === undefined
      ? []
      : [{ traceId: span.traceId, spanId: span.spanId }];
  });
}
