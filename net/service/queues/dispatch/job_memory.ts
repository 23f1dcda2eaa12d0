/**
 * Shares the leader's memory for jobs among its work queues. A quarter is divided
 * equally among the queues (at least 1,000), so a queue always makes progress.
 * The rest is shared by a dynamic threshold: the more a queue holds, the more it
 * must leave free for the others.
 */
import type { JobDispatcher } from "../../../../core/cluster/queues/job_dispatcher.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { QUEUE_WAITING_JOBS_MAX } from "../../../../core/limits.ts";

/** The approximate heap size of a tracked job, without and with its key. */
export const JOB_BYTES = 224;
const KEYED_JOB_BYTES = 352;
/** The part of the memory that is divided equally. */
const RESERVED_FRACTION = 1 / 4;
/** Minimum number of shares into which that part is divided. */
const RESERVED_SHARES_MIN = 1_000;
/** The shared memory that a queue leaves free, as a fraction of what it holds. */
const HEADROOM_FRACTION = 1 / 8;
/** The usage of the memory, and of the limit on waiting jobs, below which delayed jobs are kept in it. */
const DELAYED_FRACTIONS = { soon: 1 / 2, later: 1 / 4 };
/** The usage up to which claims are honored. Beyond it, a claimed job runs again. */
const CLAIMED_FRACTION = 1.5;

/** The memory of the jobs of all queues. */
export interface JobMemory {
  usedBytes: number;
  readonly bytesMax: number;
  /** The queues that share the memory. */
  readonly queues: { readonly size: number };
}

/** The options of a `JobShare`. */
export interface JobShareOptions {
  readonly memory: JobMemory;
  readonly dispatcher: JobDispatcher;
  readonly state: QueueState;
  /** Aborted when the queue has ended, which releases its memory. */
  readonly signal: AbortSignal;
}

/** The part of a `JobMemory` that one queue holds. */
export class JobShare {
  readonly #options: JobShareOptions;
  #chargedBytes = 0;

  constructor(options: JobShareOptions) {
    this.#options = options;
    options.signal.addEventListener("abort", () => this.update());
  }

  /** Charges the jobs that the queue now tracks. */
  update(): void {
    const { memory, dispatcher, signal } = this.#options;
    const bytes = signal.aborted
      ? 0
      : dispatcher.unfinishedCount * this.#jobBytes;
    memory.usedBytes += bytes - this.#chargedBytes;
    this.#chargedBytes = bytes;
  }

  /**
   * Returns the number of jobs that the queue may add. Its delayed jobs do not
   * count against its reserved part.
   */
  countFree(): number {
    this.update();
    const { memory, dispatcher } = this.#options;
    const { bytesMax } = memory;
    const heldBytes = (dispatcher.unfinishedCount - dispatcher.delayedCount) *
      this.#jobBytes;
    const queueCount = Math.max(memory.queues.size, RESERVED_SHARES_MIN);
    const reservedBytes = bytesMax * RESERVED_FRACTION / queueCount -
      heldBytes;
    const sharedBytes = bytesMax * (1 - RESERVED_FRACTION) - memory.usedBytes -
      heldBytes * HEADROOM_FRACTION;
    return Math.ceil(Math.max(0, reservedBytes, sharedBytes) / this.#jobBytes);
  }

  /**
   * Returns the number of jobs that one step of a scan may add. Steps shrink with many
   * queues, so that the jobs read ahead leave memory for the running ones.
   */
  countStepJobs(): number {
    const { usedBytes, bytesMax, queues } = this.#options.memory;
    const poolBytes = bytesMax * RESERVED_FRACTION;
    const stepBytes = usedBytes < poolBytes
      ? Infinity
      : poolBytes / queues.size;
    return Math.min(this.countFree(), Math.ceil(stepBytes / this.#jobBytes));
  }

  /** Reports whether there is memory for another job that is due soon, or later. */
  fitsDelayedJob(due: keyof typeof DELAYED_FRACTIONS): boolean {
    this.update();
    const { usedBytes, bytesMax } = this.#options.memory;
    const fraction = DELAYED_FRACTIONS[due];
    return usedBytes < bytesMax * fraction &&
      this.#options.dispatcher.delayedCount < QUEUE_WAITING_JOBS_MAX * fraction;
  }

  /** Reports whether there is memory for a job that a worker is already running. */
  fitsClaimedJob(): boolean {
    this.update();
    const { usedBytes, bytesMax } = this.#options.memory;
    return usedBytes < bytesMax * CLAIMED_FRACTION;
  }

  get #jobBytes(): number {
    return this.#options.state.isByKey ? KEYED_JOB_BYTES : JOB_BYTES;
  }
}
