/**
 * Retries the jobs of dead letters. A job runs again in its own queue, with its offset
 * (dead_job_retry.ts).
 *
 * If the job is too large for the store, or if the letter is not that of a job which is
 * dead in the queue, the job is appended to its log instead, and its ID moves to the new
 * record. That precedes the resolution of the letter, so if the leader fails in between,
 * a job may be duplicated but is never lost.
 */
import {
  fitsIntoStore,
  type RetriedLetter,
  retryLetters,
} from "./dead_job_retry.ts";
import { retryOldestStoredJobs } from "./stored_dead_jobs.ts";
import { STORE_PAGE_BASE } from "../store/store_format.ts";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import {
  DEAD_LETTER_LOG_SUFFIX,
  findDeadLetterLog,
  findParentLog,
  REQUEUE_CURSOR,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import { isJobActive } from "../../../../core/cluster/queues/queues.ts";
import type { LogState } from "../../../../core/cluster/logs/logs.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import {
  encodeRecords,
  type NewRecord,
} from "../../../../core/log/record/record.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import {
  findUnreadableDueTime,
  NOT_BEFORE_HEADER,
  parseNotBefore,
} from "../../../../core/log/record/job_headers.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { checkNotDenied } from "../../access/rules/indirect_access.ts";
import type { Call } from "../../types.ts";
import { changeCursor } from "../../cursors/cursor_changes.ts";
import { openLog } from "../../cursors/open_cursor.ts";
import { executeCommand } from "../../replica.ts";
import { parseLogName } from "../../access/guard.ts";
import { getLogId } from "../../logs/live_logs.ts";
import { tryFindLog } from "../../logs/log_lookup.ts";
import { admitAppend } from "../../records/admit_append.ts";
import { startsWithDeadLetter } from "../../logs/rename_log.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { NewEntry } from "../../ledger/types.ts";
import {
  createIdEntry,
  decodeFailure,
  findHistory,
  findLiveJob,
  isJobReplaced,
  locateLog,
  readEntry,
  readIdHeader,
  toIdKey,
} from "../outcomes/job_entries.ts";
import { cancelReopenedJobs } from "../outcomes/replacements.ts";
import type { PageRange } from "../../record_scan.ts";
import {
  type DeadLetterLog,
  openDeadLetters,
  predatesLog,
  type StoredDeadLetter,
} from "./dead_letter_log.ts";
import { checkCursorNotDenied } from "../../cursors/cursor_access.ts";
import { CURSORS } from "../../../../core/cluster/section_tags.ts";

/** The size at which a batch of jobs is appended. */
export const BATCH_THRESHOLD_BYTES = 1024 * 1024;
const BATCH_JOBS_MAX = 1_000;
/** Maximum number of jobs in one append. The ID entry of each may hold a stack. */
const APPEND_JOBS_MAX = 200;

/** A job of a batch that has an ID in its header. */
interface IdClaim {
  readonly id: string;
  /** Its index in the batch. */
  readonly record: number;
  readonly letter: StoredDeadLetter;
}

/**
 * Serializes the changes to each dead-letter log, so that no dead letter is
 * retried twice.
 */
export class DeadLetterLocks {
  readonly #lastActions = new Map<LogId, Promise<unknown>>();

  /** Runs `action` after all earlier actions on the same log have ended. */
  async run<T>(id: LogId, action: () => Promise<T>): Promise<T> {
    const previous = this.#lastActions.get(id) ?? Promise.resolve();
    const current = previous.then(action, action);
    this.#lastActions.set(id, current);
    try {
      return await current;
    } finally {
      if (this.#lastActions.get(id) === current) this.#lastActions.delete(id);
    }
  }
}

/** Dead jobs of one log that are retried together. */
export class JobBatch {
  readonly logName: string;
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #log;
  readonly #jobs: RetriedLetter[] = [];
  #sizeBytes = 0;

  /** Opens a log for appending. Throws `permission_denied` or `not_found`. */
  constructor(raftGroup: RaftGroup, logName: string, call: Call) {
    const name = parseLogName(logName);
    raftGroup.guard.authorize(call.peer, name, "produce");
    const log = tryFindLog(raftGroup, { name, action: "produce" }, call.peer);
    if (log === undefined) {
      throw new ProglogError(
        "not_found",
        `Cannot retry the dead jobs of topic "${logName}": it no longer exists. Create it, or rename the topic of dead jobs to NAME.dead for the topic NAME that should receive them`,
      );
    }
    this.logName = logName;
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#log = log;
  }

  /** The number of jobs in the batch. */
  get count(): number {
    return this.#jobs.length;
  }

  /** Whether the batch should be retried before more jobs are added. */
  get isFull(): boolean {
    return this.#sizeBytes >= BATCH_THRESHOLD_BYTES ||
      this.count >= BATCH_JOBS_MAX;
  }

  /** Reports whether a newer job with its ID has replaced the job of a letter. */
  async isReplaced(
    job: NewRecord | undefined,
    letter: StoredDeadLetter,
  ): Promise<boolean> {
    if (job === undefined || readIdHeader(job) === undefined) return false;
    const logId = getLogId(this.#log);
    if (predatesLog(this.#raftGroup.replica, letter, logId)) return false;
    const { offset } = letter;
    return await isJobReplaced(
      this.#raftGroup,
      { logId, offset },
      this.#call.signal,
    );
  }

  /**
   * Adds a job, with `value` in place of its own if that is given. Returns undefined, or
   * the reason why the job cannot be retried.
   */
  add(
    job: NewRecord | undefined,
    letter: StoredDeadLetter,
    value?: Uint8Array,
  ): string | undefined {
    if (job === undefined) return "its record was deleted";
    const record = encodeRecords([
      value === undefined ? job : { ...job, value },
    ]);
    const bytesMax = this.#raftGroup.getRecordBytesMax(getLogId(this.#log));
    if (record.length > bytesMax) {
      return `its record has ${record.length} bytes, and the limit is ${bytesMax}`;
    }
    this.#jobs.push({ letter, job, record });
    this.#sizeBytes += record.length;
    return undefined;
  }

  /** Returns the letters of the jobs that `retry` would append, because no store can take them. */
  listUnstorable(): StoredDeadLetter[] {
    return this.#jobs.filter((job) => !fitsIntoStore(job))
      .map(({ letter }) => letter);
  }

  /**
   * Retries the jobs and empties the batch. Returns the letters of those that had to be
   * appended. Throws `permission_denied`, or the error of `admitAppend`.
   *
   * @param deadLetterLog The log in which the letters are resolved as their jobs open.
   */
  async retry(deadLetterLog?: DeadLetterLog): Promise<StoredDeadLetter[]> {
    const raftGroup = this.#raftGroup;
    const logId = getLogId(this.#log);
    const jobs = this.#jobs.splice(0);
    this.#sizeBytes = 0;
    const retried = new Set<RetriedLetter>();
    for (
      const [name, letters] of Map.groupBy(jobs, ({ letter }) => letter.queue)
    ) {
      this.#authorize();
      const state = raftGroup.replica.queues.get({ logId, name });
      if (state === undefined) continue;
      const queue = raftGroup.consumers.queues.open(state);
      for (
        const job of await retryLetters(raftGroup, queue, {
          letters,
          deadLetterLog,
        })
      ) {
        retried.add(job);
      }
    }
    await cancelReopenedJobs(raftGroup, {
      logId,
      jobs: listIdClaims([...retried])
        .map(({ id, letter }) => ({ id, offset: letter.offset })),
    });
    const others = jobs.filter((job) => !retried.has(job));
    for (let from = 0; from < others.length; from += APPEND_JOBS_MAX) {
      await this.#append(others.slice(from, from + APPEND_JOBS_MAX));
    }
    return others.map(({ letter }) => letter);
  }

  /** Throws if the caller has lost its permission while the jobs were being read. */
  #authorize(): void {
    this.#raftGroup.guard.authorize(this.#call.peer, this.logName, "produce");
  }

  async #append(jobs: readonly RetriedLetter[]): Promise<void> {
    this.#authorize();
    const nowMs = this.#raftGroup.clock.wallMs();
    const records = concatBytes(
      jobs.map(({ record }) => removeDelay(record, nowMs)),
    );
    const [logId, count] = [getLogId(this.#log), jobs.length];
    const { replica, ledgers } = this.#raftGroup;
    const error = admitAppend(replica, { logId, records });
    if (error !== undefined) throw error;
    const claims = listIdClaims(jobs)
      .filter(({ letter }) => !predatesLog(replica, letter, logId));
    const { ownerId } = locateLog(replica, logId);
    if (claims.length === 0 || !ledgers.has(ownerId)) {
      return void await this.#log.propose({ records, count });
    }
    const keys = claims.map(({ id }) => toIdKey(ownerId, id));
    const { kind } = await ledgers.withLocks(keys, async () => {
      const entries = [];
      for (const claim of claims) entries.push(await this.#moveId(claim));
      const appends = [{ position: 0, logId, count, records }];
      return await ledgers.write({ appends }, entries.flat());
    });
    if (kind === "applied") return;
    throw new ProglogError("not_found", `Topic "${this.logName}" was deleted`);
  }

  /** Returns the new entry of an ID, or none if the ID does not belong to the dead job. */
  async #moveId({ id, record, letter }: IdClaim): Promise<NewEntry[]> {
    const [raftGroup, { signal }] = [this.#raftGroup, this.#call];
    const { replica } = raftGroup;
    const logId = getLogId(this.#log);
    const { ownerId } = locateLog(replica, logId);
    const job = await findLiveJob(raftGroup, { ownerId, id }, signal);
    if (job?.logId !== logId || job.offset !== letter.offset) return [];
    const queue = replica.queues.get({ logId, name: letter.queue });
    const read = (kind: "outcome" | "failure") =>
      queue && readEntry(raftGroup, { ...job, queue, kind }, signal);
    // A copied letter can have the ID and the offset of a job that has not died.
    if (queue && isJobActive(queue, job.offset)) return [];
    if (await read("outcome")) return [];
    const entry = await read("failure");
    const failure = entry && decodeFailure(entry);
    const earlier = queue && findHistory(job, queue);
    const history = failure && {
      ...failure,
      queue: letter.queue,
      attempts: failure.attempts + (earlier?.attempts ?? 0),
    };
    const stamp = { append: 0, record };
    return [createIdEntry(replica, { id, logId, stamp, history })];
  }
}

/** Returns the jobs that have an ID in their headers. */
function listIdClaims(jobs: readonly RetriedLetter[]): IdClaim[] {
  return jobs.flatMap(({ job, letter }, record) => {
    const id = readIdHeader(job);
    return id === undefined ? [] : [{ id, record, letter }];
  });
}

/** Returns an encoded record without the delay that it has, if it is unreadable or not due yet. */
function removeDelay(encoded: Uint8Array, nowMs: number): Uint8Array {
  const record = decodeRecord(encoded, 0);
  const isDue = parseNotBefore(record.headers) <= nowMs &&
    findUnreadableDueTime(record.headers) === undefined;
  if (isDue) return encoded;
  const headers = record.headers.filter(({ name }) =>
    name !== NOT_BEFORE_HEADER
  );
  return encodeRecords([{ ...record, headers }]);
}

/** The outcome of one RequeueLetters request. */
export interface RequeueResult {
  /** The number of requeued jobs, by target log. */
  readonly requeued: Record<string, number>;
  /** The number of records that were skipped because they contain no job, or a replaced one. */
  readonly skipped: number;
  /** The offsets that remain for the next request, if any. */
  readonly next: PageRange | undefined;
}

/**
 * Requeues one batch of unresolved dead letters, and moves the cursor "requeue"
 * past it. The dead jobs of the log's share groups follow the last batch.
 */
export async function requeueLetters(
  raftGroup: RaftGroup,
  { log, range, call, locks }: {
    readonly log: string;
    readonly range: PageRange | undefined;
    readonly call: Call;
    readonly locks: DeadLetterLocks;
  },
): Promise<RequeueResult | Cold> {
  const source = openLog(raftGroup, log, call).state;
  if (range?.from === STORE_PAGE_BASE) {
    return await requeueStoredJobs(raftGroup, { source, range, call });
  }
  const queues = raftGroup.replica.queues.listByLog(source.id);
  for (const queue of range === undefined ? queues : []) {
    if (queue.dead.length > 0) {
      await raftGroup.consumers.queues.open(queue).waitForLetters();
    }
  }
  const hasStoredJobs = queues.some(({ store }) => store.summary.dead > 0);
  // In this part of a requeue, the end of a page is a time.
  const last = hasStoredJobs
    ? { from: STORE_PAGE_BASE, end: Math.floor(raftGroup.clock.wallMs()) }
    : undefined;
  const state = resolveDeadLetterLog(raftGroup, source);
  if (isCold(state)) return state;
  if (state === undefined) return { requeued: {}, skipped: 0, next: last };
  const deadLetterLog = openDeadLetters(raftGroup, state, {
    source: source.name,
    call,
    check: () =>
      checkNotDenied(raftGroup.guard, call.peer, state.name, "consume"),
  });
  if (range === undefined) await deadLetterLog.waitForPublication();
  const end = Math.min(range?.end ?? Infinity, deadLetterLog.log.stableOffset);
  const result = await locks.run(
    state.id,
    () => requeueBatch(raftGroup, { deadLetterLog, end, call }),
  );
  return { ...result, next: result.next ?? last };
}

/** Retries one batch of the jobs that had died in share groups at the time `range.end`. */
async function requeueStoredJobs(
  raftGroup: RaftGroup,
  { source, range, call }: {
    readonly source: LogState;
    readonly range: PageRange;
    readonly call: Call;
  },
): Promise<RequeueResult> {
  const { replica, consumers, guard } = raftGroup;
  guard.authorize(call.peer, source.name, "produce");
  for (const state of replica.queues.listByLog(source.id)) {
    if (state.store.summary.dead === 0) continue;
    checkCursorNotDenied(raftGroup, call.peer, state, "consume");
    const queue = consumers.queues.open(state);
    const { retried, discarded } = await retryOldestStoredJobs(
      raftGroup,
      queue,
      { untilMs: range.end, signal: call.signal },
    );
    if (retried + discarded === 0) continue;
    const requeued = retried > 0 ? { [source.name]: retried } : {};
    return { requeued, skipped: discarded, next: range };
  }
  return { requeued: {}, skipped: 0, next: undefined };
}

/**
 * Returns the log itself if it holds dead letters, or else its dead-letter log.
 */
function resolveDeadLetterLog(
  raftGroup: RaftGroup,
  log: LogState,
): LogState | undefined | Cold {
  const hasDeadLetters = log.name.endsWith(DEAD_LETTER_LOG_SUFFIX) ||
    startsWithDeadLetter(raftGroup, log);
  if (isCold(hasDeadLetters)) return hasDeadLetters;
  if (hasDeadLetters) return log;
  const { logs, queues } = raftGroup.replica;
  const hasQueue = queues.listByLog(log.id).length > 0;
  return findDeadLetterLog(logs, log.name) ?? (hasQueue ? undefined : log);
}

async function requeueBatch(
  raftGroup: RaftGroup,
  { deadLetterLog, end, call }: {
    readonly deadLetterLog: DeadLetterLog;
    readonly end: number;
    readonly call: Call;
  },
): Promise<RequeueResult> {
  const parentLog = findParentLog(raftGroup.replica, deadLetterLog.name);
  let batch: JobBatch | undefined;
  let skipped = 0;
  let readBytes = 0;
  let from = end;
  for await (const entry of deadLetterLog.scanUnresolved(0, end)) {
    const { letter } = entry;
    const targetLog = letter && findTargetLog(raftGroup, letter, parentLog);
    const targetsOtherLog = batch && targetLog && targetLog !== batch.logName;
    const isFull = batch?.isFull || readBytes >= BATCH_THRESHOLD_BYTES;
    if (targetsOtherLog || (isFull && (letter || entry.isForeign))) {
      from = entry.offset;
      break;
    }
    readBytes += entry.sizeBytes;
    if (entry.isForeign) skipped += 1;
    if (letter === undefined || targetLog === undefined) continue;
    batch ??= new JobBatch(raftGroup, targetLog, call);
    const logId = raftGroup.replica.logs.findId(targetLog);
    if (logId !== undefined) {
      checkCursorNotDenied(
        raftGroup,
        call.peer,
        { logId, name: letter.queue },
        "consume",
      );
    }
    const job = await deadLetterLog.readJob(letter);
    if (await batch.isReplaced(job, letter)) {
      skipped += 1;
      continue;
    }
    const rejectionReason = batch.add(job, letter);
    if (job === undefined) skipped += 1;
    else if (rejectionReason !== undefined) {
      // Do not skip an oversized job: it can be requeued once the limit is
      // raised.
      if (batch.count === 0) throw requeueError(letter, rejectionReason);
      from = entry.offset;
      break;
    }
  }
  const requeued = batch?.count ? { [batch.logName]: batch.count } : {};
  // Skipping a record also resolves it, so a reader may not.
  if (batch === undefined && skipped > 0) {
    const { name } = parentLog ?? deadLetterLog;
    raftGroup.guard.authorize(call.peer, name, "produce");
  }
  // A full table must fail the request before any job is appended.
  if (from > 0) await ensureCursor(raftGroup, deadLetterLog, call);
  await batch?.retry();
  await moveCursor(raftGroup, deadLetterLog, from);
  return { requeued, skipped, next: from < end ? { from, end } : undefined };
}

function requeueError(
  letter: StoredDeadLetter,
  rejectionReason: string,
): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot requeue job ${letter.offset}: ${rejectionReason}. Raise the limit, or discard the job`,
  );
}

/**
 * Returns the log to which a dead letter is requeued. The name stored in it is
 * stale after a rename, so that name is used only for dead letters that were
 * copied from another log.
 */
function findTargetLog(
  { replica: { logs, queues } }: RaftGroup,
  letter: StoredDeadLetter,
  parentLog: LogState | undefined,
): string {
  if (parentLog === undefined) return parseLogName(letter.log);
  const belongsToParent = logs.findId(letter.log) === undefined ||
    queues.get({ logId: parentLog.id, name: letter.queue }) !== undefined;
  return belongsToParent ? parentLog.name : letter.log;
}

/** Advances the requeue cursor. Unlike a commit, a reset succeeds while a reader holds it. */
async function moveCursor(
  raftGroup: RaftGroup,
  deadLetterLog: DeadLetterLog,
  offset: number,
): Promise<void> {
  const ref = { logId: deadLetterLog.id, name: REQUEUE_CURSOR };
  const cursor = raftGroup.replica.cursors.get(ref);
  if (offset <= (cursor?.offset ?? 0)) return;
  await changeCursor(raftGroup, { kind: "reset", ...ref, offset });
}

/** Creates the requeue cursor at the start of the log, unless it exists. */
async function ensureCursor(
  raftGroup: RaftGroup,
  deadLetterLog: DeadLetterLog,
  call: Call,
): Promise<void> {
  const ref = { logId: deadLetterLog.id, name: REQUEUE_CURSOR };
  if (raftGroup.replica.cursors.get(ref) !== undefined) return;
  const bytes = encodeCursorCommand({
    kind: "put",
    ...ref,
    offset: deadLetterLog.log.lowestOffset,
    holdBytesMax: undefined,
    createdBy: call.peer.subject,
  });
  await executeCommand(
    raftGroup.replica,
    { section: CURSORS, bytes },
    "internal",
  );
}
