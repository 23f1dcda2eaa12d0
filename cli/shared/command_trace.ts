/**
 * The trace of one verb: a span of its own, of which the calls to agents are steps.
 * Only with --otlp-endpoint.
 */
import { readTraceContext, type Trace } from "../../core/trace.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { environment } from "../../net/os/process.ts";
import { createRandom } from "../../net/os/random.ts";
import { OtlpExporter } from "../../net/telemetry/otlp.ts";
import { Tracer } from "../../net/telemetry/tracer.ts";
import { VERSION } from "../../net/version.ts";
import { printRemark } from "../terminal/output.ts";

/** A missing collector delays a command by no more. */
const TIMEOUT_MS = 1_000;

export class VerbTrace {
  readonly #exporter: OtlpExporter;
  /** Undefined where the caller's trace is not kept. */
  readonly span: Trace | undefined;

  /** `name`: "proglog logs create" */
  constructor({ endpoint, name }: { endpoint: string; name: string }) {
    this.#exporter = new OtlpExporter({
      endpoint,
      scheduler: createScheduler(),
      timeoutMs: TIMEOUT_MS,
      resource: { "service.name": "proglog-cli", "service.version": VERSION },
      onTrouble: (reason) =>
        printRemark(`cannot send the trace to ${endpoint}: ${reason}`),
    });
    const tracer = new Tracer({
      clock: createClock(),
      random: createRandom(),
      ratio: 1,
      take: this.#exporter.take,
    });
    // Who started us may have a trace: it is handed on as headers are.
    const parent = readTraceContext(
      environment("TRACEPARENT"),
      environment("TRACESTATE"),
    );
    this.span = tracer.begin(parent, {
      name,
      kind: "internal",
      attributes: {},
    });
  }

  /** Sends what waits. */
  async end(exitCode: number): Promise<void> {
    this.span?.end(exitCode === 0 ? undefined : `exit code ${exitCode}`);
    await this.#exporter.stop();
  }
}
