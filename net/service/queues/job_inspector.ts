/**
 * Looks up and lists the jobs of a queue on the leader, without changing them.
 */
import {
  findDeadLetterLog,
  isInternalCursor,
} from "../../../core/cluster/queues/dead_letter_log.ts";
import type {
  DeadJob,
  QueueState,
} from "../../../core/cluster/queues/queues.ts";
import { ProglogError } from "../../../core/errors.ts";
import { parseNotBefore } from "../../../core/log/record/job_headers.ts";
import type { NewRecord } from "../../../core/log/record/record.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { leaderAccessContext } from "../leader_reads.ts";
import { checkNotDenied } from "../access/rules/indirect_access.ts";
import type { Call } from "../types.ts";
import { cursorRef, type OpenedLog, openLog } from "../cursors/open_cursor.ts";
import { JobState } from "../../rpc/gen/proglog/v1/queues_pb.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  type DeadLetterLog,
  openDeadLetters,
  type StoredDeadLetter,
} from "./dead_letter_log.ts";
import {
  readRecord,
  type ScanContext,
  type ScannedRecord,
  scanRecords,
} from "./record_scan.ts";
import { checkCursorNotDenied } from "../cursors/cursor_access.ts";

/** Maximum number of bytes read for one page, even if the page is not full. */
const PAGE_READ_BYTES_MAX = 4 * 1024 * 1024;
/**
 * How far a leader's clock is assumed to be behind that of an earlier leader,
 * at most.
 */
const CLOCK_SKEW_MAX_MS = 3_600_000;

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
}

/** The offsets that a listing has yet to visit. */
export interface PageRange {
  readonly from: number;
  readonly end: number;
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

  /** Opens a queue. Throws `permission_denied` or `not_found`. */
  constructor(
    raftGroup: RaftGroup,
    name: { readonly log: string; readonly queue: string },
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
    return offset >= lowestOffset && offset < stableOffset &&
      !finished.has(offset) && !deadOffsets.has(offset);
  }

  /** Returns the job at an offset of the queue's log. Throws `not_found`. */
  async getJob(offset: number): Promise<InspectedJob> {
    const scanned = await this.read(offset);
    if (scanned !== undefined && this.isOpen(offset)) {
      return this.#describeOpenJob(scanned);
    }
    const deadJob = this.queue.dead.find((job) => job.offset === offset);
    if (deadJob !== undefined) {
      return describeFinishedJob(offset, scanned, deadJob);
    }
    // A denial of the dead letters must not hide a job that has none.
    const deadLetterLog = this.#openDeadLetterLog();
    const letter = deadLetterLog &&
      await this.#findLetter(deadLetterLog, offset, scanned);
    if (deadLetterLog && letter) {
      const job = await describeDeadJob(deadLetterLog, letter);
      this.#checkLettersNotDenied(deadLetterLog.name);
      return job;
    }
    if (scanned !== undefined) return describeFinishedJob(offset, scanned);
    throw new ProglogError(
      "not_found",
      `Cannot find job ${offset}: ${this.explainNotOpen(offset)}`,
      { details: { offset } },
    );
  }

  /** Returns the job of the dead letter at an offset. Throws `not_found`. */
  async getJobByLetter(offset: number): Promise<InspectedJob> {
    const deadLetterLog = this.openDeadLetterLog();
    const letter = await deadLetterLog?.readLetter(offset);
    if (deadLetterLog && letter?.queue === this.queue.name) {
      return await describeDeadJob(deadLetterLog, letter);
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
    { offset, record, appendTimeMs }: ScannedRecord,
  ): InspectedJob {
    const status = this.statusOf({
      offset,
      notBeforeMs: parseNotBefore(record.headers),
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
      worker: liveStatus?.worker ?? "",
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
      if (job !== undefined) jobs.push(summarize(job));
    }
    return { jobs, next: undefined };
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
