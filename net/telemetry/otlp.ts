/**
 * Exports spans to an OpenTelemetry collector. The SDK does the batching, encoding
 * and retrying (see otel_sdk.ts); this file loads it on demand, bounds the number
 * of pending spans, and reports losses. Tracing never blocks or fails a call: a
 * span that cannot be delivered is dropped and counted.
 */
import type { Scheduler } from "../../core/env.ts";
import type { TraceFields } from "../../core/trace.ts";
import type { SpanPipeline } from "./otel_sdk.ts";
import type { EndedSpan } from "./tracer.ts";

/** Maximum number of spans that are queued or in flight. */
export const PENDING_SPANS_MAX = 4_096;
/** Maximum time for which `stop` waits for the collector. */
export const FLUSH_TIMEOUT_MS = 2_000;
const EXPORT_TIMEOUT_DEFAULT_MS = 10_000;

/** The settings of an `OtlpExporter`. */
export interface OtlpOptions {
  /** The base URL of the collector, such as "http://127.0.0.1:4318". */
  readonly endpoint: string;
  /** The attributes that identify this process, such as `service.name`. */
  readonly resource: TraceFields;
  readonly scheduler: Scheduler;
  /** The time limit for one batch, including retries. Defaults to 10 seconds. */
  readonly timeoutMs?: number;
  /** Called when an export fails, but not again until one has succeeded. */
  readonly onError: (reason: string) => void;
  /** Called with the number of spans that were dropped. */
  readonly onDropped?: (count: number) => void;
}

/** Sends finished spans to a collector. Creating one starts loading the SDK. */
export class OtlpExporter {
  readonly #options: OtlpOptions;
  /**
   * Resolves to the pipeline once the SDK has loaded, or to undefined if the
   * SDK failed to start.
   */
  readonly #pipeline: Promise<SpanPipeline | undefined>;
  #pendingCount = 0;
  #isExportFailing = false;
  #isStopping = false;

  constructor(options: OtlpOptions) {
    this.#options = options;
    this.#pipeline = this.#openPipeline().catch((error) => {
      this.#reportFailure(error instanceof Error ? error.message : `${error}`);
      return undefined;
    });
  }

  /** Queues a span, or drops it if the queue is full or `stop` has been called. */
  readonly enqueue = (span: EndedSpan): void => {
    if (this.#isStopping || this.#pendingCount >= PENDING_SPANS_MAX) {
      return this.#options.onDropped?.(1);
    }
    this.#pendingCount += 1;
    void this.#pipeline.then((pipeline) => {
      if (pipeline !== undefined) pipeline.add(span);
      else this.#recordExport(1, "the OpenTelemetry SDK failed to start");
    });
  };

  /**
   * Flushes the queued spans. It waits at most `FLUSH_TIMEOUT_MS`, so that an
   * unreachable collector cannot hold up a shutdown, and it never rejects.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    const pipeline = await this.#pipeline;
    if (pipeline === undefined) return;
    const outcome = Promise.withResolvers<string | undefined>();
    const cancelTimer = this.#options.scheduler.after(
      FLUSH_TIMEOUT_MS,
      () => outcome.resolve("timed out flushing spans"),
    );
    pipeline.shutdown().then(
      () => outcome.resolve(undefined),
      (error) => outcome.resolve(`${error}`),
    );
    const failure = await outcome.promise;
    cancelTimer();
    if (failure !== undefined) this.#reportFailure(failure);
  }

  async #openPipeline(): Promise<SpanPipeline> {
    const { SpanPipeline } = await import("./otel_sdk.ts");
    const { endpoint, resource, timeoutMs } = this.#options;
    return new SpanPipeline({
      url: `${endpoint.replace(/\/$/, "")}/v1/traces`,
      resource,
      timeoutMs: timeoutMs ?? EXPORT_TIMEOUT_DEFAULT_MS,
      queueSizeMax: PENDING_SPANS_MAX,
      onExported: (count, failure) => this.#recordExport(count, failure),
    });
  }

  #recordExport(count: number, failure: string | undefined): void {
    this.#pendingCount -= count;
    if (failure === undefined) {
      this.#isExportFailing = false;
      return;
    }
    this.#reportFailure(failure);
    this.#options.onDropped?.(count);
  }

  #reportFailure(reason: string): void {
    if (!this.#isExportFailing) this.#options.onError(reason);
    this.#isExportFailing = true;
  }
}
