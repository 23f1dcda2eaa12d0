/** Sends the jobs of a `JobQueue` in order, and combines concurrent calls into one request. */
import { isProglogError, withOutcome } from "../../core/errors.ts";
import { ATOMIC_WRITE_PARTS_MAX } from "../../core/limits.ts";
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import { Transactions } from "../rpc/gen/proglog/v1/transactions_pb.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { TRANSACT_CODEC } from "../rpc/transact_messages.ts";
import type { TransactNewJob } from "../rpc/types.ts";
import { type CallInput, CallQueue, type CallSize } from "./call_queue.ts";
import { sendIdempotent, type WriterDependencies } from "./topic_writer.ts";

const PATH = methodPath(Transactions.method.transactJobs);
/** The limits of a request with several jobs. */
const REQUEST_SIZE_MAX: CallSize = {
  count: ATOMIC_WRITE_PARTS_MAX,
  sizeBytes: 512 * 1024,
};

/** Consecutive jobs of one call that fit into a request. */
interface Batch extends CallInput {
  readonly jobs: TransactNewJob[];
  count: number;
  sizeBytes: number;
}

/**
 * Adds jobs to a topic. Their IDs make a request safe to repeat, so it needs no producer
 * sequence.
 */
export class JobBatcher {
  readonly #deps: WriterDependencies;
  readonly #queue: CallQueue<Batch, void>;

  constructor(deps: WriterDependencies & { readonly timeoutMs: number }) {
    this.#deps = deps;
    this.#queue = new CallQueue({
      clock: deps.clock,
      timeoutMs: deps.timeoutMs,
      requestSizeMax: REQUEST_SIZE_MAX,
      isRepeatable: "yes",
      send: (batches, startedMs) => this.#send(batches, startedMs),
    });
  }

  /**
   * Adds jobs in order, and stops at the first failure. If they need several requests,
   * the jobs of later calls may be stored between those.
   */
  async add(jobs: readonly TransactNewJob[]): Promise<void> {
    let isPartial = false;
    try {
      for (const batch of splitIntoBatches(jobs)) {
        await this.#queue.add(batch);
        isPartial = true;
      }
    } catch (error) {
      throw isPartial && isProglogError(error)
        ? withOutcome(error, "unknown")
        : error;
    }
  }

  async #send(batches: readonly Batch[], startedMs: number): Promise<void[]> {
    const request = TRANSACT_CODEC.encodeRequest({
      appends: [{
        topic: this.#deps.topic,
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
    });
    await sendIdempotent(this.#deps, PATH, request, startedMs);
    return batches.map(() => undefined);
  }
}

/** Splits jobs into the fewest consecutive batches that each fit into a request. */
function splitIntoBatches(jobs: readonly TransactNewJob[]): Batch[] {
  const batches: Batch[] = [];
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
      batches.push({ jobs: [job], count: 1, sizeBytes, isCombinable: true });
    }
  }
  return batches;
}
