/**
 * Looks up and lists the jobs of a queue on the leader, without changing them.
 */
import {
  findDeadLetterLog,
  isInternalCursor,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import type {
  DeadJob,
  QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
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
  type StoredDeadLetter,
} from "../dead_letters/dead_letter_log.ts";
import {
  decodeFailure,
  decodeOutcome,
  findHistory,
  findLiveJob,
  locateLog,
  readEntry,
  readIdHeader,
  type RegisteredJob,
  toOutcomeKey,
} from "../outcomes/job_entries.ts";
import {
  type PageRange,
  readRecord,
  type ScanContext,
  type ScannedRecord,
  scanRecords,
} from "../../record_scan.ts";
import { checkCursorNotDenied } from "../../cursors/cursor_access.ts";

/** Maximum number of bytes read for one page, even if the page is not full. */
const PAGE_READ_BYTES_MAX = 4 * 1024 * 1024;
/**
 * How far a leader's clock is assumed to be behind that of an earlier leader,
 * at most.
 */
const CLOCK_SKEW_MAX_MS = 3_600_000;
/** Maximum number and size of the ledger entries that a listing of results visits. */
const RECENT_ENTRIES_MAX = 10_000;
const RECENT_BYTES_MAX = 32 * 1024 * 1024;

/** A job and its state. */
export interface InspectedJob {
  readonly offset: number;
  readonly state: JobState;
  readonly attempts: number;
  readonly reason: string;
  readonly dueMs: number;
  readonly worker: string;
  readonly appendTimeMs: number;
  /** The offset of its dead letter in the dead-letter log, if it has one. */
  readonly letter: number | undefined;
  /** The record of the job, or undefined if it was deleted. */
  readonly record: NewRecord | undefined;
  readonly id?: string | undefined;
  /** The name of its log, if it was found by its ID. */
  readonly log?: string;
  readonly result?: Uint8Array | undefined;
  readonly stack?: string | undefined;
  readonly finishedMs?: number;
  readonly isCanceled?: boolean;
}

/** The queue that an inspector reads. */
export interface InspectorScope {
  readonly log: string;
  readonly queue: string;
  /** The jobs that the request has selected by ID, by offset. */
  readonly registered?: ReadonlyMap<number, RegisteredJob>;
}

/** A visited offset, and the job there if it belongs in the listing. */
interface Visit {
  readonly offset: number;
  readonly sizeBytes: number;
  readonly job: InspectedJob | undefined;
}

/** Reads the jobs of one queue for one caller. */
export class JobInspector {
  readonly openedLog: OpenedLog;
  readonly queue: QueueState;
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #context: ScanContext;
  readonly #registered: InspectorScope["registered"];

  /** Opens a queue. Throws `permission_denied` or `not_found`. */
  constructor(
    raftGroup: RaftGroup,
    name: InspectorScope,
    call: Call,
  ) {
    this.openedLog = openLog(raftGroup, name.log, call);
    const queue = raftGroup.replica.queues.get(
      cursorRef(this.openedLog, name.queue),
    );
    if (queue === undefined || isInternalCursor(queue)) {
      throw new ProglogError(
        "not_found",
        `There is no queue "${name.queue}" on log "${this.openedLog.name}"`,
        { details: { log: this.openedLog.name, queue: name.queue } },
      );
    }
    checkCursorNotDenied(raftGroup, call.peer, queue, "consume");
    this.queue = queue;
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#registered = name.registered;
    const access = leaderAccessContext(raftGroup, this.openedLog.name, call);
    this.#context = {
      timeSlicer: raftGroup.timeSlicer,
      signal: call.signal,
      recheck: () => {
        access.recheck();
        this.currentQueue();
      },
    };
  }

  /**
   * Returns a record of the queue's log, or undefined if the log does not
   * contain it.
   */
  read(offset: number): Promise<ScannedRecord | undefined> {
    return readWhenWarm(
      this.#context,
      () => readRecord(this.openedLog.log, offset),
    );
  }

  /**
   * Returns the queue's state. Throws `conflict` if the queue was reset or
   * deleted during the request.
   */
  currentQueue(): QueueState {
    const { queue } = this;
    if (this.#raftGroup.replica.queues.get(queue) === queue) return queue;
    const message =
      `Queue "${queue.name}" was reset or deleted during the request`;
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
    const [raftGroup, { name: source }] = [this.#raftGroup, this.openedLog];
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

  /** Reports whether a job exists and is neither done nor dead. */
  isOpen(offset: number): boolean {
    const { lowestOffset, stableOffset } = this.openedLog.log;
    const { finished, deadOffsets } = this.queue;
    const exists = offset < stableOffset || this.isWithheld(offset);
    return offset >= lowestOffset && exists &&
      !finished.has(offset) && !deadOffsets.has(offset);
  }

  /** Reports whether a job that was selected by ID is not readable yet. */
  isWithheld(offset: number): boolean {
    return offset >= this.openedLog.log.stableOffset &&
      this.#registered?.has(offset) === true;
  }

  /** Returns the job at an offset of the queue's log. Throws `not_found`. */
  async getJob(offset: number): Promise<InspectedJob> {
    const isWithheld = this.isWithheld(offset);
    const scanned = isWithheld ? undefined : await this.read(offset);
    if (this.isOpen(offset) && (scanned !== undefined || isWithheld)) {
      return await this.#addDetails(
        this.#describeOpenJob(scanned ?? { offset }),
      );
    }
    const deadJob = this.queue.dead.find((job) => job.offset === offset);
    const job = describeFinishedJob(offset, scanned, deadJob);
    if (deadJob !== undefined) return await this.#addDetails(job);
    const outcome = await this.#readEntry(offset, "outcome");
    return await this.#addDetails(
      outcome ? addOutcome(job, outcome) : await this.#findEnding(job, scanned),
    );
  }

  /** Determines how a job without an outcome entry has ended. Throws `not_found`. */
  async #findEnding(
    job: InspectedJob,
    scanned: ScannedRecord | undefined,
  ): Promise<InspectedJob> {
    const { offset } = job;
    const registered = this.#registered?.get(offset);
    const entry = await this.#readEntry(offset, "failure");
    const { isDead, attempts = 0, reason = "" } = entry
      ? decodeFailure(entry)
      : {};
    // A denial of the dead letters must not hide a job that has none.
    const deadLetterLog = this.#openDeadLetterLog();
    // A dead job with an ID has an entry for 30 days.
    const letter = deadLetterLog && (isDead || !registered?.isRecent) &&
      await this.#findLetter(deadLetterLog, offset, scanned);
    if (deadLetterLog && letter) {
      const deadJob = await describeDeadJob(deadLetterLog, letter);
      this.#checkLettersNotDenied(deadLetterLog.name);
      return deadJob;
    }
    const mayLackLetters = this.queue.deadLetterCount > 0 &&
      deadLetterLog?.log.lowestOffset !== 0;
    if (isDead && mayLackLetters) {
      return { ...job, state: JobState.RESOLVED, attempts, reason };
    }
    // A queue also finishes the jobs that a trim deletes. A job without its record is
    // known to be done only if the queue is older than the job and has lost none since.
    const { epoch, deletedCount, finished } = this.queue;
    const hasRecord = scanned && offset >= this.openedLog.log.lowestOffset;
    const isDone = hasRecord ||
      registered?.queues.some((queue) =>
        queue.epoch === epoch && queue.deletedCount === deletedCount
      );
    if (isDone && finished.has(offset)) return { ...job, attempts, reason };
    throw new ProglogError(
      "not_found",
      `Cannot find job ${offset}: ${this.explainNotOpen(offset)}`,
      { details: { offset, ...(registered && { kind: "unknown_job" }) } },
    );
  }

  async #readEntry(
    offset: number,
    kind: "outcome" | "failure",
  ): Promise<LedgerEntry | undefined> {
    const job = { queue: this.queue, offset, kind };
    const entry = await readEntry(this.#raftGroup, job, this.#call.signal);
    this.#context.recheck?.();
    return entry;
  }

  /** Adds a job's ID, its stack, and the failures from before it was requeued. */
  async #addDetails(job: InspectedJob): Promise<InspectedJob> {
    const { offset, attempts, reason } = job;
    const registered = await this.#findRegistered(job);
    const history = registered && findHistory(registered, this.queue);
    const id = registered?.id;
    if (attempts === 0) return { ...job, ...history, id };
    const entry = await this.#readEntry(offset, "failure");
    const stored = entry && decodeFailure(entry);
    // A later attempt may have failed without a stack.
    const failure = stored?.attempts === attempts ? stored : undefined;
    return {
      ...job,
      id,
      attempts: attempts + (history?.attempts ?? 0),
      reason: failure?.reason ?? reason,
      stack: failure?.stack,
    };
  }

  /** Returns the ID entry of a job, unless its header has none or that of another job. */
  async #findRegistered(
    { offset, record }: InspectedJob,
  ): Promise<RegisteredJob | undefined> {
    if (this.#registered !== undefined) return this.#registered.get(offset);
    const id = record && readIdHeader(record);
    if (id === undefined) return undefined;
    const [raftGroup, { logId }] = [this.#raftGroup, this.queue];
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
    const letter = await deadLetterLog?.readLetter(offset);
    if (deadLetterLog && letter?.queue === this.queue.name) {
      return await this.#addDetails(
        await describeDeadJob(deadLetterLog, letter),
      );
    }
    throw new ProglogError(
      "not_found",
      `Queue "${this.queue.name}" has no dead letter at offset ${offset}`,
      { details: { offset } },
    );
  }

  /**
   * Returns the reason why `isOpen` is false for a job, for use in a message.
   */
  explainNotOpen(offset: number): string {
    const { name, log: { lowestOffset, stableOffset } } = this.openedLog;
    if (offset >= stableOffset) {
      return offset < this.openedLog.log.endOffset
        ? `an open transaction withholds the records from offset ${stableOffset} on`
        : `the next offset of log "${name}" is ${this.openedLog.log.endOffset}`;
    }
    if (this.queue.deadOffsets.has(offset)) {
      return "its dead letter is still being written";
    }
    return offset < lowestOffset
      ? `log "${name}" starts at offset ${lowestOffset}`
      : "it is finished and has no unresolved dead letter";
  }

  /**
   * Returns a job's first unresolved dead letter, or else its last resolved
   * one.
   */
  async #findLetter(
    deadLetterLog: DeadLetterLog,
    offset: number,
    scanned: ScannedRecord | undefined,
  ): Promise<StoredDeadLetter | undefined> {
    const earliestMs = (scanned?.appendTimeMs ?? 0) - CLOCK_SKEW_MAX_MS;
    const earliestOffset = await readWhenWarm(
      this.#context,
      () => deadLetterLog.log.offsetAtTime(Math.max(0, earliestMs)),
    );
    const from = Math.min(
      deadLetterLog.firstUnresolvedOffset,
      earliestOffset,
    );
    let resolved: StoredDeadLetter | undefined;
    const range = { from, end: deadLetterLog.log.stableOffset };
    for await (const { letter } of deadLetterLog.scan(range)) {
      if (letter?.offset !== offset || letter.queue !== this.queue.name) {
        continue;
      }
      if (!deadLetterLog.isResolved(letter.letterOffset)) return letter;
      resolved = letter;
    }
    return resolved;
  }

  /**
   * Describes an open job, including its live state if the leader has scanned
   * it.
   */
  #describeOpenJob(
    { offset, record, appendTimeMs = 0 }: Partial<ScannedRecord> & {
      offset: number;
    },
  ): InspectedJob {
    const status = this.statusOf({
      offset,
      notBeforeMs: parseNotBefore(record?.headers ?? []),
    });
    return { ...status, appendTimeMs, letter: undefined, record };
  }

  /** Returns the current status of an open job, given its earliest start time. */
  statusOf(
    { offset, notBeforeMs }: {
      readonly offset: number;
      readonly notBeforeMs: number;
    },
  ): Omit<InspectedJob, "appendTimeMs" | "letter" | "record"> {
    const { consumers: { queues }, clock } = this.#raftGroup;
    const liveStatus = queues.get(this.queue)?.describe(offset);
    const failure = this.queue.failed.get(offset);
    const attempts = failure?.attempts ?? 0;
    const dueMs = failure?.dueMs ?? notBeforeMs;
    let state = JobState.READY;
    if (liveStatus?.state === "running" || liveStatus?.state === "settling") {
      state = JobState.RUNNING;
    } else if (attempts > 0) state = JobState.RETRYING;
    else if (dueMs > clock.wallMs()) state = JobState.DELAYED;
    else if (liveStatus?.state === "blocked") state = JobState.BLOCKED;
    return {
      offset,
      state,
      attempts,
      reason: failure?.reason ?? "",
      dueMs: state === JobState.RUNNING ? 0 : dueMs,
      worker: liveStatus?.worker ?? liveStatus?.lease?.worker ?? "",
    };
  }

  /**
   * Returns one page of jobs, each passed through `summarize` so that its record can
   * be freed, and the range of the next page if there is one.
   */
  async listPage<Summary>(
    { state, limit, range }: {
      readonly state: JobState;
      readonly limit: number;
      readonly range: PageRange | undefined;
    },
    summarize: (job: InspectedJob) => Summary,
  ): Promise<{ jobs: Summary[]; next: PageRange | undefined }> {
    const deadLetterLog = state === JobState.DEAD
      ? this.openDeadLetterLog()
      : undefined;
    const log = state === JobState.DEAD
      ? deadLetterLog?.log
      : this.openedLog.log;
    const { from, end } = range ?? { from: 0, end: log?.stableOffset ?? 0 };
    const visits = deadLetterLog === undefined
      ? this.#visitOpen(state, { from, end })
      : this.#visitDead(deadLetterLog, { from, end });
    const jobs: Summary[] = [];
    let readBytes = 0;
    for await (const { offset, sizeBytes, job } of visits) {
      if (jobs.length === limit || readBytes >= PAGE_READ_BYTES_MAX) {
        return { jobs, next: { from: offset, end } };
      }
      readBytes += sizeBytes;
      if (job !== undefined) jobs.push(summarize(await this.#addDetails(job)));
    }
    return { jobs, next: undefined };
  }

  /** Returns the done jobs whose outcomes are among the newest entries, newest first. */
  async listDone<Summary extends Pick<InspectedJob, "finishedMs">>(
    limit: number,
    summarize: (job: InspectedJob) => Summary,
  ): Promise<Summary[]> {
    const [{ replica, ledgers, timeSlicer }, { queue }] = [
      this.#raftGroup,
      this,
    ];
    const { ownerId } = locateLog(replica, queue.logId);
    if (!ledgers.has(ownerId)) return [];
    const jobs = new Map<number, Summary>();
    let readBytes = 0;
    const { signal } = this.#call;
    for await (
      const entry of ledgers.scanRecent(ownerId, RECENT_ENTRIES_MAX, signal)
    ) {
      readBytes += entry.value.length;
      if (jobs.size === limit || readBytes >= RECENT_BYTES_MAX) break;
      const offset = Number(entry.key.split(" ")[1]);
      const { key } = toOutcomeKey(replica, { queue, offset }, "outcome");
      if (entry.key !== key || entry.isExpired) continue;
      await timeSlicer.yieldIfDue();
      const scanned = await this.read(offset);
      readBytes += scanned?.sizeBytes ?? 0;
      const job = addOutcome(describeFinishedJob(offset, scanned), entry);
      jobs.set(offset, summarize(await this.#addDetails(job)));
    }
    this.#context.recheck?.();
    // The sweeper appends old entries again.
    return [...jobs.values()].sort((a, b) => b.finishedMs! - a.finishedMs!);
  }

  async *#visitOpen(state: JobState, range: PageRange): AsyncGenerator<Visit> {
    for await (const scanned of this.#scanCandidates(state, range)) {
      const { offset, sizeBytes } = scanned;
      const job = this.isOpen(offset)
        ? this.#describeOpenJob(scanned)
        : undefined;
      const matches = state === JobState.UNSPECIFIED || job?.state === state;
      yield { offset, sizeBytes, job: matches ? job : undefined };
    }
  }

  /** Yields the records of the jobs that may be in `state`. */
  async *#scanCandidates(
    state: JobState,
    { from, end }: PageRange,
  ): AsyncGenerator<ScannedRecord> {
    const { log } = this.openedLog;
    const { finished, failed } = this.queue;
    if (state !== JobState.RUNNING && state !== JobState.RETRYING) {
      return yield* scanRecords(
        log,
        { from, end, skip: finished },
        this.#context,
      );
    }
    const running = this.#raftGroup.consumers.queues.get(this.queue)
      ?.listRunningJobs();
    const offsets = Float64Array.from(
      state === JobState.RETRYING
        ? [...failed.keys()]
        : [...running ?? []].map(({ offset }) => offset),
    ).filter((offset) => offset >= from && offset < end).sort();
    for (const offset of offsets) {
      await this.#context.timeSlicer.yieldIfDue();
      const scanned = await this.read(offset);
      if (scanned !== undefined) yield scanned;
    }
  }

  async *#visitDead(
    deadLetterLog: DeadLetterLog,
    { from, end }: PageRange,
  ): AsyncGenerator<Visit> {
    for await (const entry of deadLetterLog.scanUnresolved(from, end)) {
      const { offset, sizeBytes, letter } = entry;
      const job = letter?.queue === this.queue.name
        ? await describeDeadJob(deadLetterLog, letter)
        : undefined;
      yield { offset, sizeBytes, job };
    }
  }
}

async function describeDeadJob(
  deadLetterLog: DeadLetterLog,
  letter: StoredDeadLetter,
): Promise<InspectedJob> {
  const { offset, attempts, reason, appendTimeMs, letterOffset } = letter;
  return {
    offset,
    state: deadLetterLog.isResolved(letterOffset)
      ? JobState.RESOLVED
      : JobState.DEAD,
    attempts,
    reason,
    dueMs: 0,
    worker: "",
    appendTimeMs,
    letter: letterOffset,
    record: await deadLetterLog.readJob(letter),
  };
}

/** Adds the outcome entry to a job that is done. An expired result is omitted. */
function addOutcome(job: InspectedJob, entry: LedgerEntry): InspectedJob {
  const { result, ...outcome } = decodeOutcome(entry);
  const isCanceled = result === undefined;
  const kept = entry.isExpired ? undefined : result;
  return { ...job, ...outcome, isCanceled, result: kept };
}

/** Describes a job that is done, or dead but still without a dead letter. */
function describeFinishedJob(
  offset: number,
  scanned: ScannedRecord | undefined,
  deadJob?: DeadJob,
): InspectedJob {
  return {
    offset,
    state: deadJob === undefined ? JobState.DONE : JobState.DEAD,
    attempts: deadJob?.attempts ?? 0,
    reason: deadJob?.reason ?? "",
    dueMs: 0,
    worker: "",
    appendTimeMs: scanned?.appendTimeMs ?? 0,
    letter: undefined,
    record: scanned?.record,
  };
}
