/**
 * Pipelines the requests of one produce stream to the leader, which may be this
 * node, and returns the responses in request order. If the leader is lost, the
 * outstanding requests are resent to the next leader, in order. A failure ends
 * the stream after the responses to all earlier requests, and identifies the
 * request that failed.
 */
import {
  isProglogError,
  type Outcome,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import { REQUEST_OVERHEAD_BYTES } from "../../../core/limits.ts";
import { leaderRequestError, toCallerError } from "../../../core/outcomes.ts";
import { releaseBytes } from "../../../core/bytes/releasable_bytes.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import { findRequiredPosition } from "../../write_fence.ts";
import type { Forwarder, LeaderTask } from "../requests/forward.ts";
import type {
  ForwardedCall,
  ForwardedStream,
} from "../requests/leader_transport.ts";
import type { RetryState } from "../requests/retries.ts";
import type { ProduceRequest, ProduceResponse, Sink } from "../types.ts";

/** Number of completed requests after which the queue is compacted. */
const COMPACTION_THRESHOLD = 1024;

type Task = LeaderTask<ProduceRequest, ProduceResponse>;
type ResponseSink = Pick<Sink<readonly ProduceResponse[]>, "send" | "drained">;

/** Several requests that run as one task, and get one response each. */
interface Batch {
  readonly size: number;
  splitResponse(response: ProduceResponse): readonly ProduceResponse[];
}

/** A task whose response has not been sent yet. */
interface PendingTask {
  readonly task: Task;
  /** The memory that the task holds, including overhead. */
  readonly bytes: number;
  readonly batch: Batch | undefined;
  result:
    | { readonly kind: "response"; readonly response: ProduceResponse }
    | { readonly kind: "failure"; readonly cause: unknown }
    | undefined;
  /**
   * The outcome of the latest attempt. It is "unknown" while the attempt is in
   * flight.
   */
  outcome: Outcome;
  /** Whether an earlier attempt may have appended the records. */
  mayBeApplied: boolean;
  /** Whether a session has ended without a response to the task. */
  isRetried: boolean;
  /** The leader's rejection of the latest attempt, if any. */
  rejection: ProglogError | undefined;
}

/**
 * A channel to one leader, local or remote. It lasts until its first failure.
 */
interface Session {
  send(pending: PendingTask): void;
  /** Resolves when no more responses will come. All outcomes are set by then. */
  readonly ended: Promise<ProglogError>;
  close(): void;
}

/**
 * The requests in flight of one produce stream.
 *
 * Invariants:
 * 1. From `#head` on, `#queue` holds the requests whose responses have not been sent,
 *    in order. The request at `#head` has no response yet.
 * 2. After a lost connection, requests are resent only if that is safe for all of them.
 * 3. A rejection by the leader concerns the oldest outstanding request. The outcome of
 *    the later ones stays unknown.
 */
export class ProducePipeline {
  readonly #forwarder: Forwarder;
  readonly #call: ForwardedCall;
  readonly #sink: ResponseSink;
  readonly #bytesMax: number;
  readonly #queue: (PendingTask | undefined)[] = [];
  #head = 0;
  #bytes = 0;
  #sentCount = 0;
  #isSinkFull = false;
  /** Whether a request has failed. Earlier ones may still get their responses. */
  #isFailing = false;
  /** This node's rejection of the request that follows all queued ones. */
  #localRejection: { readonly cause: unknown } | undefined;
  #failure: { readonly cause: unknown } | undefined;
  readonly #failed = Promise.withResolvers<never>();
  #wake: (() => void) | undefined;
  #session: Session | undefined;
  #isRunning = false;
  #isClosed = false;

  /**
   * @param bytesMax The total size of outstanding requests at which
   * `waitForCapacity` waits.
   */
  constructor(
    forwarder: Forwarder,
    call: ForwardedCall,
    { sink, bytesMax }: {
      readonly sink: ResponseSink;
      readonly bytesMax: number;
    },
  ) {
    this.#forwarder = forwarder;
    this.#call = call;
    this.#sink = sink;
    this.#bytesMax = bytesMax;
    this.#failed.promise.catch(() => undefined);
  }

  /** Rejects with the first failure. It never resolves. */
  get failed(): Promise<never> {
    return this.#failed.promise;
  }

  /**
   * Queues and starts a task, which is one request or a batch of requests.
   * `bytes` is its size.
   */
  add(task: Task, bytes: number, batch?: Batch): void {
    const pending: PendingTask = {
      task,
      bytes: bytes + (batch?.size ?? 1) * REQUEST_OVERHEAD_BYTES,
      batch,
      result: undefined,
      outcome: "not_done",
      mayBeApplied: false,
      isRetried: false,
      rejection: undefined,
    };
    this.#queue.push(pending);
    this.#bytes += pending.bytes;
    if (this.#call.peer.isForwarded) this.#executeOnce(pending);
    else {
      this.#session?.send(pending);
      if (!this.#isRunning) this.#run();
    }
  }

  /** Fails the stream with `cause` once all queued requests have their responses. */
  rejectNext(cause: unknown): void {
    this.#localRejection = { cause };
    this.#sendReady();
  }

  /**
   * Resolves when another request may be added. After a request has failed, it
   * rejects with the first failure instead.
   */
  async waitForCapacity(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    if (this.#isSinkFull) {
      await this.#sink.drained();
      this.#isSinkFull = false;
    }
    while (
      this.#isFailing || this.#localRejection !== undefined ||
      this.#bytes > this.#bytesMax
    ) await this.#waitForChange();
  }

  /** Resolves when the last response has been sent. Throws the first failure. */
  async waitUntilAllSent(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    while (this.#head < this.#queue.length) await this.#waitForChange();
  }

  /** Stops sending. Called when the call has ended. */
  close(): void {
    this.#isClosed = true;
    this.#session?.close();
  }

  async #waitForChange(): Promise<void> {
    await new Promise<void>((resolve) => this.#wake = resolve);
    if (this.#failure !== undefined) throw this.#failure.cause;
  }

  /** Sends the responses at the head of the queue, or fails the stream. */
  #sendReady(): void {
    try {
      while (this.#failure === undefined) {
        const pending = this.#queue[this.#head];
        const result = pending === undefined
          ? this.#localRejection
          : pending.result;
        if (result !== undefined && "cause" in result) {
          throw withRequestNumber(result.cause, this.#sentCount + 1);
        }
        if (pending?.result?.kind !== "response") break;
        const { result: { response }, batch } = pending;
        const responses = batch?.splitResponse(response) ?? [response];
        if (!this.#sink.send(responses)) this.#isSinkFull = true;
        // After a failed attempt, a send queue or a Raft entry may still
        // reference the records.
        if (!pending.isRetried) releaseBytes(pending.task.request.records);
        this.#bytes -= pending.bytes;
        // A busy stream never empties its queue, which would retain the records.
        this.#queue[this.#head] = undefined;
        this.#head += 1;
        this.#sentCount += responses.length;
      }
    } catch (cause) {
      this.#failure = { cause };
      this.#failed.reject(cause);
    }
    if (
      this.#head >= COMPACTION_THRESHOLD || this.#head === this.#queue.length
    ) {
      this.#queue.splice(0, this.#head);
      this.#head = 0;
    }
    this.#wake?.();
  }

  /** Runs a request of a forwarded stream. The forwarding node does the retries. */
  async #executeOnce(pending: PendingTask): Promise<void> {
    try {
      const response = await pending.task.execute();
      pending.result = { kind: "response", response };
    } catch (cause) {
      this.#isFailing = true;
      pending.result = { kind: "failure", cause };
    }
    this.#sendReady();
  }

  get #outstanding(): PendingTask[] {
    return this.#queue.slice(this.#head)
      .filter((pending): pending is PendingTask =>
        pending !== undefined && pending.result === undefined
      );
  }

  /**
   * Opens one session after another while requests are outstanding. It never
   * rejects. `#isRunning` is cleared in the same turn that finds no work left,
   * so a request that arrives right afterwards starts a new run.
   */
  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      let retries = this.#forwarder.startRetries(this.#call);
      for (;;) {
        const previousSentCount = this.#sentCount;
        const failure = await this.#runSession();
        const [oldest] = this.#outstanding;
        if (this.#isClosed || oldest === undefined) return;
        // Progress restarts the timeout.
        if (this.#sentCount > previousSentCount) {
          retries = this.#forwarder.startRetries(this.#call);
        }
        if (failure === undefined) {
          await this.#forwarder.waitForLeader(oldest.task.log, retries);
        } else await this.#waitAfterFailure(failure, retries);
        if (this.#isClosed) return;
      }
    } catch (error) {
      this.#isFailing = true;
      for (const pending of this.#outstanding) {
        pending.result = { kind: "failure", cause: finalError(pending, error) };
      }
      this.#sendReady();
    } finally {
      this.#isRunning = false;
    }
  }

  /** Backs off after a session has failed, or throws if resending is unsafe. */
  #waitAfterFailure(error: ProglogError, retries: RetryState): Promise<void> {
    const inDoubt = this.#outstanding.filter(({ outcome }) =>
      outcome === "unknown"
    );
    const isUnsafe = inDoubt.some(({ task }) => task.isRepeatable === "no");
    return retries.waitAfterFailure(
      withOutcome(error, inDoubt.length > 0 ? "unknown" : "not_done"),
      isUnsafe ? "no" : "yes",
    );
  }

  /**
   * Runs one session, and returns the error that ended it. Returns undefined if
   * no leader is known.
   */
  async #runSession(): Promise<ProglogError | undefined> {
    const leader = this.#forwarder.leaders.leader();
    if (leader === undefined) return undefined;
    let session;
    try {
      session = leader.kind === "local"
        ? this.#openLocalSession()
        : await this.#openRemoteSession(leader.address);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return error;
    }
    this.#session = session;
    // The call may have ended while the connection was being opened.
    if (this.#isClosed) session.close();
    else this.#sendOutstanding(session);
    const failure = await session.ended;
    this.#session = undefined;
    for (const pending of this.#outstanding) pending.isRetried = true;
    return failure;
  }

  #sendOutstanding(session: Session): void {
    for (const pending of this.#outstanding) {
      pending.mayBeApplied ||= pending.outcome === "unknown";
      pending.rejection = undefined;
      session.send(pending);
    }
  }

  /** Returns a session that ends after its first failure, once all tasks have settled. */
  #openLocalSession(): Session {
    const ended = Promise.withResolvers<ProglogError>();
    let firstError: ProglogError | undefined;
    let inFlight = 0;
    const send = async (pending: PendingTask) => {
      if (firstError !== undefined) return;
      pending.outcome = "unknown";
      inFlight += 1;
      try {
        const response = await pending.task.execute();
        pending.result = { kind: "response", response };
        this.#sendReady();
      } catch (error) {
        if (!isProglogError(error)) return ended.reject(error);
        pending.outcome = outcomeOf(error);
        pending.rejection = error;
        firstError ??= error;
      }
      inFlight -= 1;
      if (firstError !== undefined && inFlight === 0) ended.resolve(firstError);
    };
    const close = () => ended.resolve(streamEndedError());
    return { send, ended: ended.promise, close };
  }

  async #openRemoteSession(address: string): Promise<Session> {
    const stream = await this.#forwarder
      .openStream<ProduceRequest, ProduceResponse>(
        Log.method.produceStream,
        this.#call,
        address,
      );
    return {
      send: (pending) => {
        pending.outcome = "unknown";
        stream.send(pending.task.request);
      },
      ended: this.#readResponses(stream),
      close: () => stream.end(),
    };
  }

  /** Assigns the leader's responses to the requests, and returns why the stream ended. */
  async #readResponses(
    stream: ForwardedStream<ProduceRequest, ProduceResponse>,
  ): Promise<ProglogError> {
    let responseCount = 0;
    try {
      for await (const response of stream.responses) {
        responseCount += 1;
        const oldest = this.#queue[this.#head];
        if (oldest !== undefined) {
          oldest.result = { kind: "response", response };
        }
        this.#sendReady();
      }
      return streamEndedError();
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const oldest = this.#queue[this.#head];
      // A leader that refuses the stamp of one request refuses all later ones too.
      if (stream.isUndelivered || findRequiredPosition(error) !== undefined) {
        for (const pending of this.#outstanding) pending.outcome = "not_done";
      } else if (
        oldest && Number(error.details["request"]) === responseCount + 1
      ) {
        oldest.outcome = outcomeOf(error);
        oldest.rejection = error;
      }
      return error;
    }
  }
}

/** Returns the error for one request after the retries have ended with `error`. */
function finalError(
  { task: { isRepeatable }, mayBeApplied, outcome, rejection }: PendingTask,
  error: unknown,
): unknown {
  if (!isProglogError(error)) return error;
  if (mayBeApplied || outcome === "unknown") {
    const cause = rejection ?? error;
    if (cause.outcome === "unknown") return cause;
    // The client sends the request again with a new stamp.
    if (findRequiredPosition(cause)) return withOutcome(cause, "unknown");
    return toCallerError(leaderRequestError(cause), isRepeatable);
  }
  return rejection ?? withOutcome(error, "not_done");
}

function streamEndedError(): ProglogError {
  return new ProglogError("unavailable", "The leader ended the stream");
}

/**
 * Adds the number of the failed request to an error. A caller that resends requests
 * must know that the error's outcome applies to that one only.
 */
function withRequestNumber(cause: unknown, request: number): unknown {
  if (!isProglogError(cause)) return cause;
  const { code, message, details } = cause;
  return new ProglogError(code, message, {
    details: { ...details, request },
    outcome: outcomeOf(cause),
    cause,
  });
}
