/**
 * Starts and ends the server span of each sampled call. It is active only with
 * --otlp-endpoint.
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
 * The statuses that mark a span as an error. The others are normal outcomes,
 * such as a cancelled read or an offset out of range.
 */
const ERROR_STATUSES: ReadonlySet<string> = new Set([
  "UNKNOWN",
  "DEADLINE_EXCEEDED",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
]);

/** Traces the calls of one agent, and exports the spans. */
export class CallTraces {
  readonly #tracer: Tracer;
  readonly #exporter: OtlpExporter;

  readonly #getAddress: () => string;

  /**
   * Returns the tracer of an agent, or undefined if tracing is off. `address`
   * returns the advertised "host:port".
   */
  static create(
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
    this.#getAddress = options.address;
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

  /**
   * Starts the span of a call if it is sampled. Attributes follow
   * OpenTelemetry's RPC conventions.
   */
  begin(call: IncomingCall): void {
    const parent = readTraceContext(
      call.header("traceparent"),
      call.header("tracestate"),
    );
    // The forwarding agent has already decided not to sample this call.
    if (parent === undefined && call.header(FORWARDED) !== undefined) return;
    const span = this.#tracer.begin(parent, {
      name: call.path.slice(1),
      attributes: {
        "rpc.system.name": call.path.startsWith("/kafka/") ? "kafka" : "grpc",
        "rpc.method": call.path.slice(1),
        ...serverFields(this.#getAddress()),
      },
    });
    if (span !== undefined) call.trace = span;
  }

  /**
   * Ends the span of a call, if it has one. `status` is the name of a gRPC
   * status code.
   */
  end(call: Call, status: string): void {
    if (call.trace === undefined) return;
    const isError = ERROR_STATUSES.has(status);
    call.trace.annotate({
      fields: {
        "rpc.response.status_code": status,
        "enduser.id": call.peer.subject ?? "nobody",
        ...(isError && { "error.type": status }),
      },
    });
    call.trace.end(isError ? status : undefined);
  }

  /** Exports the remaining spans, and stops. */
  stop(): Promise<void> {
    return this.#exporter.stop();
  }
}
