/** Sends the jobs of a `JobQueue`, and combines concurrent ones into one request. */
import { isProglogError, withOutcome } from "../../core/errors.ts";
import { ATOMIC_WRITE_PARTS_MAX } from "../../core/limits.ts";
import { isInvalidRequest } from "../../core/outcomes.ts";
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import { Transactions } from "../rpc/gen/proglog/v1/transactions_pb.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { TRANSACT_CODEC } from "../rpc/transact_messages.ts";
import type { TransactNewJob } from "../rpc/types.ts";
import { sendIdempotent, type WriterDependencies } from "./topic_writer.ts";

const PATH = methodPath(Transactions.method.transactJobs);
/** Maximum size of the records of a request with several jobs. */
const BATCH_BYTES_MAX = 512 * 1024;

/** The jobs of one request. */
interface Batch {
  readonly jobs: TransactNewJob[];
  sizeBytes: number;
}

/**
 * Adds jobs to a topic. Their IDs make a request safe to repeat, so it needs no producer
 * sequence, and any number of requests may be in flight.
 */
export class JobBatcher {
  readonly #deps: WriterDependencies;
  /** The batch that is sent in the next microtask. */
  #next: { readonly batch: Batch; readonly sent: Promise<void> } | undefined;

  constructor(deps: WriterDependencies) {
    this.#deps = deps;
  }

  /** Adds a job, in one request with the others of the current microtask. */
  async add(job: TransactNewJob): Promise<void> {
    if (this.#next === undefined || !tryAppend(this.#next.batch, job)) {
      const batch = newBatch(job);
      const sent = Promise.resolve().then(() => {
        this.#next = undefined;
        return this.#send(batch.jobs);
      });
      this.#next = { batch, sent };
    }
    const { batch, sent } = this.#next;
    try {
      await sent;
    } catch (error) {
      // One invalid job must not fail the others.
      if (batch.jobs.length === 1 || !isInvalidRequest(error)) throw error;
      await this.#send([job]);
    }
  }

  /** Adds jobs in order, in as many requests as they need. */
  async addAll(jobs: readonly TransactNewJob[]): Promise<void> {
    const batches: Batch[] = [];
    for (const job of jobs) {
      const last = batches.at(-1);
      if (!last || !tryAppend(last, job)) batches.push(newBatch(job));
    }
    for (const [index, batch] of batches.entries()) {
      await this.#send(batch.jobs).catch((error) => {
        const isPartial = index > 0 && isProglogError(error);
        throw isPartial ? withOutcome(error, "unknown") : error;
      });
    }
  }

  async #send(newJobs: readonly TransactNewJob[]): Promise<void> {
    const append = { topic: this.#deps.topic, newJobs };
    const request = TRANSACT_CODEC.encodeRequest({
      appends: [{
        ...append,
        log: "",
        records: EMPTY_BYTES,
        expectKeys: [],
        expectLogId: 0,
      }],
      ...{ commits: [], jobs: [], producerId: 0n, sequence: 0 },
    });
    await sendIdempotent(this.#deps, PATH, request);
  }
}

function newBatch(job: TransactNewJob): Batch {
  return { jobs: [job], sizeBytes: job.records.length };
}

/** Appends a job to a batch if it fits, and reports whether it did. */
function tryAppend(batch: Batch, job: TransactNewJob): boolean {
  const sizeBytes = batch.sizeBytes + job.records.length;
  const isFull = batch.jobs.length === ATOMIC_WRITE_PARTS_MAX;
  if (isFull || sizeBytes > BATCH_BYTES_MAX) return false;
  batch.jobs.push(job);
  batch.sizeBytes = sizeBytes;
  return true;
}
