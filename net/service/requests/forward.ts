/**
 * Routes requests to the leader of a group. If another node is the leader, the
 * request is forwarded to it on behalf of the caller, over at most one hop.
 * After a leader change or a lost connection, the request is retried on the
 * next leader until its deadline. If a retry could apply it twice, it fails
 * with an unknown outcome instead (core/outcomes.ts). The leader runs a stamped
 * write in its client's order (write_fences.ts).
 *
 * Unary calls do not share a stream, because its status would end all of them, and a
 * deadline applies to one call.
 */
import {
  isProglogError,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import type { Repeatable } from "../../../core/outcomes.ts";
import { type Trace, withChildSpan } from "../../../core/trace.ts";
import type { ApiMethod } from "../../rpc/types.ts";
import type { AccessWatcher } from "../access/access_watcher.ts";
import type {
  ForwardedCall,
  ForwardedStream,
  LeaderConnection,
  LeaderTransport,
} from "./leader_transport.ts";
import { type RetryEnvironment, RetryState } from "./retries.ts";
import { readStamp, type WriteFences } from "./write_fences.ts";

/** Whether the leader is this node or another one. */
export type LeaderLocation =
  | { readonly kind: "local" }
  | { readonly kind: "remote"; readonly address: string };

/** Locates the leader of a group. */
export interface LeaderFinder {
  /** Returns the location of the leader, or undefined if none is known. */
  leader(): LeaderLocation | undefined;
  /** Returns the reason why no election can succeed, if there is one. */
  explainMissingLeader?(): string | undefined;
  /** The ID of the node's cluster. Empty until it has joined one. */
  readonly clusterId?: string;
}

/** The dependencies of a `Forwarder`. */
export interface ForwarderOptions extends RetryEnvironment {
  readonly leaders: LeaderFinder;
  readonly transport: LeaderTransport;
  readonly accessWatcher: AccessWatcher;
  readonly writeFences: WriteFences;
}

/** A request that must run on the leader. */
export interface LeaderTask<Request, Response> {
  /** The log that the request concerns, for error messages. */
  readonly log: string;
  /** The request that a follower sends to the leader. */
  readonly request: Request;
  readonly isRepeatable: Repeatable;
  /**
   * Throws if the caller has lost its access. A follower must check that itself,
   * because the leader does not know the follower's files. Appends have no such
   * check: as on the leader, a committed append is always acknowledged.
   */
  readonly authorize?: (() => void) | undefined;
  /** Runs the request if this node is the leader. */
  readonly execute: (trace?: Trace) => Promise<Response>;
}

/** The location of the leader when this node is the leader. */
export const LOCAL_LEADER: LeaderLocation = { kind: "local" };
/** How long requests to a former leader may continue while no leader is known. */
const LEADERLESS_DISCONNECT_DELAY_MS = 1_000;
/**
 * How long requests to a former leader may continue once a new leader is known.
 * It is long enough for responses in flight to arrive.
 */
const NEW_LEADER_DISCONNECT_DELAY_MS = 250;
/**
 * Maximum time that an idle stream stays open on a node without a leader. An
 * uncontested election takes less time, and an idle stream can move to another
 * node at no cost.
 */
const STREAM_LEADERLESS_MAX_MS = 300;

/** The scheduled closing of the connections to a former leader. */
interface PendingDisconnect {
  readonly atMs: number;
  readonly cancel: () => void;
}

/** Runs requests on the leader of one group, wherever it is. */
export class Forwarder {
  readonly leaders: LeaderFinder;
  readonly #options: ForwarderOptions;
  /** The scheduled disconnects, by address. */
  readonly #pendingDisconnects = new Map<string, PendingDisconnect>();
  readonly #leaderlessListeners = new Set<() => void>();
  #leaderlessSinceMs: number | undefined;
  #cancelLeaderlessNotification: () => void = () => undefined;
  #isClosed = false;

  constructor(options: ForwarderOptions) {
    this.leaders = options.leaders;
    this.#options = options;
  }

  /**
   * Runs a task on the leader. Throws the leader's error, `unavailable`,
   * `deadline_exceeded`, or `not_leader` if no leader was known for a second.
   */
  async unary<Request, Response>(
    method: ApiMethod,
    call: ForwardedCall,
    task: LeaderTask<Request, Response>,
  ): Promise<Response> {
    const stamp = readStamp(call);
    const execute: typeof task.execute = stamp === undefined
      ? task.execute
      : (trace) =>
        this.#options.writeFences.run(call, stamp, () => task.execute(trace));
    let retries: RetryState | undefined;
    for (;;) {
      const { isForwarded } = call.peer;
      const leader = isForwarded ? LOCAL_LEADER : this.leaders.leader();
      try {
        if (leader?.kind === "local") {
          if (call.trace === undefined) return await execute();
          return await withChildSpan(call.trace, "execute", execute);
        }
        if (leader !== undefined) {
          return await this.#forward(leader.address, { method, call, task });
        }
      } catch (error) {
        if (isForwarded || !isProglogError(error)) throw error;
        // The attempt may only be delayed, so the client must retry with a new epoch.
        const mayBeDelayed = stamp !== undefined && leader?.kind === "remote" &&
          outcomeOf(error) === "unknown";
        if (mayBeDelayed && task.isRepeatable === "yes") throw error;
        retries ??= this.startRetries(call);
        await retries.waitAfterFailure(error, task.isRepeatable);
        continue;
      }
      retries ??= this.startRetries(call);
      await this.waitForLeader(task.log, retries);
    }
  }

  /**
   * Makes one attempt on the leader at `address`. As on the leader itself, only the
   * caller's deadline limits its duration. Keepalives detect a dead connection.
   */
  async #forward<Request, Response>(
    address: string,
    { method, call, task }: {
      readonly method: ApiMethod;
      readonly call: ForwardedCall;
      readonly task: LeaderTask<Request, Response>;
    },
  ): Promise<Response> {
    const { clock, accessWatcher } = this.#options;
    const { deadlineMs, signal } = call;
    const connection = await this.#connect(address);
    if (signal.aborted || clock.monotonicMs() >= (deadlineMs ?? Infinity)) {
      throw deadlineError();
    }
    const clusterId = this.leaders.clusterId ?? "";
    const send = (call: ForwardedCall): Promise<Response> =>
      connection.unary(method, task.request, { call, clusterId, deadlineMs });
    const { authorize } = task;
    if (authorize === undefined) return await send(call);
    return await sendWhileAuthorized(call, { accessWatcher, authorize, send });
  }

  /** Sends one request to the node at `address`, on behalf of the caller. */
  async callNode<Request, Response>(
    method: ApiMethod,
    call: ForwardedCall,
    { address, request }: {
      readonly address: string;
      readonly request: Request;
    },
  ): Promise<Response> {
    const connection = await this.#connect(address);
    return await connection.unary(method, request, {
      call,
      clusterId: this.leaders.clusterId ?? "",
      deadlineMs: this.startRetries(call).deadlineMs,
    });
  }

  /** Opens a stream to the leader at `address`. It is not reopened after a failure. */
  async openStream<Request, Response>(
    method: ApiMethod,
    call: ForwardedCall,
    address: string,
  ): Promise<ForwardedStream<Request, Response>> {
    const connection = await this.#connect(address);
    return connection.stream(method, {
      call,
      clusterId: this.leaders.clusterId ?? "",
      deadlineMs: call.deadlineMs,
    });
  }

  /** Returns the retry state for a new request. */
  startRetries(call: ForwardedCall): RetryState {
    return new RetryState(this.#options, call);
  }

  /** Waits before the next check for a leader. Throws `not_leader` after a second. */
  waitForLeader(log: string, retries: RetryState): Promise<void> {
    const reason = this.leaders.explainMissingLeader?.();
    const error = new ProglogError(
      "not_leader",
      `Cannot find a leader${reason === undefined ? " yet" : `: ${reason}`}`,
      {
        details: { log, ...(reason !== undefined && { kind: "no_quorum" }) },
        outcome: "not_done",
      },
    );
    return retries.waitWhileLeaderless(error, this.#leaderlessSinceMs);
  }

  /**
   * Must be called whenever the leader may have changed. A deposed leader rejects its
   * requests itself, but one that hangs or is partitioned does not, so its connections
   * are closed after a delay.
   */
  leaderChanged(): void {
    if (this.#isClosed) return;
    const hasLeader = this.leaders.leader() !== undefined;
    if (hasLeader) {
      this.#leaderlessSinceMs = undefined;
      this.#cancelLeaderlessNotification();
    } else if (this.#leaderlessSinceMs === undefined) {
      this.#leaderlessSinceMs = this.#options.clock.monotonicMs();
      this.#scheduleLeaderlessNotification();
    }
    const delayMs = hasLeader
      ? NEW_LEADER_DISCONNECT_DELAY_MS
      : LEADERLESS_DISCONNECT_DELAY_MS;
    for (const address of this.#options.transport.addresses) {
      if (!this.#isLeaderAt(address)) {
        this.#scheduleDisconnect(address, delayMs);
      }
    }
  }

  /**
   * Calls `listener` every `STREAM_LEADERLESS_MAX_MS` while no leader is known, because
   * this node may be partitioned and falling behind, and on `reportFallingBehind`.
   * Returns a function to unsubscribe.
   */
  onLeaderless(listener: () => void): () => void {
    this.#leaderlessListeners.add(listener);
    return () => void this.#leaderlessListeners.delete(listener);
  }

  /** Ends the waits of the streams on this node, so that their clients use another. */
  reportFallingBehind(): void {
    for (const listener of [...this.#leaderlessListeners]) listener();
  }

  /** Stops all timers and fails the requests in flight. */
  close(): void {
    this.#isClosed = true;
    this.#cancelLeaderlessNotification();
    for (const { cancel } of this.#pendingDisconnects.values()) cancel();
    const reason = new ProglogError("unavailable", "This node is stopping");
    this.#options.transport.close(reason);
  }

  /**
   * Connects to the leader. Throws `unavailable` with the outcome "not_done",
   * because no request has been sent.
   */
  async #connect(address: string): Promise<LeaderConnection> {
    try {
      return await this.#options.transport.connect(address);
    } catch (cause) {
      if (!isProglogError(cause)) throw cause;
      const { message, details } = cause;
      const options = { details, outcome: "not_done", cause } as const;
      throw new ProglogError("unavailable", message, options);
    }
  }

  #scheduleLeaderlessNotification(): void {
    const { scheduler } = this.#options;
    this.#cancelLeaderlessNotification = scheduler.after(
      STREAM_LEADERLESS_MAX_MS,
      () => {
        this.reportFallingBehind();
        this.#scheduleLeaderlessNotification();
      },
    );
  }

  #scheduleDisconnect(address: string, delayMs: number): void {
    const { scheduler, clock, transport } = this.#options;
    const atMs = clock.monotonicMs() + delayMs;
    const pending = this.#pendingDisconnects.get(address);
    // A partitioned node campaigns repeatedly. That must not postpone the
    // disconnect.
    if (pending !== undefined && pending.atMs <= atMs) return;
    pending?.cancel();
    const cancel = scheduler.after(delayMs, () => {
      this.#pendingDisconnects.delete(address);
      if (!this.#isLeaderAt(address)) {
        transport.drop(address, formerLeaderError(address));
      }
    });
    this.#pendingDisconnects.set(address, { atMs, cancel });
  }

  #isLeaderAt(address: string): boolean {
    const leader = this.leaders.leader();
    return leader?.kind === "remote" && leader.address === address;
  }
}

/**
 * Sends a request, and authorizes its caller before, during and after the wait. A
 * denial cancels the request, so that a waiting poll takes no job. Its outcome is
 * "unknown" once the request has been sent.
 */
async function sendWhileAuthorized<Response>(
  { trace, peer, metadata, deadlineMs, signal }: ForwardedCall,
  { accessWatcher, authorize, send }: {
    readonly accessWatcher: AccessWatcher;
    readonly authorize: () => void;
    readonly send: (call: ForwardedCall) => Promise<Response>;
  },
): Promise<Response> {
  authorize();
  const attempt = new AbortController();
  const cancel = (): void => attempt.abort(signal.reason);
  let denial: ProglogError | undefined;
  const onDenied = (error: ProglogError): void => {
    denial = withOutcome(error, "unknown");
    attempt.abort();
  };
  const stopWatch = accessWatcher.watch(peer, { authorize, onDenied });
  signal.addEventListener("abort", cancel, { once: true });
  let response: Response;
  try {
    const context = { peer, metadata, deadlineMs, ...(trace && { trace }) };
    response = await send({ ...context, signal: attempt.signal });
  } catch (error) {
    throw denial ?? error;
  } finally {
    stopWatch();
    signal.removeEventListener("abort", cancel);
  }
  try {
    authorize();
  } catch (error) {
    throw isProglogError(error) ? withOutcome(error, "unknown") : error;
  }
  return response;
}

function formerLeaderError(address: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `The former leader at ${address} did not respond in time`,
  );
}

function deadlineError(): ProglogError {
  return new ProglogError(
    "deadline_exceeded",
    "The deadline passed before the request started",
    { outcome: "not_done" },
  );
}
