/**
 * Implements grpc.health.v1.Health for load balancers and `grpc_health_probe`.
 * The agent sets the status of each service. The empty name stands for the
 * whole server.
 */
import { create, toBinary } from "../../rpc/protobuf.ts";
import { decodeRequest, SMALL_REQUEST_BYTES_MAX } from "../../rpc/codec.ts";
import { STATUS, StatusError } from "../../protocol/grpc/status.ts";
import type {
  MessageSink,
  MethodHandler,
  ServerCall,
} from "../../protocol/grpc/types.ts";
import {
  HealthCheckRequestSchema,
  HealthCheckResponse_ServingStatus as WireStatus,
  HealthCheckResponseSchema,
} from "../../rpc/gen/grpc/health/v1/health_pb.ts";
import { parseName } from "../../service/access/guard.ts";

/** Whether a service can handle requests. */
export type ServingStatus = "serving" | "not_serving";

/** Holds the status of each service, and serves it to clients. */
export class HealthService {
  readonly #statuses = new Map<string, ServingStatus>();
  readonly #watchers = new Set<() => void>();

  /** Sets the initial status of the server and of all `services`. */
  constructor(services: readonly string[], status: ServingStatus) {
    for (const service of ["", ...services]) {
      this.#statuses.set(service, status);
    }
  }

  /** Sets the status of a service, and notifies its watchers. */
  set(service: string, status: ServingStatus): void {
    if (this.#statuses.get(service) === status) return;
    this.#statuses.set(service, status);
    this.#notifyWatchers();
  }

  /** Sets the status of the server and of all services. */
  setAll(status: ServingStatus): void {
    for (const service of this.#statuses.keys()) this.set(service, status);
  }

  /** Returns the handlers of Check and Watch. */
  methods(): [path: string, handler: MethodHandler][] {
    return [
      ["/grpc.health.v1.Health/Check", {
        kind: "unary",
        requestBytesMax: SMALL_REQUEST_BYTES_MAX,
        handle: (request) => this.#check(parseServiceName(request)),
      }],
      ["/grpc.health.v1.Health/Watch", {
        kind: "server_stream",
        requestBytesMax: SMALL_REQUEST_BYTES_MAX,
        handle: (request, sink, call) =>
          this.#watch(parseServiceName(request), sink, call),
      }],
    ];
  }

  #check(service: string): Uint8Array {
    const status = this.#statuses.get(service);
    if (status !== undefined) return encodeStatus(toWireStatus(status));
    throw new StatusError(STATUS.NOT_FOUND, `Unknown service "${service}"`);
  }

  /** Sends the current status and every change, until the call ends. */
  async #watch(
    service: string,
    sink: MessageSink,
    call: ServerCall,
  ): Promise<void> {
    let change = Promise.withResolvers<void>();
    const onChange = () => change.resolve();
    this.#watchers.add(onChange);
    call.signal.addEventListener("abort", onChange, { once: true });
    try {
      let lastSentStatus: WireStatus | undefined;
      while (!call.signal.aborted) {
        const status = toWireStatus(this.#statuses.get(service));
        if (status !== lastSentStatus && !sink.send(encodeStatus(status))) {
          await sink.drained();
        }
        lastSentStatus = status;
        await change.promise;
        change = Promise.withResolvers();
      }
    } finally {
      this.#watchers.delete(onChange);
    }
  }

  #notifyWatchers(): void {
    for (const onChange of this.#watchers) onChange();
  }
}

function parseServiceName(request: Uint8Array): string {
  const { service } = decodeRequest(HealthCheckRequestSchema, request);
  return service === "" ? service : parseName(service, { kind: "service" });
}

function toWireStatus(status: ServingStatus | undefined): WireStatus {
  if (status === undefined) return WireStatus.SERVICE_UNKNOWN;
  return status === "serving" ? WireStatus.SERVING : WireStatus.NOT_SERVING;
}

function encodeStatus(status: WireStatus): Uint8Array {
  const message = create(HealthCheckResponseSchema, { status });
  return toBinary(HealthCheckResponseSchema, message);
}
