/**
 * Looks up the jobs of a queue on the leader, without changing them. A job is reported as
 * done only if nothing shows that it has ended in another way.
 */
import {
  findDeadLetterLog,
  isInternalCursor,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import {
  findQueueLimits,
  getResultTtlMs,
} from "../../../../core/cluster/queues/queue_limits.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import { capitalize } from "../../../../core/text/vocabulary.ts";
import { JobStore } from "../store/job_store.ts";
import type { StoredJob } from "../store/store_format.ts";
import {
  isJobActive,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import {
  describeLog,
  describeLogQueue,
} from "../../../../core/cluster/logs/log_descriptions.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import { leaderAccessContext } from "../../leader_reads.ts";
import type { LedgerEntry } from "../../ledger/types.ts";
import { checkNotDenied } from "../../access/rules/indirect_access.ts";
import type { Call } from "../../types.ts";
import {
  cursorRef,
  type OpenedLog,
  openLog,
} from "../../cursors/open_cursor.ts";
import { JobState } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  type DeadLetterLog,
  openDeadLetters,
  predatesLog,
  type StoredDeadLetter,
} from "../dead_letters/dead_letter_log.ts";
import { isSameJob } from "../../revived_letters.ts";
import {
  type AgedDeath,
  decodeFailure,
  findHistory,
  findLiveJob,
  isJobReplaced,
  isLetterOf,
  locateLog,
  readDeath,
  readEntry,
  readIdHeader,
  type RegisteredJob,
  type StoredDeath,
} from "../outcomes/job_entries.ts";
import {
  findEndingEpoch,
  readEarlierDeath,
  wasRetriedBeforeReset,
} from "../outcomes/reset_history.ts";
import {
  addFailures,
  addOutcome,
  describeDeadJob,
  describeFinishedJob,
  type InspectedJob,
  toWaitingState,
} from "./inspected_job.ts";
import { KeyBlockers } from "./key_blockers.ts";
import { SUPERSEDED_DUE_MS } from "../outcomes/superseded_jobs.ts";
import {
  readRecord,
  type ScanContext,
  type ScannedRecord,
} from "../../record_scan.ts";
import { checkCursorNotDenied } from "../../cursors/cursor_access.ts";
import { findOrigin } from "../../topics/topic_epochs.ts";

/**
 * How far a leader's clock is assumed to be behind that of an earlier leader,
 * at most.
 */
const CLOCK_SKEW_MAX_MS = 3_600_000;
/** Maximum number of lookups of a job that keeps changing. */
const LOOKUPS_MAX = 8;
const SKIPPED_REASON = "the queue was created or reset at a later offset";
const DELETED_REASON =
  `${SKIPPED_REASON}, or a trim or retention deleted the job before that`;

/** The queue that an inspector reads. */
export interface InspectorScope {
  readonly log: string;
  readonly queue: string;
  /** The jobs that the request has selected by ID, by offset. */
  readonly registered?: ReadonlyMap<number, RegisteredJob>;
}

/** Reads the jobs of one queue for one caller. */
export class JobInspector {
  readonly openedLog: OpenedLog;
  readonly queue: QueueState;
  readonly store: JobStore;
  readonly context: ScanContext;
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #blockers: KeyBlockers;
  /** The version of the store when the current lookup began. */
  #storeVersion = 0;
  readonly #registered: InspectorScope["registered"];

  /** Opens a queue. Throws `permission_denied` or `not_found`. */
  constructor(
    raftGroup: RaftGroup,
    name: InspectorScope,
    call: Call,
  ) {
    this.openedLog = openLog(raftGroup, name.log, call);
    const ref = cursorRef(this.openedLog, name.queue);
    const queue = raftGroup.replica.queues.get(ref);
    if (queue === undefined || isInternalCursor(queue)) {
      throw new ProglogError(
        "not_found",
        `There is no ${describeLogQueue(raftGroup.replica, ref)}`,
        { details: { log: this.openedLog.name, queue: name.queue } },
      );
    }
    checkCursorNotDenied(raftGroup, call.peer, queue, "consume");
    this.queue = queue;
    this.store = new JobStore(raftGroup.replica, queue, this.openedLog.log);
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#registered = name.registered;
    const access = leaderAccessContext(raftGroup, this.openedLog.name, call);
    this.context = {
      timeSlicer: raftGroup.timeSlicer,
      signal: call.signal,
      recheck: () => {
        access.recheck();
        this.currentQueue();
      },
    };
    this.#blockers = new KeyBlockers({
      store: this.store,
      context: this.context,
      findQueue: () => raftGroup.consumers.queues.get(queue),
      clock: raftGroup.clock,
      getNotBeforeMs: (record) => this.getNotBeforeMs(record),
    });
  }

  /**
   * Returns the record of a job that does not wait in the store, or undefined if it has
   * been deleted.
   */
  read(offset: number): Promise<ScannedRecord | undefined> {
    const { timeSlicer } = this.#raftGroup;
    return readWhenWarm(this.context, () => {
      const turn = timeSlicer.deferIfDue("key_search");
      if (turn !== undefined) return turn;
      timeSlicer.charge("key_search", 1);
      return readRecord(this.store, offset);
    });
  }

  /**
   * Returns the queue's state. Throws `conflict` if the queue was reset or
   * deleted during the request.
   */
  currentQueue(): QueueState {
    const { queue } = this;
    if (this.#raftGroup.replica.queues.get(queue) === queue) return queue;
    const message = `${
      capitalize(describeLogQueue(this.#raftGroup.replica, queue))
    } was reset or deleted during the request`;
    throw new ProglogError("conflict", message);
  }

  /**
   * Returns the dead-letter log, if it exists. Throws `permission_denied` if a denial
   * selects it.
   *
   * @param authorize An additional check that runs after each cold read.
   */
  openDeadLetterLog(authorize?: () => void): DeadLetterLog | undefined {
    return this.#openDeadLetterLog((name) => {
      this.#checkLettersNotDenied(name);
      authorize?.();
    });
  }

  /** Like `openDeadLetterLog`, but only `check` decides about a denial. */
  #openDeadLetterLog(
    check?: (name: string) => void,
  ): DeadLetterLog | undefined {
    const raftGroup = this.#raftGroup;
    const source = this.openedLog.name;
    const state = findDeadLetterLog(raftGroup.replica.logs, source);
    if (state === undefined) return undefined;
    return openDeadLetters(raftGroup, state, {
      source,
      call: this.#call,
      check: () => check?.(state.name),
    });
  }

  #checkLettersNotDenied(name: string): void {
    checkNotDenied(this.#raftGroup.guard, this.#call.peer, name, "consume");
  }

  /** Reports whether a job exists, is open and does not wait in the store. */
  isActive(offset: number): boolean {
    const { lowestOffset, stableOffset } = this.openedLog.log;
    const exists = this.queue.store.returned.has(offset) ||
      (offset >= lowestOffset &&
        (offset < stableOffset || this.isWithheld(offset)));
    return exists && isJobActive(this.queue, offset);
  }

  /** Whether the store has changed since `getJob` began its last lookup. */
  get hasStoreChanged(): boolean {
    return this.queue.store.summary.version !== this.#storeVersion;
  }

  /** Reports whether a job that was selected by ID is not readable yet. */
  isWithheld(offset: number): boolean {
    return offset >= this.openedLog.log.stableOffset &&
      this.#registered?.has(offset) === true;
  }

  /** Returns a job without its details if it is open, wherever it is. */
  async findOpenJob(offset: number): Promise<InspectedJob | undefined> {
    for (;;) {
      if (this.isActive(offset)) {
        const scanned = this.isWithheld(offset)
          ? { offset }
          : await this.read(offset);
        const storedDueMs = await this.#readStoredDueTime(offset);
        if (this.isActive(offset)) {
          return scanned && await this.describeActiveJob(scanned, storedDueMs);
        }
      }
      const stored = await this.store.findWaiting(offset, this.#call.signal);
      this.context.recheck?.();
      if (stored !== undefined) return await this.describeStoredJob(stored);
      if (!this.isActive(offset)) return undefined;
    }
  }

  /** Returns the due time with which a job has returned from the store, if it has. */
  async #readStoredDueTime(offset: number): Promise<number | undefined> {
    const entry = await readWhenWarm(
      this.context,
      () =>
        this.queue.store.returned.has(offset)
          ? this.store.readReturned(offset)
          : undefined,
    );
    return entry?.dueMs;
  }

  /** Returns the job at an offset of the queue's log. Throws `not_found`. */
  async getJob(offset: number): Promise<InspectedJob> {
    for (let count = 1;; count++) {
      this.#storeVersion = this.queue.store.summary.version;
      const open = await this.findOpenJob(offset);
      if (open !== undefined) return await this.addDetails(open);
      const deadJob = this.queue.dead.find((job) => job.offset === offset);
      const scanned = this.isWithheld(offset)
        ? undefined
        : await this.read(offset);
      const job = describeFinishedJob(offset, scanned, deadJob);
      if (deadJob !== undefined) return await this.addDetails(job);
      const outcome = await this.#readEntry(offset, "outcome");
      if (outcome) return await this.addDetails(addOutcome(job, outcome));
      const death = await this.#readDeath(offset);
      if (death?.isRetried === false) {
        return await this.addDetails(await this.#describeDeath(job, death));
      }
      // A retry may have opened the job since it was found to have ended.
      if (death && this.hasStoreChanged && count < LOOKUPS_MAX) continue;
      const ending = await this.#findEnding(job, {
        hasDied: death !== undefined,
      });
      return await this.addDetails(ending);
    }
  }

  /** Describes a job that has died, and has not been retried. */
  async #describeDeath(
    job: InspectedJob,
    death: StoredDeath,
  ): Promise<InspectedJob> {
    const { offset } = job;
    const { reason } = death;
    // Unlike the death, the failure counts only the attempts since the last retry.
    const entry = await this.#readEntry(offset, "failure");
    const failure = entry && decodeFailure(entry);
    const { attempts } = failure?.isDead ? failure : death;
    if (death.letter === undefined) {
      const stored = await this.store.findDead(offset, this.#call.signal);
      if (stored === undefined) {
        return { ...job, state: JobState.RESOLVED, attempts, reason };
      }
      const scanned = await this.store.readDeadRecord(stored, this.context);
      return describeFinishedJob(offset, scanned, {
        attempts: stored.attempts,
        reason,
      });
    }
    const deadLetterLog = this.#openDeadLetterLog();
    if (deadLetterLog && this.#isUnpublished(deadLetterLog, death.letter)) {
      return {
        ...job,
        state: JobState.DEAD,
        attempts,
        reason,
        letter: death.letter,
      };
    }
    const letter = await deadLetterLog?.readLetter(death.letter);
    // The dead-letter log may have been trimmed, deleted and created again, or left by a rename.
    return deadLetterLog && letter?.offset === offset &&
        letter.queue === this.queue.name &&
        !await this.isForeignLetter(deadLetterLog, letter)
      ? await this.#describeLetter(deadLetterLog, letter)
      : { ...job, state: JobState.RESOLVED, attempts, reason };
  }

  /** Reports whether a letter is decided but not readable yet, as on a full disk. */
  #isUnpublished({ id, log }: DeadLetterLog, letter: number): boolean {
    const end = this.#raftGroup.replica.atomicWrites.getEndOffset(id) ?? 0;
    return letter >= log.endOffset && letter < end;
  }

  async #describeLetter(
    deadLetterLog: DeadLetterLog,
    letter: StoredDeadLetter,
  ): Promise<InspectedJob> {
    const job = await describeDeadJob(deadLetterLog, letter);
    this.#checkLettersNotDenied(deadLetterLog.name);
    return job;
  }

  /** Determines how a job has ended if no entry says so. Throws `not_found`. */
  async #findEnding(
    job: InspectedJob,
    { hasDied }: { readonly hasDied: boolean },
  ): Promise<InspectedJob> {
    const { offset } = job;
    const registered = this.#registered?.get(offset);
    const entry = await this.#readEntry(offset, "failure");
    const failure = entry && decodeFailure(entry);
    const { isDead = false, attempts = 0, reason = "" } = failure ?? {};
    if (hasDied) {
      // Its failure entry is older than its retry, unless it has failed since.
      if (!isDead) job = { ...job, attempts, reason };
    } else {
      const deadJob = await this.#findUnindexedDeath({
        ...job,
        attempts,
        reason,
      }, isDead);
      const isSkipped = offset < this.queue.store.startOffset &&
        (job.record || registered || deadJob);
      if (deadJob && !(isSkipped && await this.#isSuperseded(deadJob))) {
        return deadJob;
      }
      if (isSkipped) return await this.#describeSkippedJob(job);
      job = { ...job, attempts, reason };
    }
    // A queue also finishes the jobs that a trim deletes. A job without its record is
    // known to be done only if the queue is older than the job and has lost none since.
    const { epoch, deletedCount, finished } = this.queue;
    const hasRecord = job.record && offset >= this.openedLog.log.lowestOffset;
    const isDone = hasRecord ||
      registered?.queues.some((queue) =>
        queue.epoch === epoch && queue.deletedCount === deletedCount
      );
    if (isDone && finished.has(offset)) return job;
    throw new ProglogError(
      "not_found",
      `Cannot find job ${offset}: ${this.explainNotOpen(offset)}`,
      { details: { offset, ...(registered && { kind: "unknown_job" }) } },
    );
  }

  /**
   * Describes a job if it has died without a death entry, as before a reset or a restore,
   * or if its letter was appended on its own. `mayBeDead` is the claim of its failure entry,
   * which is written before the command that makes it dead.
   */
  async #findUnindexedDeath(
    job: InspectedJob,
    mayBeDead: boolean,
  ): Promise<InspectedJob | undefined> {
    // A denial of the dead letters must not hide a job that has none.
    const deadLetterLog = this.#openDeadLetterLog();
    // A dead job with an ID has a failure entry for 30 days.
    const isRecent = this.#registered?.get(job.offset)?.isRecent;
    const letter = deadLetterLog && (mayBeDead || !isRecent) &&
      await this.#findLetter(deadLetterLog, job);
    if (deadLetterLog && letter) {
      return await this.#describeLetter(deadLetterLog, letter);
    }
    const { deadLetterCount, dead, store } = this.queue;
    const writtenCount = deadLetterCount - dead.length;
    const { lowestOffset, endOffset = 0 } = deadLetterLog?.log ?? {};
    const mayLackLetters = writtenCount > store.indexedLetterCount &&
      (lowestOffset !== 0 || endOffset < writtenCount);
    return mayBeDead && mayLackLetters
      ? { ...job, state: JobState.RESOLVED }
      : undefined;
  }

  /** Reports whether the letter of a job before the queue's start was resolved by a retry. */
  async #isSuperseded({ offset, state }: InspectedJob): Promise<boolean> {
    if (state !== JobState.RESOLVED) return false;
    const job = { queue: this.queue, offset };
    return await wasRetriedBeforeReset(this.#raftGroup, job, this.#call.signal);
  }

  /** Describes a job before the queue's start. It may have ended before a reset. Throws `not_found`. */
  async #describeSkippedJob(job: InspectedJob): Promise<InspectedJob> {
    const { offset } = job;
    const raftGroup = this.#raftGroup;
    const { queue } = this;
    const { signal } = this.#call;
    const ending = await findEndingEpoch(raftGroup, { queue, offset }, signal);
    const epochs = new Set<number>();
    if (typeof ending === "number") epochs.add(ending);
    const registered = await this.#findRegistered(job);
    for (const { epoch } of registered?.queues ?? []) epochs.add(epoch);
    for (const epoch of epochs) {
      const earlier = { queue: { ...queue, epoch }, offset };
      const read = (kind: "outcome" | "failure") =>
        readEntry(raftGroup, { ...earlier, kind }, signal);
      const outcome = await read("outcome");
      const death = await readDeath(raftGroup, earlier, signal);
      // A retry after a reset leaves the death in the earlier epoch unchanged.
      const isRetried = ending === "dropped" || death?.isRetried === true;
      if (!outcome && death && !isRetried) {
        return await this.#describeDeath(job, death);
      }
      const entry = await read("failure");
      const entries = {
        death: death && isRetried ? { ...death, isRetried } : undefined,
        failure: entry,
        ttlMs: this.#resultTtlMs,
      };
      if (outcome) return addFailures(addOutcome(job, outcome), entries);
      const failure = entry && decodeFailure(entry);
      if (failure && !(failure.isDead && death)) {
        job = { ...job, attempts: failure.attempts, reason: failure.reason };
      }
      // A dead job may lack a death entry, as after a restore.
      if (failure?.isDead && !death && epoch === ending) {
        return await this.#findUnindexedDeath(job, true) ??
          { ...job, state: JobState.RESOLVED };
      }
      job = addFailures(job, entries);
      // The jobs that had ended include those that a trim had deleted before they ran.
      if (epoch === ending && job.record) return job;
      // The retry has superseded the deaths of earlier epochs.
      if (epoch === ending && death) break;
    }
    return this.#describeJobWithoutEntry(job, ending);
  }

  /** Describes a job before the queue's start whose ending no entry shows. Throws `not_found`. */
  #describeJobWithoutEntry(
    job: InspectedJob,
    ending: Awaited<ReturnType<typeof findEndingEpoch>>,
  ): InspectedJob {
    const { offset } = job;
    // A restored queue starts at the first record, whatever became of the earlier jobs.
    const origin = findOrigin(this.#raftGroup.replica, this.queue.logId);
    const precedesRestore = !job.record && offset < (origin?.endOffset ?? 0);
    if (ending === "dropped" || (ending === "skipped" && !precedesRestore)) {
      const isKept = job.record || ending === "dropped";
      const reason = isKept ? SKIPPED_REASON : DELETED_REASON;
      return { ...job, isCanceled: true, reason };
    }
    let cause = "its record was deleted, and its queue has been reset";
    if (precedesRestore) {
      cause = "its record was deleted, and its topic has been restored";
    } else if (ending === "unknown") {
      cause = "the queue was reset while too many jobs were waiting";
    }
    throw new ProglogError(
      "not_found",
      `Cannot tell whether job ${offset} has run: ${cause}`,
      { details: { offset, ...this.#registered && { kind: "unknown_job" } } },
    );
  }

  /** Describes the job of a letter, which may be a foreign one. */
  async describeAnyLetter(
    deadLetterLog: DeadLetterLog,
    letter: StoredDeadLetter,
  ): Promise<InspectedJob> {
    const job = await describeDeadJob(deadLetterLog, letter);
    const isForeign = await this.isBeyondEnd(letter) ||
      await this.isForeignLetter(deadLetterLog, letter);
    return isForeign ? { ...job, isForeign } : job;
  }

  /** Reports whether the log has never had a job at the offset of a letter. */
  async isBeyondEnd({ offset }: StoredDeadLetter): Promise<boolean> {
    return offset >= this.openedLog.log.endOffset &&
      await this.#readDeath(offset) === undefined;
  }

  /**
   * Reports whether a letter cannot be matched to the job at its offset, as after the topic
   * was recreated. Without the job's record, that includes a copy of unknown origin.
   */
  async isForeignLetter(
    deadLetterLog: DeadLetterLog,
    letter: StoredDeadLetter,
  ): Promise<boolean> {
    if (this.#predatesLog(letter)) return true;
    const death = await this.#readDeath(letter.offset);
    const { replica } = this.#raftGroup;
    if (death && isLetterOf(replica, death, letter)) return false;
    const scanned = await this.read(letter.offset);
    if (scanned === undefined) {
      return death !== undefined && death.letterLogId !== letter.letterLogId;
    }
    const job = await deadLetterLog.readJob(letter);
    return job !== undefined && !isSameJob(job, scanned.record, death);
  }

  #predatesLog(letter: StoredDeadLetter): boolean {
    return predatesLog(this.#raftGroup.replica, letter, this.queue.logId);
  }

  async #readDeath(offset: number): Promise<AgedDeath | undefined> {
    const { queue } = this;
    // Only a write to the store or a restore creates such an entry.
    const isRestored =
      findOrigin(this.#raftGroup.replica, queue.logId) !== undefined;
    if (queue.store.summary.version === 0 && !isRestored) return undefined;
    return await readDeath(
      this.#raftGroup,
      { queue, offset },
      this.#call.signal,
    );
  }

  async #readEntry(
    offset: number,
    kind: "outcome" | "failure",
  ): Promise<LedgerEntry | undefined> {
    const job = { queue: this.queue, offset, kind };
    const entry = await readEntry(this.#raftGroup, job, this.#call.signal);
    this.context.recheck?.();
    return entry;
  }

  /** Adds a job's ID, its stack, and the failures from before it was retried. */
  async addDetails(job: InspectedJob): Promise<InspectedJob> {
    // The entries at its offset describe another job.
    if (job.isForeign) return job;
    const { offset, letter } = job;
    const registered = await this.#findRegistered(job);
    const history = registered && findHistory(registered, this.queue);
    const current = this.queue.finished.has(offset)
      ? await this.#readDeath(offset)
      : undefined;
    const beforeReset = current === undefined && letter !== undefined
      ? await readEarlierDeath(this.#raftGroup, {
        queue: this.queue,
        offset,
        letter,
      }, this.#call.signal)
      : undefined;
    const death = current ?? beforeReset?.death;
    const id = registered?.id;
    if (death?.isRetried && job.letter === undefined) {
      job = await this.#restoreAppendTime(job);
    }
    if (id === undefined && await this.#isReplacedAfterDeath(job)) {
      job = { ...job, isReplaced: true };
    }
    if (job.attempts === 0 && death === undefined) {
      const earlierAttempts = history?.attempts ?? 0;
      return { ...job, ...history, id, earlierAttempts };
    }
    const failure = beforeReset?.failure ??
      await this.#readEntry(offset, "failure");
    const detailed = addFailures(job, {
      death,
      failure,
      ttlMs: this.#resultTtlMs,
    });
    const attempts = (history?.attempts ?? 0) + detailed.attempts;
    const earlierAttempts = Math.max(0, attempts - job.attempts);
    return { ...detailed, id, attempts, earlierAttempts };
  }

  get #resultTtlMs(): number {
    return getResultTtlMs(this.#raftGroup.replica, this.queue);
  }

  /** Gives a retried job the time of its record in the log, instead of that of the retry. */
  async #restoreAppendTime(job: InspectedJob): Promise<InspectedJob> {
    const { log } = this.openedLog;
    const scanned = await readWhenWarm(
      this.context,
      () => readRecord(log, job.offset),
    );
    if (scanned) return { ...job, appendTimeMs: scanned.appendTimeMs };
    const { DEAD, DONE, RESOLVED } = JobState;
    return {
      ...job,
      hasRetryTime: ![DEAD, DONE, RESOLVED].includes(job.state),
    };
  }

  async #isReplacedAfterDeath(
    { offset, state, record }: InspectedJob,
  ): Promise<boolean> {
    if (state !== JobState.DEAD) return false;
    if (record === undefined || readIdHeader(record) === undefined) {
      return false;
    }
    const { logId } = this.queue;
    return await isJobReplaced(
      this.#raftGroup,
      { logId, offset },
      this.#call.signal,
    );
  }

  /** Returns the ID entry of a job, unless its header has none or that of another job. */
  async #findRegistered(
    { offset, record }: InspectedJob,
  ): Promise<RegisteredJob | undefined> {
    if (this.#registered !== undefined) return this.#registered.get(offset);
    const id = record && readIdHeader(record);
    if (id === undefined) return undefined;
    const raftGroup = this.#raftGroup;
    const { logId } = this.queue;
    const { ownerId } = locateLog(raftGroup.replica, logId);
    const job = await findLiveJob(
      raftGroup,
      { ownerId, id },
      this.#call.signal,
    );
    return job?.logId === logId && job.offset === offset ? job : undefined;
  }

  /** Returns the job of the dead letter at an offset. Throws `not_found`. */
  async getJobByLetter(offset: number): Promise<InspectedJob> {
    const deadLetterLog = this.openDeadLetterLog();
    await deadLetterLog?.waitForPublication();
    const letter = await deadLetterLog?.readLetter(offset);
    if (deadLetterLog && letter?.queue === this.queue.name) {
      return await this.addDetails(
        await this.describeAnyLetter(deadLetterLog, letter),
      );
    }
    throw new ProglogError(
      "not_found",
      `${
        capitalize(describeLogQueue(this.#raftGroup.replica, this.queue))
      } has no dead job at offset ${offset}`,
      { details: { offset } },
    );
  }

  /**
   * Returns the reason why a job is not open, for use in a message.
   */
  explainNotOpen(offset: number): string {
    const { name, log: { lowestOffset, stableOffset } } = this.openedLog;
    if (offset >= stableOffset) {
      return offset < this.openedLog.log.endOffset
        ? `an open transaction withholds the records from offset ${stableOffset} on`
        : `the next offset of ${
          describeLog(this.#raftGroup.replica, name)
        } is ${this.openedLog.log.endOffset}`;
    }
    if (this.queue.deadOffsets.has(offset)) {
      const error = this.#raftGroup.consumers.queues.get(this.queue)
        ?.letterError;
      return error === undefined
        ? "it is dead"
        : `it is dead, and cannot be written to the topic of dead jobs: ${error}`;
    }
    return offset < lowestOffset
      ? `its record was deleted, and ${
        describeLog(this.#raftGroup.replica, name)
      } starts at offset ${lowestOffset}`
      : "it is finished, and is not an unresolved dead job";
  }

  /**
   * Returns a job's first unresolved dead letter, or else its last resolved
   * one, among those without an entry in the ledger.
   */
  async #findLetter(
    deadLetterLog: DeadLetterLog,
    { offset, appendTimeMs, record }: InspectedJob,
  ): Promise<StoredDeadLetter | undefined> {
    const end = this.getUnindexedEnd(deadLetterLog);
    if (end === 0) return undefined;
    const earliestMs = appendTimeMs - CLOCK_SKEW_MAX_MS;
    const earliestOffset = await readWhenWarm(
      this.context,
      () => deadLetterLog.log.offsetAtTime(Math.max(0, earliestMs)),
    );
    const from = Math.min(
      deadLetterLog.firstUnresolvedOffset,
      earliestOffset,
    );
    let resolved: StoredDeadLetter | undefined;
    for await (const { letter } of deadLetterLog.scan({ from, end })) {
      if (letter?.offset !== offset || letter.queue !== this.queue.name) {
        continue;
      }
      if (this.#predatesLog(letter)) continue;
      if (record && letter.job && !isSameJob(letter.job, record)) continue;
      if (!deadLetterLog.isResolved(letter.letterOffset)) return letter;
      resolved = letter;
    }
    return resolved;
  }

  /** Returns the offset from which the queue's dead letters have entries in the ledger. */
  getUnindexedEnd({ log }: DeadLetterLog): number {
    return Math.min(
      this.queue.store.firstIndexedLetter ?? Infinity,
      log.stableOffset,
    );
  }

  /** Describes an active job, including its live state if the leader has scanned it. */
  async describeActiveJob(
    { offset, record, appendTimeMs = 0 }: Partial<ScannedRecord> & {
      offset: number;
    },
    storedDueMs?: number,
  ): Promise<InspectedJob> {
    const queue = this.#raftGroup.consumers.queues.get(this.queue);
    const live = queue?.describe(offset);
    const failure = this.queue.failed.get(offset);
    const job = {
      offset,
      attempts: 0,
      reason: "",
      dueMs: storedDueMs ?? this.getNotBeforeMs(record),
      ...failure,
    };
    const isRunning = live?.state === "running" || live?.state === "settling";
    const holder = live?.state === "held" ? queue?.absentWorker : live?.worker;
    const state = isRunning
      ? JobState.RUNNING
      : toWaitingState(job, this.#raftGroup.clock.wallMs(), live?.state);
    const described = {
      ...job,
      state,
      reason: job.reason || (live?.reason ?? ""),
      dueMs: isRunning || job.dueMs === SUPERSEDED_DUE_MS ? 0 : job.dueMs,
      worker: holder ?? live?.lease?.worker ?? "",
      appendTimeMs,
      letter: undefined,
      record,
    };
    const isBlocked = state === JobState.READY &&
      await this.#blockers.isBlocked({ offset, record, appendTimeMs });
    return isBlocked ? { ...described, state: JobState.BLOCKED } : described;
  }

  /** Describes a job that waits in the store. */
  async describeStoredJob(job: StoredJob): Promise<InspectedJob> {
    const { offset, attempts, reason, dueMs, appendTimeMs } = job;
    const record = decodeRecord(job.record, 0);
    const state = toWaitingState(job, this.#raftGroup.clock.wallMs());
    const isBlocked = state === JobState.READY &&
      (job.state === "blocked" ||
        await this.#blockers.isBlocked({ offset, record, appendTimeMs }));
    return {
      offset,
      attempts,
      reason,
      dueMs,
      appendTimeMs,
      record,
      state: isBlocked ? JobState.BLOCKED : state,
      worker: "",
      letter: undefined,
      isStored: true,
    };
  }

  /** Returns the time in a record's header, unless the queue ignores it. */
  getNotBeforeMs(record: NewRecord | undefined): number {
    const limits = findQueueLimits(this.#raftGroup.replica, this.queue);
    return limits?.ignoresDelays === 1
      ? 0
      : parseNotBefore(record?.headers ?? []);
  }
}
