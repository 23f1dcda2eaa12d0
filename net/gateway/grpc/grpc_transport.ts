/**
 * Forwards requests to the leader as calls of the same gRPC method. Request
 * headers carry the original caller and its deadline, which the leader checks
 * in net/service/requests/gate.ts.
 */
import {
  CALLER_DEADLINE,
  CLUSTER_ID,
  CREDENTIAL,
  FORWARDED,
  ON_BEHALF_OF,
  WRITE_FENCE,
} from "../../../core/call_headers.ts";
import type { Clock } from "../../../core/env.ts";
import type { ProglogError } from "../../../core/errors.ts";
import { serverFields, type Trace } from "../../../core/trace.ts";
import { endCallSpan } from "../../protocol/grpc/client_connection.ts";
import {
  ConnectionPool,
  type Dial,
} from "../../protocol/grpc/connection_pool.ts";
import type { BidiCall, GrpcClient } from "../../protocol/grpc/grpc_client.ts";
import { Metadata } from "../../protocol/grpc/metadata.ts";
import { StatusError } from "../../protocol/grpc/status.ts";
import type {
  ForwardedStream,
  ForwardOptions,
  LeaderConnection,
  LeaderTransport,
} from "../../service/requests/leader_transport.ts";
import { callerTraceContext } from "../../service/requests/trace_context.ts";
import { readStamp } from "../../service/requests/write_fences.ts";
import { formatStamp } from "../../write_fence.ts";
import type { Codec } from "../../rpc/codec.ts";
import { getCodec } from "./codecs.ts";
import { asProglogError } from "../../rpc/error_status.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import { methodPath } from "../../rpc/protobuf.ts";
import type { ApiMethod } from "../../rpc/types.ts";
import { formatCredential } from "../../service/access/credentials.ts";

/**
 * Maximum number of concurrent calls per connection. It is below the server's
 * stream limit, so that no call has to queue.
 */
const CALLS_PER_CONNECTION_MAX = 512;
const CONNECTIONS_PER_LEADER_MAX = 8;

/** A `LeaderTransport` over gRPC. */
export class GrpcTransport implements LeaderTransport {
  readonly #pool: ConnectionPool;

  /** Creates a transport. `dial` must connect with a node certificate. */
  constructor(dial: Dial) {
    this.#pool = new ConnectionPool({
      dial,
      callsMax: CALLS_PER_CONNECTION_MAX,
      connectionsMax: CONNECTIONS_PER_LEADER_MAX,
    });
  }

  get addresses(): Iterable<string> {
    return this.#pool.addresses;
  }

  async connect(address: string): Promise<LeaderConnection> {
    try {
      return new GrpcConnection(
        (await this.#pool.acquire(address)).client,
        address,
      );
    } catch (error) {
      throw asProglogError(error);
    }
  }

  drop(address: string, reason: ProglogError): void {
    this.#pool.drop(address, reason);
  }

  close(reason: ProglogError): void {
    this.#pool.close(reason);
  }
}

/** A `LeaderConnection` over one gRPC client. */
class GrpcConnection implements LeaderConnection {
  readonly #client: GrpcClient;
  readonly #address: string;

  constructor(client: GrpcClient, address: string) {
    this.#client = client;
    this.#address = address;
  }

  async unary<Request, Response>(
    method: ApiMethod,
    request: Request,
    options: ForwardOptions,
  ): Promise<Response> {
    const path = methodPath(method);
    const codec = getCodec<Request, Response>(method);
    const span = options.call.trace?.begin("forward", {
      kind: "client",
      fields: {
        "rpc.system.name": "grpc",
        "rpc.method": path.slice(1),
        ...serverFields(this.#address),
      },
    });
    let response: Uint8Array;
    try {
      const message = codec.encodeRequest(request);
      const callOptions = toCallOptions(options, span);
      response = await this.#client.unary(path, message, callOptions);
    } catch (error) {
      endCallSpan(span, error);
      throw asProglogError(error);
    }
    endCallSpan(span, undefined);
    return codec.decodeResponse(response);
  }

  stream<Request, Response>(
    method: ApiMethod,
    options: ForwardOptions,
  ): ForwardedStream<Request, Response> {
    try {
      const call = this.#client.bidi(
        methodPath(method),
        toCallOptions(options),
      );
      return new GrpcStream(call, getCodec<Request, Response>(method));
    } catch (error) {
      throw asProglogError(error);
    }
  }
}

/** A `ForwardedStream` over a bidirectional gRPC call. */
class GrpcStream<Request, Response>
  implements ForwardedStream<Request, Response> {
  readonly responses: AsyncIterable<Response> = this.#readResponses();
  readonly #call: BidiCall;
  readonly #codec: Codec<Request, Response>;
  #isUndelivered = false;

  constructor(call: BidiCall, codec: Codec<Request, Response>) {
    this.#call = call;
    this.#codec = codec;
  }

  get isUndelivered(): boolean {
    return this.#isUndelivered;
  }

  send(request: Request): boolean {
    try {
      return this.#call.requests.send(this.#codec.encodeRequest(request));
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      return false;
    }
  }

  drained(): Promise<void> {
    return this.#call.requests.drained();
  }

  end(): void {
    this.#call.requests.end();
  }

  async *#readResponses(): AsyncGenerator<Response, void, undefined> {
    try {
      for await (const message of this.#call.responses) {
        yield this.#codec.decodeResponse(message);
      }
    } catch (error) {
      this.#isUndelivered = error instanceof StatusError &&
        error.outcome === "not_done";
      throw asProglogError(error);
    }
  }
}

/**
 * Returns the options of the gRPC call that forwards a request. If `span` is
 * given, it is propagated as the parent span.
 */
function toCallOptions(
  { call, clusterId, deadlineMs }: ForwardOptions,
  span?: Trace,
): { metadata: Metadata; signal: AbortSignal; deadlineMs?: number } {
  const metadata = forwardingMetadata(call);
  if (clusterId !== "") metadata.set(CLUSTER_ID, clusterId);
  const stamp = readStamp(call);
  if (stamp !== undefined) metadata.set(WRITE_FENCE, formatStamp(stamp));
  // The leader joins the caller's trace even if this node has no collector.
  const trace = span ?? call.trace ?? callerTraceContext(call);
  if (trace !== undefined) metadata.set("traceparent", trace.traceparent);
  if (trace?.tracestate) metadata.set("tracestate", trace.tracestate);
  return {
    metadata,
    signal: call.signal,
    ...(deadlineMs !== undefined && { deadlineMs }),
  };
}

/** Returns the headers that mark a call as forwarded, with its caller and deadline. */
export function forwardingMetadata(
  { peer: { subject, credential }, deadlineMs }: Pick<
    ForwardOptions["call"],
    "peer" | "deadlineMs"
  >,
): Metadata {
  const metadata = Metadata.of({ [FORWARDED]: "1" });
  if (deadlineMs !== undefined) metadata.set(CALLER_DEADLINE, `${deadlineMs}`);
  if (subject !== undefined) {
    metadata.set(ON_BEHALF_OF, encodeURIComponent(subject));
  }
  if (credential !== undefined) {
    metadata.set(CREDENTIAL, formatCredential(credential));
  }
  return metadata;
}

/**
 * Returns a `Dial` that starts each connection with a GetServers call. The
 * leader uses that call to measure the offset between the two clocks, so that
 * it can detect whether the first forwarded call arrives after its deadline.
 */
export function withClockProbe(
  dial: Dial,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Dial {
  return async (address) => {
    const connection = await dial(address);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const metadata = Metadata.of({ [CALLER_DEADLINE]: `${deadlineMs}` });
    const path = methodPath(Log.method.getServers);
    try {
      await connection.client.unary(path, new Uint8Array(0), {
        metadata,
        deadlineMs,
      });
    } catch (error) {
      // Even a rejection shows that the leader has seen the call.
      if (error instanceof StatusError && error.outcome === "answered") {
        return connection;
      }
      connection.close();
      throw asProglogError(error);
    }
    return connection;
  };
}
