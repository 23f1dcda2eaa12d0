/**
 * Tracing for a client command, enabled by --otlp-endpoint. The command is one
 * span, and its requests to agents are child spans.
 */
import { readTraceContext, type Trace } from "../../core/trace.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { getEnv } from "../../net/os/process.ts";
import { createRandom } from "../../net/os/random.ts";
import { OtlpExporter } from "../../net/telemetry/otlp.ts";
import { Tracer } from "../../net/telemetry/tracer.ts";
import { VERSION } from "../../net/version.ts";
import { printNotice } from "../terminal/output.ts";

/** Maximum time that an unreachable collector may delay a command. */
const TIMEOUT_MS = 1_000;

/** The span of a running command, and the exporter that sends it. */
export class CommandTrace {
  readonly #exporter: OtlpExporter;
  /** The command's span; undefined if the parent trace is not sampled. */
  readonly span: Trace | undefined;

  /**
   * Starts a span with the full command name, such as "proglog topics create".
   */
  constructor({ endpoint, name }: { endpoint: string; name: string }) {
    this.#exporter = new OtlpExporter({
      endpoint,
      scheduler: createScheduler(),
      timeoutMs: TIMEOUT_MS,
      resource: { "service.name": "proglog-cli", "service.version": VERSION },
      onError: (reason) =>
        printNotice(`cannot send the trace to ${endpoint}: ${reason}`),
    });
    const tracer = new Tracer({
      clock: createClock(),
      random: createRandom(),
      ratio: 1,
      onSpanEnd: this.#exporter.enqueue,
    });
    // Continue the trace of the parent process, passed in W3C Trace Context
    // variables.
    const parent = readTraceContext(
      getEnv("TRACEPARENT"),
      getEnv("TRACESTATE"),
    );
    this.span = tracer.begin(parent, {
      name,
      kind: "internal",
      attributes: {},
    });
  }

  /** Ends the span and flushes the exporter. */
  async end(exitCode: number): Promise<void> {
    this.span?.end(exitCode === 0 ? undefined : `exit code ${exitCode}`);
    await this.#exporter.stop();
  }
}
