/**
 * An ordered queue of write calls, which combines waiting calls into one request. A
 * caller observes the same outcomes and the same order as if it had awaited each call.
 *
 * Invariants:
 * 1. At most one request is in flight, including its retries. A request that is sent
 *    again therefore never passes a later call.
 * 2. A call stays at its place in `#calls` until it is settled.
 * 3. A call fails as invalid only if it was alone in its request.
 * 4. A call's timeout counts from the later of the call and the queue's last progress.
 *    A long queue therefore fails no call, and an outage ends each within its timeout.
 */
import type { Clock } from "../../core/env.ts";
import {
  isProglogError,
  outcomeOf,
  type ProglogError,
  stateUnknownOutcome,
  withOutcome,
} from "../../core/errors.ts";
import {
  isInvalidRequest,
  isOutage,
  isRetriable,
  type Repeatable,
} from "../../core/outcomes.ts";
import { timeoutError } from "./retry.ts";
import { toSharedError } from "./shared_rejections.ts";

/**
 * The fraction of the timeout by which a call may fail early. A request has the deadline
 * of its first call, so it takes only calls whose timeouts start this soon after.
 */
const TIMEOUT_TOLERANCE = 0.1;
/**
 * The number of microtasks to wait before each request. The callers of the previous
 * request resume meanwhile, so that their next calls share one request and one sync.
 */
const GATHER_MICROTASKS = 8;

/** The size of a call, or the maximum total of a request with several calls. */
export interface CallSize {
  /** The number of records or jobs. */
  readonly count: number;
  readonly sizeBytes: number;
}

/** The properties of a call that decide which request of a {@link CallQueue} takes it. */
export interface CallInput extends CallSize {
  /** Whether the call may share a request with others. */
  readonly isCombinable: boolean;
  /** The kind of the call. A request has only calls of one kind. */
  readonly kind?: string;
}

/** The clock and the time limit of the calls in a {@link CallQueue}. */
export interface CallTiming {
  readonly clock: Clock;
  /** Time limit of each call. */
  readonly timeoutMs: number;
}

/** The dependencies and settings of a {@link CallQueue}. */
export interface CallQueueOptions<Input, Result> extends CallTiming {
  readonly requestSizeMax: CallSize;
  /** Whether a call may be sent again after an unknown outcome. */
  readonly isRepeatable: Repeatable;
  /**
   * Reports whether a call may be the last of a request of this size that starts with
   * `first`. Defaults to yes.
   */
  readonly canJoin?: (input: Input, request: CallSize, first: Input) => boolean;
  /**
   * Sends calls as one request, with retries, and returns the result of each.
   * The timeout counts from `startedMs` on the monotonic clock.
   */
  readonly send: (
    inputs: readonly Input[],
    startedMs: number,
  ) => Promise<readonly Result[]>;
  /** Called when the queue has become empty. */
  readonly onIdle?: () => void;
}

/** A call that sends a request of its own. */
interface SingleCall {
  readonly sendAlone: (startedMs: number) => Promise<unknown>;
}

/** A call that has not been settled. */
interface PendingCall<Input> {
  readonly input: Input | SingleCall;
  readonly calledMs: number;
  readonly result: PromiseWithResolvers<unknown>;
  /** Whether an earlier request with this call had an unknown outcome. */
  mayBeApplied: boolean;
}

/** Sends calls in the order in which they are added. */
export class CallQueue<Input extends CallInput, Result> {
  readonly #options: CallQueueOptions<Input, Result>;
  readonly #calls: PendingCall<Input>[] = [];
  /** Maximum number of calls in a request. It shrinks to isolate an invalid call. */
  #callsMax = Infinity;
  #isRunning = false;
  /** The monotonic time at which the cluster last accepted or rejected a request. */
  #progressMs = -Infinity;
  /** Whether a request has failed in an outage, and none has succeeded since. */
  #isInOutage = false;

  constructor(options: CallQueueOptions<Input, Result>) {
    this.#options = options;
  }

  /** Adds a call, and returns its result. */
  add(input: Input): Promise<Result> {
    return this.#enqueue(input) as Promise<Result>;
  }

  /**
   * Adds a call that sends its own request when its turn comes, and returns its result.
   * The timeout counts from `startedMs` on the monotonic clock.
   */
  addAlone<T>(sendAlone: (startedMs: number) => Promise<T>): Promise<T> {
    return this.#enqueue({ sendAlone }) as Promise<T>;
  }

  #enqueue(input: Input | SingleCall): Promise<unknown> {
    const calledMs = this.#options.clock.monotonicMs();
    const result = Promise.withResolvers<unknown>();
    this.#calls.push({ input, calledMs, result, mayBeApplied: false });
    if (!this.#isRunning) void this.#run();
    return result.promise;
  }

  /** Sends requests until the queue is empty. It never rejects: errors go to the calls. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#calls.length > 0) {
      for (let turn = 0; turn < GATHER_MICROTASKS; turn++) await undefined;
      const outage = await this.#sendRequest(this.#selectCalls());
      this.#rejectExpired(outage);
    }
    this.#isRunning = false;
    this.#callsMax = Infinity;
    this.#options.onIdle?.();
  }

  /** Returns the first calls that can share a request, and at least one. */
  #selectCalls(): PendingCall<Input>[] {
    const { requestSizeMax, timeoutMs, canJoin } = this.#options;
    const first = this.#calls[0]!;
    if (!isCombinable(first.input)) return [first];
    const calledMaxMs = this.#getStartedMs(first) +
      TIMEOUT_TOLERANCE * timeoutMs;
    let { count, sizeBytes } = first.input;
    let end = 1;
    for (; end < Math.min(this.#calls.length, this.#callsMax); end++) {
      const { input, calledMs } = this.#calls[end]!;
      if (!isCombinable(input) || calledMs > calledMaxMs) break;
      if (input.kind !== first.input.kind) break;
      count += input.count;
      sizeBytes += input.sizeBytes;
      const fits = count <= requestSizeMax.count &&
        sizeBytes <= requestSizeMax.sizeBytes;
      if (!fits) break;
      if (canJoin?.(input, { count, sizeBytes }, first.input) === false) break;
    }
    return this.#calls.slice(0, end);
  }

  /** Returns the monotonic time from which the timeout of a call counts. */
  #getStartedMs({ calledMs }: PendingCall<Input>): number {
    return Math.max(calledMs, this.#progressMs);
  }

  /**
   * Sends the first calls of the queue, and settles them unless they must be sent again
   * in smaller requests. Returns the error if it is an outage.
   */
  async #sendRequest(
    calls: readonly PendingCall<Input>[],
  ): Promise<ProglogError | undefined> {
    try {
      const results = await this.#send(calls);
      this.#isInOutage = false;
      this.#progressMs = this.#options.clock.monotonicMs();
      this.#calls.splice(0, calls.length);
      this.#callsMax *= 2;
      calls.forEach(({ result }, index) => result.resolve(results[index]));
      return undefined;
    } catch (error) {
      this.#recordFailure(error);
      if (calls.length > 1 && this.#canSplitAfter(error)) {
        this.#callsMax = Math.ceil(calls.length / 2);
        const mayBeApplied = outcomeOf(error) === "unknown";
        for (const call of calls) call.mayBeApplied ||= mayBeApplied;
        return undefined;
      }
      this.#reject(calls.length, toSharedError(error, calls.length));
      return isProglogError(error) && isOutage(error) ? error : undefined;
    }
  }

  #send(calls: readonly PendingCall<Input>[]): Promise<readonly unknown[]> {
    const { input } = calls[0]!;
    const startedMs = this.#getStartedMs(calls[0]!);
    if ("sendAlone" in input) return Promise.all([input.sendAlone(startedMs)]);
    const inputs = calls.map(({ input }) => input as Input);
    return this.#options.send(inputs, startedMs);
  }

  /**
   * Counts a rejection as progress, except during an outage: the client rejects some
   * calls itself, which does not show that the cluster is back.
   */
  #recordFailure(error: unknown): void {
    this.#isInOutage ||= isProglogError(error) &&
      (isOutage(error) || isRetriable(error, "client"));
    if (!this.#isInOutage) this.#progressMs = this.#options.clock.monotonicMs();
  }

  /** Reports whether an error may concern only some calls, which are safe to send again. */
  #canSplitAfter(error: unknown): error is ProglogError {
    if (!isProglogError(error)) return false;
    const isRepeatable = this.#options.isRepeatable === "yes";
    return isInvalidRequest(
      isRepeatable ? withOutcome(error, "not_done") : error,
    );
  }

  /** Rejects the calls that have spent their time in the queue, with the cause if known. */
  #rejectExpired(outage: ProglogError | undefined): void {
    const { clock, timeoutMs } = this.#options;
    const cutoffMs = clock.monotonicMs() - (1 - TIMEOUT_TOLERANCE) * timeoutMs;
    const index = this.#calls.findIndex((call) =>
      this.#getStartedMs(call) > cutoffMs
    );
    const count = index === -1 ? this.#calls.length : index;
    if (count === 0) return;
    const error = outage ?? timeoutError(timeoutMs);
    this.#reject(count, withOutcome(error, "not_done"));
  }

  /** Removes the first `count` calls, and rejects them. */
  #reject(count: number, error: unknown): void {
    for (const { result, mayBeApplied } of this.#calls.splice(0, count)) {
      const isUnknown = mayBeApplied && isProglogError(error);
      const failure = isUnknown ? withOutcome(error, "unknown") : error;
      result.reject(
        isProglogError(failure) ? stateUnknownOutcome(failure) : failure,
      );
    }
  }
}

function isCombinable<Input extends CallInput>(
  input: Input | SingleCall,
): input is Input {
  return !("sendAlone" in input) && input.isCombinable;
}
