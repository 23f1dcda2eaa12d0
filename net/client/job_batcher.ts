/**
 * Orders the jobs that a client adds to each topic, and combines concurrent calls into
 * one request. All `JobQueue` objects of a client share it.
 */
import {
  isProglogError,
  throwNotDone,
  withOutcome,
} from "../../core/errors.ts";
import { ATOMIC_WRITE_PARTS_MAX } from "../../core/limits.ts";
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { selectTransactMethod } from "../../core/cluster/atomic_writes/method_name.ts";
import { Transactions } from "../rpc/gen/proglog/v1/transactions_pb.ts";
import { TRANSACT_CODEC } from "../rpc/transact_messages.ts";
import type { TransactNewJob } from "../rpc/types.ts";
import {
  type CallInput,
  CallQueue,
  type CallSize,
  type CallTiming,
} from "./call_queue.ts";
import { listAdded } from "./transact.ts";
import { sendIdempotent, type WriterDependencies } from "./topic_writer.ts";

/** The limits of a request with several jobs. */
const REQUEST_SIZE_MAX: CallSize = {
  count: ATOMIC_WRITE_PARTS_MAX,
  sizeBytes: 512 * 1024,
};

/** Consecutive jobs of one call that fit into a request. */
interface Batch extends CallInput {
  readonly jobs: TransactNewJob[];
  /** A plain job must not fail with one that needs another permission. */
  readonly kind: "plain" | "replacing";
  count: number;
  sizeBytes: number;
}

/** The last call that waits for its `JobQueue`, or that of an earlier call, to open. */
interface Waiter {
  readonly opening: Promise<void> | undefined;
  /** Resolves when `opening` and the openings of all earlier calls have ended. */
  readonly turn: Promise<void>;
}

type BatcherDependencies =
  & CallTiming
  & Pick<WriterDependencies, "sendRepeatable">;

/**
 * Adds jobs to topics. Their IDs and tokens make a request safe to repeat, so it needs
 * no producer sequence.
 * @internal
 */
export class JobBatcher {
  readonly #deps: BatcherDependencies;
  /** The queue of each topic that has unfinished calls. */
  readonly #queues = new Map<string, CallQueue<Batch, boolean[]>>();
  readonly #lastWaiters = new Map<string, Waiter>();

  constructor(deps: BatcherDependencies) {
    this.#deps = deps;
  }

  /**
   * Adds jobs in order, and stops at the first failure. If they need several requests,
   * the jobs of later calls may be stored between those. Returns for each job whether it
   * was added. After a lost response, that is false for a job without a token.
   *
   * @param opening The opening of the caller's queue, unless it is already open. This
   *   call and later ones wait for it, but only this call fails with it.
   */
  async add(
    topic: string,
    jobs: readonly TransactNewJob[],
    opening: Promise<void> | undefined,
  ): Promise<boolean[]> {
    const previous = this.#lastWaiters.get(topic);
    if (opening !== undefined || previous !== undefined) {
      const waiter = createWaiter(opening, previous);
      this.#lastWaiters.set(topic, waiter);
      await waiter.turn;
      // Every waiter takes the same number of microtasks, which keeps their order.
      try {
        await opening;
      } catch (error) {
        throwNotDone(error);
      } finally {
        const isLast = this.#lastWaiters.get(topic) === waiter;
        if (isLast) this.#lastWaiters.delete(topic);
      }
    }
    const added: boolean[] = [];
    try {
      for (const batch of splitIntoBatches(jobs)) {
        added.push(...await this.#getQueue(topic).add(batch));
      }
      return added;
    } catch (error) {
      throw added.length > 0 && isProglogError(error)
        ? withOutcome(error, "unknown")
        : error;
    }
  }

  #getQueue(topic: string): CallQueue<Batch, boolean[]> {
    const queue = this.#queues.get(topic) ?? new CallQueue<Batch, boolean[]>({
      clock: this.#deps.clock,
      timeoutMs: this.#deps.timeoutMs,
      requestSizeMax: REQUEST_SIZE_MAX,
      isRepeatable: "yes",
      send: (batches, startedMs) => this.#send(topic, batches, startedMs),
      onIdle: () => this.#queues.delete(topic),
    });
    this.#queues.set(topic, queue);
    return queue;
  }

  async #send(
    topic: string,
    batches: readonly Batch[],
    startedMs: number,
  ): Promise<boolean[][]> {
    const request = {
      appends: [{
        topic,
        newJobs: batches.flatMap(({ jobs }) => jobs),
        log: "",
        records: EMPTY_BYTES,
        expectKeys: [],
        expectLogId: 0,
      }],
      commits: [],
      jobs: [],
      producerId: 0n,
      sequence: 0,
    };
    const response = await sendIdempotent(
      this.#deps,
      methodPath(Transactions.method[selectTransactMethod(request)]),
      TRANSACT_CODEC.encodeRequest(request),
      startedMs,
    );
    const added = listAdded(
      request.appends,
      TRANSACT_CODEC.decodeResponse(response),
    );
    let end = 0;
    return batches.map(({ count }) => {
      end += count;
      return added.slice(end - count, end);
    });
  }
}

/** Returns the waiter after `previous`. Calls with one opening resume together. */
function createWaiter(
  opening: Promise<void> | undefined,
  previous: Waiter | undefined,
): Waiter {
  if (previous !== undefined && previous.opening === opening) {
    return { ...previous };
  }
  const ended = Promise.allSettled([opening, previous?.turn]);
  return { opening, turn: ended.then(() => undefined) };
}

/** Splits jobs into the fewest consecutive batches that each fit into a request. */
function splitIntoBatches(jobs: readonly TransactNewJob[]): Batch[] {
  const batches: Batch[] = [];
  const kind = jobs.some(({ replace }) => replace) ? "replacing" : "plain";
  for (const job of jobs) {
    const last = batches.at(-1);
    const sizeBytes = job.records.length;
    const fits = last !== undefined && last.count < REQUEST_SIZE_MAX.count &&
      last.sizeBytes + sizeBytes <= REQUEST_SIZE_MAX.sizeBytes;
    if (fits) {
      last.jobs.push(job);
      last.count += 1;
      last.sizeBytes += sizeBytes;
    } else {
      batches.push({
        jobs: [job],
        count: 1,
        sizeBytes,
        isCombinable: true,
        kind,
      });
    }
  }
  return batches;
}
