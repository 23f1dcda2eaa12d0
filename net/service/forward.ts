/**
 * A call that only the leader can do, on any node. Where another node leads, the
 * call goes there as the same gRPC method, for the subject of its caller, and no
 * further. When the leader changes or the connection breaks, the call goes to the
 * next leader within its deadline, unless that could do a thing twice: then the
 * caller learns that the outcome is unknown (outcomes.ts).
 *
 * `Forwarder.unary` is for calls of one message, `LeaderStream` (produce.ts) for those
 * of many, and `Forwarder.relay` for subscriptions, which clients open again by
 * themselves.
 */
import { type Backoff, backoffMs } from "../../core/backoff.ts";
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import { outcomeOf, ProglogError, withOutcome } from "../../core/errors.ts";
import {
  readTraceContext,
  serverFields,
  type Trace,
  type TraceContext,
  tracedStep,
} from "../../core/trace.ts";
import { endCallSpan } from "../protocol/grpc/client_connection.ts";
import { ConnectionPool, type Dial } from "../protocol/grpc/connection_pool.ts";
import type { BidiCall, GrpcClient } from "../protocol/grpc/grpc_client.ts";
import type { Metadata } from "../protocol/grpc/metadata.ts";
import type { MessageSink, ServerCall } from "../protocol/grpc/types.ts";
import { CLUSTER_ID } from "../../core/call_headers.ts";
import { onBehalfOf } from "../rpc/gate.ts";
import { asProglogError } from "../rpc/error_status.ts";
import {
  errorForCaller,
  isRetriable,
  isSafeToRepeat,
  leaderConnectionLost,
  type Repeatable,
} from "../../core/outcomes.ts";

/** Where the leader is, as far as this node knows. */
export type LeaderLocation =
  | { readonly kind: "here" }
  | { readonly kind: "there"; readonly address: string };

/** What a node knows of the leader of its logs. */
export interface LeaderFinder {
  /** Undefined while no leader is known. */
  leader(): LeaderLocation | undefined;
  /** Why no election can help; undefined where one can. */
  whyLeaderless?(): string | undefined;
  /** Empty while this node belongs to none. */
  readonly clusterId?: string;
}

export interface ForwarderOptions {
  readonly leaders: LeaderFinder;
  /** Connects with the certificate of a peer. */
  readonly dial: Dial;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

/** One request, for whichever node leads. */
export interface LeaderWork {
  readonly log: string;
  /** For a leader elsewhere. */
  readonly message: Uint8Array;
  readonly isRepeatable: Repeatable;
  /** Does it while this node leads; answers with the response message. */
  readonly doHere: (trace?: Trace) => Promise<Uint8Array>;
}

/** The call that work belongs to, or what stands for several. */
export type ForwardedCall = Pick<
  ServerCall,
  "trace" | "peer" | "metadata" | "deadlineMs" | "signal"
>;

export interface ForwardTarget {
  /** "/log.v1.Log/Produce" */
  readonly path: string;
  readonly call: ForwardedCall;
}

const HERE: LeaderLocation = { kind: "here" };
/** For callers without a deadline, beside a first try on this node. */
const TIMEOUT_DEFAULT_MS = 10_000;
/** Below the streams that a server takes, so that no call waits for one. */
const CALLS_PER_CONNECTION_MAX = 512;
const CONNECTIONS_PER_LEADER_MAX = 8;
/** Elections take some hundred milliseconds: looking often costs little. */
const BACKOFF: Backoff = { firstMs: 5, maxMs: 50, jitterFraction: 0.5 };
/** How long calls to a former leader may go on while none is known. */
const RETIRE_MS = 1_000;
/** The same once another one leads: answers that were on their way are there. */
const RETIRE_KNOWN_MS = 250;
/**
 * Two election timeouts: after that the other nodes may know a leader that this node
 * does not hear, and the caller can ask them.
 */
const LEADERLESS_MAX_MS = 1_000;
/**
 * Streams that wait for records lose nothing by going to another node, and an
 * election that goes well is over sooner.
 */
const STREAM_LEADERLESS_MAX_MS = 300;

/** When the connections to a former leader are closed. */
interface Retirement {
  readonly atMs: number;
  readonly cancel: () => void;
}

/** A two-way stream whose messages go on as they are. */
export interface RelayedStream {
  readonly first: Uint8Array;
  readonly rest: AsyncIterator<Uint8Array>;
  readonly sink: MessageSink;
  readonly call: ServerCall;
  /** Before each answer: throws where the caller may not read it. */
  readonly check: () => void;
}

export class Forwarder {
  readonly leaders: LeaderFinder;
  readonly #options: ForwarderOptions;
  readonly #connections: ConnectionPool;
  /** By address. */
  readonly #retiring = new Map<string, Retirement>();
  readonly #leaderlessListeners = new Set<() => void>();
  #leaderlessSinceMs: number | undefined;
  #cancelTelling: () => void = () => undefined;
  #isClosed = false;

  constructor(options: ForwarderOptions) {
    this.leaders = options.leaders;
    this.#options = options;
    this.#connections = new ConnectionPool({
      dial: options.dial,
      callsMax: CALLS_PER_CONNECTION_MAX,
      connectionsMax: CONNECTIONS_PER_LEADER_MAX,
    });
  }

  /**
   * Throws what the leader answered, `unavailable`, `deadline_exceeded`, or
   * `not_leader` when none was known for a second and nothing has been sent.
   */
  async unary(target: ForwardTarget, work: LeaderWork): Promise<Uint8Array> {
    const { call } = target;
    let tries: Tries | undefined;
    for (;;) {
      const leader = call.peer.isForwarded ? HERE : this.leaders.leader();
      try {
        if (leader?.kind === "here") {
          if (call.trace === undefined) return await work.doHere();
          return await tracedStep(call.trace, "execute", work.doHere);
        }
        tries ??= this.tries(call);
        if (leader !== undefined) {
          return await this.#ask(leader.address, target, { work, tries });
        }
      } catch (error) {
        if (call.peer.isForwarded) throw error;
        tries ??= this.tries(call);
        await tries.afterFailure(asProglogError(error), work.isRepeatable);
        continue;
      }
      await this.waitForLeader(work.log, tries);
    }
  }

  async #ask(
    address: string,
    { path, call }: ForwardTarget,
    { work, tries }: { readonly work: LeaderWork; readonly tries: Tries },
  ): Promise<Uint8Array> {
    const client = await this.#connect(address);
    // Dialling took its time: nobody waits for what is begun now.
    if (tries.isOver) throw deadlinePassed();
    const metadata = this.#metadataOf(call);
    const span = call.trace?.begin("forward", {
      kind: "client",
      fields: {
        "rpc.system.name": "grpc",
        "rpc.method": path.slice(1),
        ...serverFields(address),
      },
    });
    if (span !== undefined) setTrace(metadata, span);
    const { deadlineMs } = tries;
    const options = { metadata, deadlineMs, signal: call.signal };
    try {
      const answer = await client.unary(path, work.message, options);
      endCallSpan(span, undefined);
      return answer;
    } catch (error) {
      endCallSpan(span, error);
      throw error;
    }
  }

  /**
   * Passes a stream on, both ways. Ends when the leader has ended it, and is not
   * repaired: when the leader is lost, the caller gets the StatusError.
   */
  async relay(
    address: string,
    { first, rest, sink, call, check }: RelayedStream,
  ): Promise<void> {
    const { requests, responses } = await this.bidi(address, {
      path: call.path,
      call,
    });
    const passOn = async () => {
      requests.send(first);
      for (;;) {
        const { done, value } = await rest.next();
        if (done) return requests.end();
        if (!requests.send(value)) await requests.drained();
      }
    };
    // Where it fails the call is over, which the responses tell.
    passOn().catch(() => undefined);
    for await (const answer of responses) {
      check();
      if (!sink.send(answer)) await sink.drained();
    }
  }

  /** A stream to the leader at `address` for the caller of `call`. */
  async bidi(
    address: string,
    { path, call }: ForwardTarget,
  ): Promise<BidiCall> {
    const client = await this.#connect(address);
    return client.bidi(path, {
      metadata: this.#metadataOf(call),
      signal: call.signal,
      ...(call.deadlineMs !== undefined && { deadlineMs: call.deadlineMs }),
    });
  }

  /** Throws `unavailable`: nothing was sent. */
  async #connect(address: string): Promise<GrpcClient> {
    try {
      return (await this.#connections.acquire(address)).client;
    } catch (error) {
      const { message, details } = asProglogError(error);
      const options = { details, outcome: "not_done", cause: error } as const;
      throw new ProglogError("unavailable", message, options);
    }
  }

  /** What the gate of the leader reads: the caller, and the cluster that the call means. */
  #metadataOf(call: ForwardedCall): Metadata {
    const metadata = onBehalfOf(call);
    const clusterId = this.leaders.clusterId ?? "";
    if (clusterId !== "") metadata.set(CLUSTER_ID, clusterId);
    setTrace(metadata, call.trace ?? traceContextOf(call));
    return metadata;
  }

  /** The tries of one piece of work, within the deadline of the call. */
  tries(call: ForwardedCall): Tries {
    return new Tries(this.#options, call);
  }

  /** Returns when it is time to look again; throws `not_leader` after a second. */
  waitForLeader(log: string, tries: Tries): Promise<void> {
    const why = this.leaders.whyLeaderless?.();
    const error = new ProglogError(
      "not_leader",
      `Cannot find a leader of log "${log}" ${
        why === undefined ? "yet" : `as ${why}`
      }`,
      {
        details: { log, ...(why !== undefined && { kind: "no_quorum" }) },
        outcome: "not_done",
      },
    );
    return tries.whileLeaderless(error, this.#leaderlessSinceMs);
  }

  /**
   * To be called when the leader may have changed. A deposed leader answers by
   * itself; the node gives up a leader that hangs, or is cut off, after a while. A node that is
   * cut off campaigns again and again: what is planned already is not put off.
   */
  leaderChanged(): void {
    if (this.#isClosed) return;
    const isKnown = this.leaders.leader() !== undefined;
    if (isKnown) {
      this.#leaderlessSinceMs = undefined;
      this.#cancelTelling();
    } else if (this.#leaderlessSinceMs === undefined) {
      this.#leaderlessSinceMs = this.#options.clock.monotonicMs();
      this.#tellLater();
    }
    const delayMs = isKnown ? RETIRE_KNOWN_MS : RETIRE_MS;
    for (const address of this.#connections.addresses) {
      if (!this.#leads(address)) this.#retire(address, delayMs);
    }
  }

  /**
   * Calls `listener` when no leader has been known for `STREAM_LEADERLESS_MAX_MS`,
   * and after each further such time; returns how to stop that. This node may be
   * cut from its leader and lag behind: what waits here goes to another node.
   */
  onLeaderless(listener: () => void): () => void {
    this.#leaderlessListeners.add(listener);
    return () => void this.#leaderlessListeners.delete(listener);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTelling();
    for (const { cancel } of this.#retiring.values()) cancel();
    const reason = new ProglogError("unavailable", "This node is stopping");
    this.#connections.close(reason);
  }

  #tellLater(): void {
    const { scheduler } = this.#options;
    this.#cancelTelling = scheduler.after(STREAM_LEADERLESS_MAX_MS, () => {
      for (const listener of [...this.#leaderlessListeners]) listener();
      this.#tellLater();
    });
  }

  #retire(address: string, delayMs: number): void {
    const { scheduler, clock } = this.#options;
    const atMs = clock.monotonicMs() + delayMs;
    const known = this.#retiring.get(address);
    if (known !== undefined && known.atMs <= atMs) return;
    known?.cancel();
    const cancel = scheduler.after(delayMs, () => {
      this.#retiring.delete(address);
      if (!this.#leads(address)) {
        this.#connections.drop(address, givenUp(address));
      }
    });
    this.#retiring.set(address, { atMs, cancel });
  }

  #leads(address: string): boolean {
    const leader = this.leaders.leader();
    return leader?.kind === "there" && leader.address === address;
  }
}

/** As the caller sent it; undefined where it did not, or nobody can read it. */
export function traceContextOf(
  { metadata }: Pick<ServerCall, "metadata">,
): TraceContext | undefined {
  const traceparent = metadata.get("traceparent");
  return traceparent === undefined
    ? undefined
    : readTraceContext(traceparent, metadata.getAll("tracestate").join());
}

/** The leader takes its part in the trace, whether this node has a collector or not. */
function setTrace(
  metadata: Metadata,
  trace: Pick<Trace, "traceparent" | "tracestate"> | undefined,
): void {
  if (trace === undefined) return;
  metadata.set("traceparent", trace.traceparent);
  if (trace.tracestate) metadata.set("tracestate", trace.tracestate);
}

/** Counts tries and time; waits between tries. */
export class Tries {
  readonly deadlineMs: number;
  readonly #options: ForwarderOptions;
  readonly #signal: AbortSignal;
  #count = 0;
  /** A try before this one may have done it. */
  #isOpen = false;
  #leaderlessSinceMs: number | undefined;

  constructor(
    options: ForwarderOptions,
    { deadlineMs, signal }: ForwardedCall,
  ) {
    this.#options = options;
    this.#signal = signal;
    this.deadlineMs = deadlineMs ??
      options.clock.monotonicMs() + TIMEOUT_DEFAULT_MS;
  }

  /** Nobody waits for it any more. */
  get isOver(): boolean {
    return this.#signal.aborted ||
      this.#options.clock.monotonicMs() >= this.deadlineMs;
  }

  /** Returns when another try is due; throws what the caller learns. */
  async afterFailure(
    error: ProglogError,
    isRepeatable: Repeatable,
  ): Promise<void> {
    this.#leaderlessSinceMs = undefined;
    this.#isOpen ||= outcomeOf(error) === "unknown";
    if (!isRetriable(error, "node")) {
      // A refusal of this try says nothing of one before it.
      throw this.#isOpen ? withOutcome(error, "unknown") : error;
    }
    if (!isSafeToRepeat(error, isRepeatable)) {
      throw errorForCaller(leaderConnectionLost(error), isRepeatable);
    }
    await this.#pause(error);
  }

  /**
   * The same where nobody could be asked. What was begun before counts from when the
   * leader was lost, at `sinceMs`: its caller has waited since.
   */
  async whileLeaderless(
    error: ProglogError,
    sinceMs: number | undefined,
  ): Promise<void> {
    const nowMs = this.#options.clock.monotonicMs();
    this.#leaderlessSinceMs ??= this.#isOpen ? sinceMs ?? nowMs : nowMs;
    if (nowMs - this.#leaderlessSinceMs >= LEADERLESS_MAX_MS) {
      throw this.#last(error);
    }
    await this.#pause(error);
  }

  async #pause(error: ProglogError): Promise<void> {
    const { clock, random, scheduler } = this.#options;
    const pauseMs = backoffMs(this.#count++, random, BACKOFF);
    const isLast = this.#signal.aborted ||
      clock.monotonicMs() + pauseMs >= this.deadlineMs;
    if (isLast) throw this.#last(error);
    await new Promise<void>((resolve) => scheduler.after(pauseMs, resolve));
  }

  #last(error: ProglogError): ProglogError {
    return this.#isOpen ? leaderConnectionLost(error) : error;
  }
}

/** Nobody there will do what waits. */
function givenUp(address: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot reach ${address} in time, and it leads no more`,
  );
}

function deadlinePassed(): ProglogError {
  return new ProglogError(
    "deadline_exceeded",
    "The deadline passed before it was begun",
    { outcome: "not_done" },
  );
}
