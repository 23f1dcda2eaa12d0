/**
 * Gives the calls that are traced their span, and ends it with them. There only
 * with --otlp-endpoint.
 */
import { readTraceContext, serverFields } from "../../core/trace.ts";
import { FORWARDED } from "../../core/call_headers.ts";
import { OtlpExporter } from "../telemetry/otlp.ts";
import { Tracer } from "../telemetry/tracer.ts";
import type { Call, IncomingCall } from "../service/types.ts";
import { VERSION } from "../version.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";

/**
 * What went wrong here. Other codes are normal ends of calls: a reader that goes
 * home, an offset that is not there yet.
 */
const FAULTS: ReadonlySet<string> = new Set([
  "UNKNOWN",
  "DEADLINE_EXCEEDED",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
]);

export class CallTraces {
  readonly #tracer: Tracer;
  readonly #exporter: OtlpExporter;

  readonly #address: () => string;

  /** `address`: "host:port" at which clients call. */
  static of(
    options: AgentOptions,
    host: Host,
    address: () => string,
  ): CallTraces | undefined {
    const { traces, nodeName } = options;
    return traces === undefined
      ? undefined
      : new CallTraces(host, { ...traces, nodeName, address });
  }

  private constructor(
    host: Host,
    options: {
      readonly endpoint: string;
      readonly ratio: number;
      readonly nodeName: string;
      readonly address: () => string;
    },
  ) {
    this.#address = options.address;
    this.#exporter = new OtlpExporter({
      endpoint: options.endpoint,
      scheduler: host.scheduler,
      resource: {
        "service.name": "proglog",
        "service.version": VERSION,
        "service.instance.id": options.nodeName,
      },
      onError: (reason) =>
        host.logger.warn("cannot send traces", {
          endpoint: options.endpoint,
          reason,
        }),
      onDropped: (count) => host.events.countDroppedSpans(count),
    });
    this.#tracer = new Tracer({
      ...host,
      ratio: options.ratio,
      onSpanEnd: this.#exporter.enqueue,
    });
  }

  /** Names as in OpenTelemetry's conventions for RPC. */
  begin(call: IncomingCall): void {
    const parent = readTraceContext(
      call.header("traceparent"),
      call.header("tracestate"),
    );
    // The agent that took it from the client has drawn already.
    if (parent === undefined && call.header(FORWARDED) !== undefined) return;
    const span = this.#tracer.begin(parent, {
      name: call.path.slice(1),
      attributes: {
        "rpc.system.name": "grpc",
        "rpc.method": call.path.slice(1),
        ...serverFields(this.#address()),
      },
    });
    if (span !== undefined) call.trace = span;
  }

  end(call: Call, status: string): void {
    if (call.trace === undefined) return;
    const isFault = FAULTS.has(status);
    call.trace.annotate({
      fields: {
        "rpc.response.status_code": status,
        "enduser.id": call.peer.subject ?? "nobody",
        ...(isFault && { "error.type": status }),
      },
    });
    call.trace.end(isFault ? status : undefined);
  }

  /** Sends what waits. */
  stop(): Promise<void> {
    return this.#exporter.stop();
  }
}
