/**
 * Commits the outcomes of a queue's jobs. Outcomes that arrive while a command
 * is in flight are batched into the next one.
 */
import {
  type Outcome,
  outcomeBytesMax,
} from "../../../../core/cluster/queues/queue_commands.ts";
import type { ProglogError } from "../../../../core/errors.ts";
import { COMMAND_BYTES_MAX } from "../../../../core/limits.ts";
import type { GroupReplica } from "../../replica.ts";
import type { JobResult } from "../worker_link.ts";

/** Upper bound of a command's size without its outcomes. */
const COMMAND_OVERHEAD_BYTES = 512;
const REASON_BYTES_MAX = 255;
const STACK_BYTES_MAX = 4 * 1024;
/** The size of the pending results and stacks at which no more jobs are assigned. */
const BACKLOG_BYTES_MAX = 4 * 1024 * 1024;

/** An outcome with the details that the ledger stores. */
export type JobOutcome =
  & Outcome
  & Pick<JobResult, "result" | "stack" | "isCanceled">
  & {
    /** The reason for a cancellation, if an operator gave one. */
    readonly cancelReason?: string | undefined;
    /** The number of attempts of a canceled job, including one that has just ended. */
    readonly cancelAttempts?: number;
    /** Whether a retry follows a failed attempt. */
    readonly isFailure?: boolean;
    /** Set if the job had ended before its entry could be written. */
    isLate?: true;
    /** Set once an atomic write has completed the job with this outcome. */
    isStored?: true;
  };

/** The dependencies of an `OutcomeWriter`. */
export interface OutcomeWriterOptions {
  readonly replica: GroupReplica;
  /** Returns the outcome to commit in place of one that is written. */
  readonly amend: (outcome: JobOutcome) => JobOutcome;
  /** Reports whether a batch may have ledger entries. */
  readonly hasEntries: (outcomes: readonly JobOutcome[]) => boolean;
  /** Stores the ledger entries of a batch, and returns its effective outcomes. */
  readonly store: (
    outcomes: readonly JobOutcome[],
  ) => Promise<readonly JobOutcome[]>;
  /** Commits outcomes that fit into one command. */
  readonly commit: (outcomes: readonly Outcome[]) => Promise<void>;
  /**
   * Called with each committed batch, after the callers of `write` have been
   * notified.
   */
  readonly onCommitted: (outcomes: readonly Outcome[]) => void;
  readonly onFailure: (cause: unknown) => void;
}

/** Batches and commits the outcomes of one queue. */
export class OutcomeWriter {
  readonly #options: OutcomeWriterOptions;
  #pendingOutcomes: JobOutcome[] = [];
  #pendingBytes = 0;
  /** Settles with the commit of `#pendingOutcomes`. */
  #committed = createHandledDeferred();
  #lastBatchApplied = Promise.resolve();
  #isWriting = false;
  #failure: ProglogError | undefined;

  constructor(options: OutcomeWriterOptions) {
    this.#options = options;
  }

  /** Whether results arrive faster than they are committed. */
  get isBacklogged(): boolean {
    return this.#pendingBytes >= BACKLOG_BYTES_MAX;
  }

  /** Resolves when `onCommitted` has been called for the batch that was started last. */
  get lastBatchApplied(): Promise<void> {
    return this.#lastBatchApplied;
  }

  /**
   * Throws `disk_full` if a worker's results cannot be stored now. The worker then keeps its
   * jobs, whereas a write that fails ends the queue for all workers.
   */
  checkSpace(results: readonly JobResult[]): void {
    const { fullError } = this.#options.replica.atomicWriter;
    if (fullError === undefined) return;
    if (results.some(({ outcome }) => outcome !== "released")) throw fullError;
  }

  /** Resolves when the outcomes are committed. A rejection need not be handled. */
  write(outcomes: readonly JobOutcome[]): Promise<void> {
    if (outcomes.length === 0) return Promise.resolve();
    const { promise } = this.#committed;
    if (this.#failure !== undefined) return promise;
    for (const written of outcomes) {
      const outcome = this.#options.amend(written);
      this.#pendingOutcomes.push(outcome);
      this.#pendingBytes += (outcome.result ?? outcome.stack)?.length ?? 0;
    }
    if (!this.#isWriting) this.#run().catch(this.#options.onFailure);
    return promise;
  }

  /**
   * Rejects the pending outcomes and all later writes. A command in flight is
   * not affected.
   */
  stop(reason: ProglogError): void {
    this.#failure = reason;
    this.#pendingOutcomes = [];
    this.#committed.reject(reason);
  }

  async #run(): Promise<void> {
    this.#isWriting = true;
    while (this.#pendingOutcomes.length > 0) {
      const [outcomes, committed] = [this.#pendingOutcomes, this.#committed];
      this.#pendingOutcomes = [];
      this.#pendingBytes = 0;
      this.#committed = createHandledDeferred();
      const effective = this.#commit(outcomes);
      effective.then(() => committed.resolve(), committed.reject);
      // A worker must receive the confirmation of its result before it can get
      // the same job again.
      this.#lastBatchApplied = committed.promise.then(() => effective)
        .then(this.#options.onCommitted);
      await this.#lastBatchApplied;
    }
    this.#isWriting = false;
  }

  async #commit(batch: readonly JobOutcome[]): Promise<readonly Outcome[]> {
    const outcomes = this.#options.hasEntries(batch)
      ? await this.#options.store(batch)
      : batch;
    const rest = outcomes.filter(({ isStored }) => !isStored);
    for (const part of splitIntoCommands(mergeDoneOutcomes(rest))) {
      await this.#options.commit(part);
    }
    return outcomes;
  }
}

/**
 * Truncates a reason at a character boundary to the size that a command can
 * hold.
 */
export function truncateReason(reason: string): string {
  return truncate(reason, REASON_BYTES_MAX);
}

/** Truncates a stack trace at a character boundary to the size that is stored. */
export function truncateStack(stack: string | undefined): string | undefined {
  return stack && truncate(stack, STACK_BYTES_MAX);
}

function truncate(text: string, bytesMax: number): string {
  if (3 * text.length <= bytesMax) return text;
  const bytes = new Uint8Array(bytesMax);
  return text.slice(0, new TextEncoder().encodeInto(text, bytes).read);
}

function createHandledDeferred(): PromiseWithResolvers<void> {
  const result = Promise.withResolvers<void>();
  result.promise.catch(() => undefined);
  return result;
}

/** Merges consecutive jobs that are done into one outcome. */
function mergeDoneOutcomes(outcomes: readonly Outcome[]): Outcome[] {
  const done = outcomes
    .flatMap((outcome) => outcome.kind === "done" ? outcome : [])
    .sort((a, b) => a.offset - b.offset);
  const runs: { kind: "done"; offset: number; count: number }[] = [];
  for (const { offset, count } of done) {
    const last = runs.at(-1);
    if (last && last.offset + last.count === offset) last.count += count;
    else runs.push({ kind: "done", offset, count });
  }
  return [...runs, ...outcomes.filter(({ kind }) => kind !== "done")];
}

function* splitIntoCommands(
  outcomes: readonly Outcome[],
): Generator<Outcome[]> {
  let part: Outcome[] = [];
  let bytes = COMMAND_OVERHEAD_BYTES;
  for (const outcome of outcomes) {
    const size = outcomeBytesMax(outcome);
    if (bytes + size > COMMAND_BYTES_MAX) {
      yield part;
      part = [];
      bytes = COMMAND_OVERHEAD_BYTES;
    }
    part.push(outcome);
    bytes += size;
  }
  if (part.length > 0) yield part;
}
