/**
 * The work queue section of the replicated state. A queue extends a cursor: all
 * jobs below the cursor's offset are finished, and this section stores the
 * finished jobs above it, the failed jobs awaiting a retry, the dead letters
 * not yet written to the dead-letter log, and the workers. Only the leader
 * knows which worker holds which job.
 *
 * Invariants:
 * 1. A queue exists only while its cursor keeps the epoch that it was given
 *    when the queue was created. After the cursor is reset, the leader
 *    recreates the queue.
 * 2. An offset never leaves `finished`. That includes the offsets of the jobs that
 *    have left for the queue's store (job_states.ts), so use `isJobActive`.
 * 3. Dead letters are numbered in order of failure and written in that order.
 */
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { QUEUE_REASONS_MAX, QUEUE_WORKERS_MAX } from "../../limits.ts";
import { capitalize } from "../../text/vocabulary.ts";
import { TABLE_LIMIT_KIND } from "../tables.ts";
import type { Steps } from "../../timing/steps.ts";
import type { CursorRef } from "../cursors/cursor_commands.ts";
import type { Cursors } from "../cursors/cursors.ts";
import { isInternalCursor } from "./dead_letter_log.ts";
import { OffsetRuns } from "./offset_runs.ts";
import {
  decodeQueueCommand,
  type Outcome,
  type QueueCommand,
  type QueueSettings,
} from "./queue_commands.ts";
import { QueuePauses, type QueuePausesParts } from "./queue_pauses.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import { type Holdings, SubjectCounts } from "../subject_counts.ts";
import {
  countStoredJobs,
  createStoreState,
  type ReturnedJob,
  type StoreChange,
  StoreSection,
  type StoreState,
} from "./store_state.ts";
import { describeQueueName } from "../logs/log_descriptions.ts";

/** The settings of a new queue. */
export const QUEUE_DEFAULTS: QueueSettings = {
  attemptsMax: 5,
  retryMs: 1_000,
  isByKey: false,
};

/** A failed job that is waiting for its next attempt. */
export interface FailedJob {
  /** Number of failed attempts so far. */
  readonly attempts: number;
  /** Time of the next attempt in milliseconds since the Unix epoch. */
  readonly dueMs: number;
  /** The reason for the last failure, or empty if it was not stored. */
  readonly reason: string;
}

/** A job that has failed permanently and is not yet in the dead-letter log. */
export interface DeadJob {
  /** The dead letter's sequence number within the queue, starting at 1. */
  readonly letterNumber: number;
  readonly offset: number;
  readonly attempts: number;
  readonly reason: string;
}

/** The replicated state of one work queue. */
export interface QueueState extends CursorRef, QueueSettings {
  /** The epoch that the cursor was given when the queue was created. */
  readonly epoch: number;
  /**
   * Whether only subjects that may merely read the topic have opened the queue. A private
   * queue does not hold back retention, and a replacement needs no permission on it.
   */
  readonly isPrivate: boolean;
  /** The offsets that have left the main line: those of ended and of parked jobs. */
  readonly finished: OffsetRuns;
  /** The active jobs awaiting a retry, by offset. */
  readonly failed: ReadonlyMap<number, FailedJob>;
  /** The dead letters that have yet to be written, in order. */
  readonly dead: readonly DeadJob[];
  /** The offsets of the jobs in `dead`. */
  readonly deadOffsets: ReadonlySet<number>;
  /** Number of jobs that were deleted from the log before they were done. */
  readonly deletedCount: number;
  /** Total number of dead letters since the queue was created. */
  readonly deadLetterCount: number;
  /** The lease duration of each worker in milliseconds, by name. */
  readonly workers: ReadonlyMap<string, number>;
  readonly store: Readonly<StoreState>;
}

/** The other replicated state that `Queues` reads. */
export interface QueuesParts extends Pick<QueuePausesParts, "listPartitions"> {
  /** Returns the maximum number of queues. */
  readonly getCapacity: () => number;
  /** Reports whether the store of a new queue starts at its cursor (`Rules.hasJobStores`). */
  readonly hasStores: () => boolean;
}

/** The mutable form of `QueueState`. */
interface Queue extends QueueState {
  isPrivate: boolean;
  attemptsMax: number;
  retryMs: number;
  isByKey: boolean;
  readonly failed: Map<number, FailedJob>;
  /** Number of jobs in `failed` whose failure reason is stored. */
  storedReasonCount: number;
  readonly dead: DeadJob[];
  readonly deadOffsets: Set<number>;
  deletedCount: number;
  deadLetterCount: number;
  readonly workers: Map<string, number>;
  readonly store: StoreState;
}

/** The work queues of a Raft group. */
export class Queues implements TableSection {
  /** The paused queues. They are stored in a separate section. */
  readonly pauses: QueuePauses;
  /** The section that encodes the state of the queues' stores. */
  readonly stores: StoreSection = new StoreSection({
    find: (ref) => this.#queues.get(queueKey(ref)),
    list: () => this.#queues.values(),
  });
  readonly #cursors: Cursors;
  /** The queues, in creation order. */
  #queues = new Map<string, Queue>();
  /** The queues of each log, in creation order. */
  #queuesByLog = new Map<LogId, Set<Queue>>();
  /** The queues that `removeOrphaned` has to check. */
  #uncheckedQueues = new Set<Queue>();
  #holdings = new SubjectCounts();
  /** The subject that each queue counts against, because its cursor is deleted first. */
  #creators = new WeakMap<Queue, string>();
  readonly #parts: QueuesParts;
  #isUsed = false;

  /** Creates an empty section. `cursors` must reflect the same applied entry. */
  constructor(cursors: Cursors, parts: QueuesParts) {
    this.pauses = new QueuePauses({
      hasQueue: (ref) => this.get(ref) !== undefined,
      hasCursor: (ref) => cursors.get(ref) !== undefined,
      listPartitions: parts.listPartitions,
    });
    this.#cursors = cursors;
    this.#parts = parts;
    cursors.onEpochEnded = (ref) => {
      const queue = this.#queues.get(queueKey(ref));
      if (queue !== undefined) this.#uncheckedQueues.add(queue);
    };
  }

  /** The number of queues by the creator of their cursor. */
  get holdings(): Holdings {
    return this.#holdings;
  }

  /** The number of queues. */
  get size(): number {
    return this.#queues.size;
  }

  /** Whether the section has ever received a command. */
  get isUsed(): boolean {
    return this.#isUsed;
  }

  /** Whether any queue is private. */
  get hasPrivateQueue(): boolean {
    return this.#queues.values().some(({ isPrivate }) => isPrivate);
  }

  /** Marks the section as used, as if it had received a command. */
  markUsed(): void {
    this.#isUsed = true;
  }

  /** Returns a queue, or undefined if it does not exist. */
  get(ref: CursorRef): QueueState | undefined {
    return this.#queues.get(queueKey(ref));
  }

  /** Returns all queues in creation order. */
  values(): Iterable<QueueState> {
    return this.#queues.values();
  }

  /** Returns the queues of one log. */
  listByLog(logId: LogId): QueueState[] {
    return [...this.#queuesByLog.get(logId) ?? []];
  }

  /**
   * Executes a queue command. The response is the epoch as a varint for "open",
   * and empty otherwise.
   */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    this.#isUsed = true;
    try {
      const command = decodeQueueCommand(bytes);
      if (command.kind === "open") return this.#open(command, entry);
      const queue = this.#queues.get(queueKey(command));
      if (queue === undefined) return notFoundResult(command);
      if (queue.epoch !== command.epoch) return fencedResult(command);
      return this.#modify(queue, command, entry);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  #open(
    command: Extract<QueueCommand, { kind: "open" }>,
    entry: CommittedEntry,
  ): CommandResult {
    const existing = this.#queues.get(queueKey(command));
    const capacity = this.#parts.getCapacity();
    if (existing === undefined && this.size >= capacity) {
      const message = `Cannot create ${
        describeQueueName(command.name)
      }: the limit of ${capacity} queues has been reached`;
      return { ok: false, reason: "too_large", message };
    }
    const queue = existing ?? this.#create(command, entry);
    if ("ok" in queue) return queue;
    queue.isPrivate &&= command.isPrivate === true;
    queue.attemptsMax = command.attemptsMax ?? queue.attemptsMax;
    queue.retryMs = command.retryMs ?? queue.retryMs;
    queue.isByKey = command.isByKey ?? queue.isByKey;
    const response = new ByteWriter();
    response.varint(queue.epoch);
    return { ok: true, response: response.finish().slice() };
  }

  #create(
    command: Extract<QueueCommand, { kind: "open" }>,
    entry: CommittedEntry,
  ): Queue | Extract<CommandResult, { ok: false }> {
    const isNewCursor = this.#cursors.get(command) === undefined;
    const cursor = this.#cursors.assignToQueue(command, entry);
    if ("ok" in cursor) return cursor;
    const { logId, name } = command;
    if (isNewCursor) this.pauses.inherit({ logId, name });
    const queue: Queue = {
      ...{ logId, name, ...QUEUE_DEFAULTS, epoch: cursor.epoch },
      isPrivate: command.isPrivate === true,
      finished: new OffsetRuns(cursor.offset),
      failed: new Map(),
      storedReasonCount: 0,
      dead: [],
      deadOffsets: new Set(),
      deletedCount: 0,
      deadLetterCount: 0,
      workers: new Map(),
      store: createStoreState(this.#parts.hasStores() ? cursor.offset : 0),
    };
    this.#add(queue);
    return queue;
  }

  #add(queue: Queue): void {
    const queues = this.#queuesByLog.get(queue.logId) ?? new Set();
    this.#queuesByLog.set(queue.logId, queues.add(queue));
    this.#queues.set(queueKey(queue), queue);
    const creator = this.#cursors.get(queue)?.createdBy ?? "";
    this.#creators.set(queue, creator);
    this.#holdings.add(creator, 1);
  }

  #modify(
    queue: Queue,
    command: Exclude<QueueCommand, { kind: "open" }>,
    { appendTimeMs }: CommittedEntry,
  ): CommandResult {
    switch (command.kind) {
      case "settle":
        for (const outcome of command.outcomes) applyOutcome(queue, outcome);
        break;
      case "buried":
        finishDeadJobs(queue, command.letterNumber);
        queue.store.firstIndexedLetter = undefined;
        break;
      case "join":
        if (
          queue.workers.size >= QUEUE_WORKERS_MAX &&
          !queue.workers.has(command.worker)
        ) return tooManyWorkersResult(queue);
        queue.workers.set(command.worker, command.leaseMs);
        break;
      case "leave":
        queue.workers.delete(command.worker);
        break;
      case "reserve":
        queue.store.assignedEnd = Math.max(
          queue.store.assignedEnd ?? 0,
          command.endOffset,
        );
        break;
    }
    const { floor } = queue.finished;
    this.#cursors.advanceQueue(queue, {
      offset: floor,
      advancedAtMs: appendTimeMs,
    });
    return SUCCESS;
  }

  /** Marks a job of an existing queue as done, for an atomic write. */
  completeJob(
    job: CursorRef & { readonly epoch: number; readonly offset: number },
    entry: CommittedEntry,
  ): void {
    const outcomes = [{ kind: "done", offset: job.offset, count: 1 }] as const;
    const queue = this.#queues.get(queueKey(job))!;
    this.#modify(queue, { ...job, kind: "settle", outcomes }, entry);
  }

  /**
   * Reports whether an atomic write may change a store. A version may be skipped,
   * because an operator can accept the loss of a command.
   */
  mayChangeStore(change: StoreChange): boolean {
    const queue = this.get(change);
    return queue?.epoch === change.epoch &&
      change.summary.version > queue.store.summary.version &&
      change.letterCount <= queue.dead.length &&
      change.parked.every((offset) => isJobActive(queue, offset));
  }

  /**
   * Changes the store of an existing queue, for an atomic write. `letterOffset` is the
   * offset of the write's first record.
   */
  changeStore(
    change: StoreChange,
    entry: CommittedEntry,
    letterOffset: number | undefined,
  ): void {
    const queue = this.#queues.get(queueKey(change))!;
    const { store } = queue;
    moveJobs(queue, change);
    const lastLetter = queue.dead[change.letterCount - 1];
    if (lastLetter !== undefined) {
      finishDeadJobs(queue, lastLetter.letterNumber);
      store.indexedLetterCount += change.letterCount;
      store.firstIndexedLetter ??= letterOffset;
    }
    this.#modify(queue, { ...change, kind: "settle" }, entry);
  }

  /** Removes the queues whose cursor was reset or deleted. */
  removeOrphaned(): void {
    for (const queue of this.#uncheckedQueues) {
      if (!this.#isOrphaned(queue)) continue;
      this.#queues.delete(queueKey(queue));
      const queues = this.#queuesByLog.get(queue.logId)!;
      queues.delete(queue);
      if (queues.size === 0) this.#queuesByLog.delete(queue.logId);
      this.#holdings.add(this.#creators.get(queue)!, -1);
    }
    this.#uncheckedQueues.clear();
    this.pauses.removeOrphaned();
  }

  #isOrphaned(queue: Queue): boolean {
    return this.#cursors.get(queue)?.epoch !== queue.epoch;
  }

  /**
   * Prepares the section for a backup by removing all workers and the queues
   * without a cursor. Call it after `Cursors.retainLogs`.
   */
  prepareBackup(): void {
    this.removeOrphaned();
    this.#isUsed = this.size > 0;
    for (const { workers, store } of this.#queues.values()) {
      workers.clear();
      store.assignedEnd = undefined;
    }
  }

  /**
   * Encodes the section:
   * ```
   * count | count x { log | name | epoch | attempts | retry in ms | by key u8 |
   *   finished (offset_runs.ts) | letters |
   *   count | count x { offset | attempts | due in ms } |            failed
   *   count | count x { letter | offset | attempts | reason } |      dead
   *   count | count x { worker | lease in ms } } |
   * count x { deleted jobs | a reason for each failed job } |         history
   * count x { private u8 }
   * ```
   * Numbers are varints. The section is empty until it is first used. The history
   * is omitted while it is empty, and the last part unless a queue is private.
   * The layout is permanent.
   */
  *write(writer: ByteWriter): Steps {
    if (!this.#isUsed) return;
    writer.varint(this.size);
    let hasHistory = false;
    for (const queue of this.#queues.values()) {
      yield* writeQueue(writer, queue);
      hasHistory ||= queue.deletedCount + queue.storedReasonCount > 0;
      yield;
    }
    const { hasPrivateQueue } = this;
    if (!hasHistory && !hasPrivateQueue) return;
    for (const queue of this.#queues.values()) {
      yield* writeHistory(writer, queue);
    }
    if (!hasPrivateQueue) return;
    for (const queue of this.#queues.values()) {
      writer.u8(Number(queue.isPrivate));
    }
  }

  *read(bytes: Uint8Array): Steps {
    this.#isUsed = true;
    const reader = new ByteReader(bytes, "the queues of a group");
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const queue = yield* readQueue(reader);
      this.#add(queue);
      if (this.#isOrphaned(queue)) this.#uncheckedQueues.add(queue);
      yield;
    }
    if (!reader.isAtEnd) {
      for (const queue of this.#queues.values()) {
        yield* readHistory(reader, queue);
      }
    }
    if (!reader.isAtEnd) {
      for (const queue of this.#queues.values()) {
        queue.isPrivate = reader.u8() === 1;
      }
    }
    reader.end();
  }

  adopt(source: Queues): void {
    this.#queues = source.#queues;
    this.#queuesByLog = source.#queuesByLog;
    this.#uncheckedQueues = source.#uncheckedQueues;
    this.#holdings = source.#holdings;
    this.#creators = source.#creators;
    this.#isUsed = source.#isUsed;
  }
}

const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };

/** Reports whether a queue holds back its topic's retention, and constrains its producers. */
export function bindsTopic(queue: QueueState): boolean {
  return !queue.isPrivate && !isInternalCursor(queue);
}

/** Reports whether a job can run and end: it is open, and does not wait in the store. */
export function isJobActive(queue: QueueState, offset: number): boolean {
  if (queue.deadOffsets.has(offset)) return false;
  return !queue.finished.has(offset) ||
    queue.store.returned.get(offset)?.isOpen === true;
}

/** Returns the number of a queue's open jobs, given the number of records from its cursor on. */
export function countOpenJobs(
  queue: QueueState | undefined,
  recordCount: number,
): number {
  if (queue === undefined) return recordCount;
  const mainCount = Math.max(0, recordCount - queue.finished.countAboveFloor);
  return mainCount + countStoredJobs(queue.store);
}

/** Moves the jobs of a change into and out of the store. */
function moveJobs(queue: Queue, change: StoreChange): void {
  const { store, finished } = queue;
  store.summary = change.summary;
  for (const offset of change.parked) {
    finished.add({ start: offset, end: offset + 1 });
    deleteFailed(queue, offset);
    setReturned(store, offset, undefined);
  }
  for (const offset of change.forgotten) setReturned(store, offset, undefined);
  for (const { offset, position } of change.copied) {
    const isOpen = store.returned.get(offset)?.isOpen ?? !finished.has(offset);
    finished.add({ start: offset, end: offset + 1 });
    setReturned(store, offset, { position, isOpen });
  }
  for (const { offset, position, failure } of change.returned) {
    setReturned(store, offset, { position, isOpen: true });
    if (failure !== undefined) setFailed(queue, offset, failure);
  }
}

/** Sets or removes the row of a returned job. */
function setReturned(
  store: StoreState,
  offset: number,
  job: ReturnedJob | undefined,
): void {
  if (store.returned.get(offset)?.isOpen === false) store.endedCount -= 1;
  if (job?.isOpen === false) store.endedCount += 1;
  if (job === undefined) store.returned.delete(offset);
  else store.returned.set(offset, job);
}

/** Applies the outcome of a job, or of a range of jobs, to a queue. */
function applyOutcome(queue: Queue, outcome: Outcome): void {
  const { offset } = outcome;
  if ("count" in outcome) {
    // The deletion of records does not affect the copies in the store.
    if (outcome.kind === "deleted") recordDeletedJobs(queue, outcome);
    else endReturnedJobs(queue, offset, outcome.count);
    return finishJobs(queue, offset, outcome.count);
  }
  if (!isJobActive(queue, offset)) return;
  if (outcome.kind === "dropped") {
    queue.deletedCount += 1;
    endReturnedJobs(queue, offset, 1);
    return finishJobs(queue, offset, 1);
  }
  const { attempts, reason } = outcome;
  if (outcome.kind === "retry") {
    return setFailed(queue, offset, { attempts, dueMs: outcome.dueMs, reason });
  }
  deleteFailed(queue, offset);
  queue.deadLetterCount += 1;
  queue.dead.push({
    letterNumber: queue.deadLetterCount,
    offset,
    attempts,
    reason,
  });
  queue.deadOffsets.add(offset);
}

/**
 * Adds the unfinished jobs of a range to `deletedCount`, except for pending
 * dead letters.
 */
function recordDeletedJobs(
  queue: Queue,
  { offset, count }: { readonly offset: number; readonly count: number },
): void {
  const { finished, deadOffsets } = queue;
  const end = offset + count;
  const deadCount = [...deadOffsets]
    .filter((jobOffset) =>
      jobOffset >= offset && jobOffset < end && !finished.has(jobOffset)
    ).length;
  queue.deletedCount += finished.countOpenBelow(end) -
    finished.countOpenBelow(offset) - deadCount;
}

/**
 * Finishes the jobs whose dead letters, up to number `lastLetterNumber`, have
 * been written.
 */
function finishDeadJobs(queue: Queue, lastLetterNumber: number): void {
  const { dead, deadOffsets } = queue;
  const index = dead.findIndex((job) => job.letterNumber > lastLetterNumber);
  for (const { offset } of dead.splice(0, index === -1 ? Infinity : index)) {
    deadOffsets.delete(offset);
    endReturnedJobs(queue, offset, 1);
    finishJobs(queue, offset, 1);
  }
}

/** Marks the returned jobs of a range as ended. */
function endReturnedJobs({ store }: Queue, from: number, count: number): void {
  for (const offset of listKeys(store.returned, from, count)) {
    const { position } = store.returned.get(offset)!;
    setReturned(store, offset, { position, isOpen: false });
  }
}

/** Marks a range of jobs as finished and discards their pending retries. */
function finishJobs(queue: Queue, from: number, count: number): void {
  queue.finished.add({ start: from, end: from + count });
  for (const offset of listKeys(queue.failed, from, count)) {
    if (!queue.store.returned.get(offset)?.isOpen) deleteFailed(queue, offset);
  }
}

/** Returns the keys of a map that are in a range of any size. */
function listKeys(
  map: ReadonlyMap<number, unknown>,
  from: number,
  count: number,
): number[] {
  const end = from + count;
  if (count > map.size) {
    return [...map.keys()].filter((key) => key >= from && key < end);
  }
  const keys: number[] = [];
  for (let key = from; key < end; key++) if (map.has(key)) keys.push(key);
  return keys;
}

function setFailed(queue: Queue, offset: number, job: FailedJob): void {
  if (queue.failed.get(offset)?.reason) queue.storedReasonCount -= 1;
  const reason = queue.storedReasonCount < QUEUE_REASONS_MAX ? job.reason : "";
  if (reason !== "") queue.storedReasonCount += 1;
  queue.failed.set(offset, { ...job, reason });
}

function deleteFailed(queue: Queue, offset: number): void {
  if (queue.failed.get(offset)?.reason) queue.storedReasonCount -= 1;
  queue.failed.delete(offset);
}

function* writeHistory(writer: ByteWriter, queue: Queue): Steps {
  writer.varint(queue.deletedCount);
  yield;
  for (const { reason } of queue.failed.values()) {
    // Most reasons in a large queue are empty, and writing the length byte
    // directly is faster.
    if (reason === "") writer.u8(0);
    else writer.text(reason);
    yield;
  }
}

function* readHistory(reader: ByteReader, queue: Queue): Steps {
  queue.deletedCount = reader.varint();
  yield;
  for (const [offset, job] of queue.failed) {
    const reason = reader.text();
    if (reason !== "") setFailed(queue, offset, { ...job, reason });
    yield;
  }
}

function* writeQueue(writer: ByteWriter, queue: Queue): Steps {
  writer.varint(queue.logId);
  writer.text(queue.name);
  writer.varint(queue.epoch);
  writer.varint(queue.attemptsMax);
  writer.varint(queue.retryMs);
  writer.u8(Number(queue.isByKey));
  yield* queue.finished.write(writer);
  writer.varint(queue.deadLetterCount);
  writer.varint(queue.failed.size);
  for (const [offset, { attempts, dueMs }] of queue.failed) {
    writer.varint(offset);
    writer.varint(attempts);
    writer.varint(dueMs);
    yield;
  }
  writer.varint(queue.dead.length);
  for (const { letterNumber, offset, attempts, reason } of queue.dead) {
    writer.varint(letterNumber);
    writer.varint(offset);
    writer.varint(attempts);
    writer.text(reason);
    yield;
  }
  writer.varint(queue.workers.size);
  for (const [worker, leaseMs] of queue.workers) {
    writer.text(worker);
    writer.varint(leaseMs);
    yield;
  }
}

function* readQueue(reader: ByteReader): Steps<Queue> {
  const logId = reader.varint() as LogId;
  const name = reader.text();
  const epoch = reader.varint();
  const attemptsMax = reader.varint();
  const retryMs = reader.varint();
  const isByKey = reader.u8() === 1;
  const finished = yield* OffsetRuns.read(reader);
  const deadLetterCount = reader.varint();
  const failed = new Map<number, FailedJob>();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const offset = reader.varint();
    const attempts = reader.varint();
    failed.set(offset, { attempts, dueMs: reader.varint(), reason: "" });
    yield;
  }
  const dead: DeadJob[] = [];
  const deadOffsets = new Set<number>();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const letterNumber = reader.varint();
    const offset = reader.varint();
    const attempts = reader.varint();
    dead.push({ letterNumber, offset, attempts, reason: reader.text() });
    deadOffsets.add(offset);
    yield;
  }
  const workers = new Map<string, number>();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const worker = reader.text();
    workers.set(worker, reader.varint());
    yield;
  }
  const settings = { attemptsMax, retryMs, isByKey };
  const jobs = {
    finished,
    deadLetterCount,
    failed,
    dead,
    deadOffsets,
  };
  const history = { storedReasonCount: 0, deletedCount: 0 };
  const others = { workers, store: createStoreState(), isPrivate: false };
  return { logId, name, epoch, ...settings, ...jobs, ...history, ...others };
}

/** Returns the map key of a queue. */
function queueKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function notFoundResult({ name }: CursorRef): CommandResult {
  const message = `${capitalize(describeQueueName(name))} does not exist`;
  return { ok: false, reason: "not_found", message };
}

function fencedResult({ name }: CursorRef): CommandResult {
  const message = `${capitalize(describeQueueName(name))} was reset`;
  return { ok: false, reason: "fenced", message };
}

function tooManyWorkersResult({ name }: CursorRef): CommandResult {
  const message = `${
    capitalize(describeQueueName(name))
  } has reached the limit of ${QUEUE_WORKERS_MAX} workers. Stop some, and raise the concurrency of the others`;
  const details = { kind: TABLE_LIMIT_KIND } as const;
  return { ok: false, reason: "too_large", message, details };
}

/**
 * Reports whether a job with a row in `failed` is known to be between two attempts. A job
 * that an operator has only made due has such a row, too.
 */
export function hasStarted(
  { attempts, dueMs }: Pick<FailedJob, "attempts" | "dueMs">,
  nowMs: number,
): boolean {
  return attempts > 0 || dueMs > nowMs;
}
