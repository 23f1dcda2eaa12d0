/**
 * The interface through which a follower sends typed requests to the leader.
 * net/gateway/grpc/grpc_transport.ts implements it.
 */
import type { ProglogError } from "../../../core/errors.ts";
import type { ApiMethod } from "../../rpc/types.ts";
import type { Call } from "../types.ts";

/**
 * The parts of a call that forwarding needs. It may represent a batch of calls.
 */
export type ForwardedCall = Pick<
  Call,
  "trace" | "peer" | "metadata" | "deadlineMs" | "signal"
>;

/** The context of a forwarded request. */
export interface ForwardOptions {
  readonly call: ForwardedCall;
  /**
   * The cluster that the receiver must belong to. If it is empty, any cluster
   * is accepted.
   */
  readonly clusterId: string;
  /**
   * When to stop waiting, in monotonic milliseconds. Undefined if there is no
   * deadline.
   */
  readonly deadlineMs: number | undefined;
}

/** A pool of connections to other nodes. All failures are `ProglogError`s. */
export interface LeaderTransport {
  /** The addresses that have connections. */
  readonly addresses: Iterable<string>;
  /** Returns a connection with capacity for one more request. */
  connect(address: string): Promise<LeaderConnection>;
  /** Closes the connections to an address. Requests in flight fail with `reason`. */
  drop(address: string, reason: ProglogError): void;
  /** Closes all connections. */
  close(reason: ProglogError): void;
}

/** A connection on which requests run as the subject of their original caller. */
export interface LeaderConnection {
  /** Sends a request and returns the response. */
  unary<Request, Response>(
    method: ApiMethod,
    request: Request,
    options: ForwardOptions,
  ): Promise<Response>;
  /** Opens a bidirectional stream. */
  stream<Request, Response>(
    method: ApiMethod,
    options: ForwardOptions,
  ): ForwardedStream<Request, Response>;
}

/** A bidirectional stream to the leader. */
export interface ForwardedStream<Request, Response> {
  /** The responses. Reading them throws if the stream fails. */
  readonly responses: AsyncIterable<Response>;
  /** Whether the stream failed before the leader received any of it. */
  readonly isUndelivered: boolean;
  /**
   * Queues a request. If it returns false, await `drained()` before the next one. A
   * failed stream drops the request and reports the failure through `responses`.
   */
  send(request: Request): boolean;
  /** Resolves when more requests may be queued. Rejects if the stream has failed. */
  drained(): Promise<void>;
  /** Ends the stream of requests. */
  end(): void;
}
