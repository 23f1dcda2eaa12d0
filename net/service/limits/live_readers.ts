/**
 * Limits the number of live readers on a node. A live reader is an HTTP request
 * that waits for new records: server-sent events, a long poll, or a read of a
 * resumable answer (streams/types.ts). Live readers share their reads
 * (records/log_tails.ts), so they have higher limits than other streams.
 */
import { ProglogError } from "../../../core/errors.ts";
import {
  LIVE_READERS_MAX,
  LIVE_READERS_PER_SUBJECT_MAX,
} from "../../../core/limits.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { Call } from "../types.ts";

/** The retry delay that a rejection suggests. */
const RETRY_DELAY_MS = 1_000;

/** The maximum numbers of live readers. */
export interface LiveReaderLimits {
  readonly perNode: number;
  readonly perSubject: number;
}

/** Returns the numbers of live readers that fit a memory budget. */
export function getLiveReaderLimits(budget: NodeBudget): LiveReaderLimits {
  return {
    perNode: budget.scaleCount(LIVE_READERS_MAX),
    perSubject: budget.scaleCount(LIVE_READERS_PER_SUBJECT_MAX),
  };
}

/** Counts the live readers of each subject, and paces their start. */
export class LiveReaders {
  readonly #limits: LiveReaderLimits;
  readonly #slicer: TimeSlicer;
  readonly #countBySubject = new Map<string, number>();
  // The errors are created once, so that rejecting a flood stays cheap.
  readonly #subjectError: ProglogError;
  readonly #nodeError: ProglogError;
  #count = 0;

  constructor(
    slicer: TimeSlicer,
    limits: LiveReaderLimits = getLiveReaderLimits(new NodeBudget()),
  ) {
    this.#limits = limits;
    this.#slicer = slicer;
    this.#subjectError = tooManyReadersError(
      `per user is ${limits.perSubject}`,
    );
    this.#nodeError = tooManyReadersError(`per node is ${limits.perNode}`);
  }

  /** Returns the number of readers of a subject, or of all subjects. */
  count(subject?: string): number {
    if (subject === undefined) return this.#count;
    return this.#countBySubject.get(subject) ?? 0;
  }

  /**
   * Runs a reader, possibly in a later turn of the event loop. Rejects with
   * `overloaded` if a limit is reached.
   */
  async run(
    call: Pick<Call, "peer" | "isClosed">,
    read: () => Promise<void>,
  ): Promise<void> {
    const { subject = "" } = call.peer;
    const error = this.#checkLimits(subject);
    if (error !== undefined) throw error;
    this.#add(subject, 1);
    try {
      await this.#slicer.take("reader_start", 1);
      if (!call.isClosed) await read();
    } finally {
      this.#add(subject, -1);
    }
  }

  /** Reports whether `run` would accept a reader for this call. */
  hasCapacity({ peer }: Pick<Call, "peer">): boolean {
    return this.#checkLimits(peer.subject ?? "") === undefined;
  }

  #checkLimits(subject: string): ProglogError | undefined {
    const { perNode, perSubject } = this.#limits;
    if (this.count(subject) >= perSubject) return this.#subjectError;
    return this.#count >= perNode ? this.#nodeError : undefined;
  }

  #add(subject: string, delta: number): void {
    const count = this.count(subject) + delta;
    if (count > 0) this.#countBySubject.set(subject, count);
    else this.#countBySubject.delete(subject);
    this.#count += delta;
  }
}

function tooManyReadersError(limit: string): ProglogError {
  return new ProglogError(
    "overloaded",
    `Too many live readers on this node: the limit ${limit}; try again later, or on another node`,
    { outcome: "not_done", details: { retry_after_ms: RETRY_DELAY_MS } },
  );
}
