/**
 * Spans of the few calls that are traced: those whose caller says so in W3C's
 * `traceparent`, and a share of the others. For the rest nothing is begun. Ended
 * spans go to an exporter (otlp.ts). Own, because the runtime's tracer can only be
 * switched on by the environment before the process starts.
 */
import type { Clock, Random } from "../../core/env.ts";
import {
  readTraceContext,
  type Trace,
  type TraceContext,
  type TraceFields,
  type TraceOptions,
} from "../../core/trace.ts";

export type SpanKind = "internal" | "server" | "client";

/** Another span, of this trace or of any. */
export interface SpanLink {
  readonly traceId: string;
  readonly spanId: string;
}

export interface EndedSpan {
  /** 32 hex digits. */
  readonly traceId: string;
  /** 16 hex digits. */
  readonly id: string;
  /** Empty for the first of a trace. */
  readonly parentId: string;
  readonly tracestate: string;
  readonly name: string;
  readonly kind: SpanKind;
  /** Since 1970, with fractions. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: TraceFields;
  readonly links: readonly SpanLink[];
  /** Why it failed; undefined when it did not. */
  readonly failure: string | undefined;
}

export interface TracerOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Of the calls without a traced caller; 0 to 1. */
  readonly ratio: number;
  readonly take: (span: EndedSpan) => void;
}

const U32 = 2 ** 32;

export class Tracer {
  readonly options: TracerOptions;
  /** The wall clock as of the start, so that no step of it shows in a span. */
  readonly #epochMs: number;

  constructor(options: TracerOptions) {
    this.options = options;
    const { clock } = options;
    this.#epochMs = clock.wallMs() - clock.monotonicMs();
  }

  /** The first span here, by default of a call; undefined where it is not traced. */
  begin(
    parent: TraceContext | undefined,
    span: {
      readonly name: string;
      readonly attributes: TraceFields;
      readonly kind?: SpanKind;
    },
  ): Span | undefined {
    const { random, ratio } = this.options;
    const isSampled = parent?.isSampled ??
      (ratio > 0 && random.nextU32() / U32 < ratio);
    if (!isSampled) return undefined;
    return new Span(this, {
      kind: "server",
      ...span,
      traceId: parent?.traceId ?? this.drawId(4),
      parentId: parent?.spanId ?? "",
      tracestate: parent?.tracestate ?? "",
    });
  }

  /** Since 1970, of a moment by the monotonic clock; default now. */
  timeOf(monotonicMs = this.options.clock.monotonicMs()): number {
    return this.#epochMs + monotonicMs;
  }

  drawId(words: number): string {
    const { random } = this.options;
    return Array.from(
      { length: words },
      () => random.nextU32().toString(16).padStart(8, "0"),
    ).join("");
  }
}

type About = Pick<
  EndedSpan,
  "name" | "kind" | "traceId" | "parentId" | "tracestate" | "attributes"
>;

class Span implements Trace {
  readonly #tracer: Tracer;
  readonly #about: About;
  readonly #id: string;
  readonly #startMs: number;
  #attributes: TraceFields;
  #links: readonly SpanLink[];
  #isEnded = false;

  constructor(
    tracer: Tracer,
    about: About,
    { startMs, links = [] }: TraceOptions = {},
  ) {
    this.#tracer = tracer;
    this.#about = about;
    this.#id = tracer.drawId(2);
    this.#startMs = tracer.timeOf(startMs);
    this.#attributes = about.attributes;
    this.#links = linksOf(links);
  }

  get traceparent(): string {
    return `00-${this.#about.traceId}-${this.#id}-01`;
  }

  get tracestate(): string {
    return this.#about.tracestate;
  }

  begin(name: string, options: TraceOptions = {}): Span {
    const { kind = "internal", fields: attributes = {} } = options;
    const about = {
      ...this.#about,
      name,
      kind,
      attributes,
      parentId: this.#id,
    };
    return new Span(this.#tracer, about, options);
  }

  annotate(
    { fields, links = [] }: Pick<TraceOptions, "fields" | "links">,
  ): void {
    this.#attributes = { ...this.#attributes, ...fields };
    this.#links = [...this.#links, ...linksOf(links)];
  }

  end(failure?: string): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#tracer.options.take({
      ...this.#about,
      attributes: this.#attributes,
      links: this.#links,
      id: this.#id,
      startMs: this.#startMs,
      endMs: this.#tracer.timeOf(),
      failure,
    });
  }
}

function linksOf(traceparents: readonly string[]): SpanLink[] {
  return traceparents.flatMap((one) => {
    const span = readTraceContext(one);
    return span === undefined
      ? []
      : [{ traceId: span.traceId, spanId: span.spanId }];
  });
}
