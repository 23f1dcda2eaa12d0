/**
 * Gives the calls that are traced their span, and ends it with them. There only
 * with --otlp-endpoint.
 */
import { readTraceContext, serverFields } from "../../core/trace.ts";
import type { StatusCode } from "../protocol/grpc/status.ts";
import { STATUS, statusName } from "../protocol/grpc/status.ts";
import type { InterceptedCall, ServerCall } from "../protocol/grpc/types.ts";
import { FORWARDED } from "../../core/call_headers.ts";
import { OtlpExporter } from "../telemetry/otlp.ts";
import { Tracer } from "../telemetry/tracer.ts";
import { VERSION } from "../version.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";

/**
 * What went wrong here. Other codes are normal ends of calls: a reader that goes
 * home, an offset that is not there yet.
 */
const FAULTS: ReadonlySet<StatusCode> = new Set([
  STATUS.UNKNOWN,
  STATUS.DEADLINE_EXCEEDED,
  STATUS.UNIMPLEMENTED,
  STATUS.INTERNAL,
  STATUS.UNAVAILABLE,
  STATUS.DATA_LOSS,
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
      onTrouble: (reason) =>
        host.logger.warn("cannot send traces", {
          endpoint: options.endpoint,
          reason,
        }),
      onDropped: (count) => host.events.countDroppedSpans(count),
    });
    this.#tracer = new Tracer({
      ...host,
      ratio: options.ratio,
      take: this.#exporter.take,
    });
  }

  /** Names as in OpenTelemetry's conventions for RPC. */
  begin(call: InterceptedCall): void {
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

  end(call: ServerCall, code: StatusCode): void {
    if (call.trace === undefined) return;
    const status = statusName(code);
    const isFault = FAULTS.has(code);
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
