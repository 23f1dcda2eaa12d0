/**
 * One work queue at the leader: reads jobs from the log, hands them to workers, and
 * writes what became of them. Only this object knows which worker has which job; a
 * new leader first hears what the workers of the last one still have.
 *
 * 1. A result counts once a majority has it: then the next job of the key may start.
 * 2. Nothing is handed out while a worker of an earlier leader may still have jobs:
 *    until each has come back, or its lease has ended.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import {
  type Assignment,
  JobDispatch,
} from "../../../core/cluster/job_dispatch.ts";
import {
  encodeQueueCommand,
  type Outcome,
  outcomeBytesMax,
} from "../../../core/cluster/queue_commands.ts";
import { QUEUES, type QueueState } from "../../../core/cluster/queues.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { offset as offsetOf } from "../../../core/ids.ts";
import { notBeforeIn } from "../../../core/log/job_headers.ts";
import {
  COMMAND_BYTES_MAX,
  QUEUE_DELAYED_JOBS_MAX,
  QUEUE_OPEN_JOBS_MAX,
} from "../../../core/limits.ts";
import { decodeRecord, RecordCursor } from "../../../core/log/record_walk.ts";
import {
  executed,
  type Group,
  readOne,
  type RecordBatch,
  type ServedLog,
} from "../group.ts";
import { DeadLetters } from "./dead_letters.ts";

/** How long a worker whose connection broke may take to come back with its jobs. */
const RECLAIM_MS = 200;
const RETRY_MAX_MS = 3_600_000;
export const LEASE_DEFAULT_MS = 10_000;
/** Read from the log at a time. */
const SCAN_BYTES = 256 * 1024;
/** Read without a pause for others. */
const SCANS_MAX = 16;
/** Jobs that are handed out at a time; a larger one goes too. */
const MESSAGE_BYTES = 1024 * 1024;
/** Timers of the wall clock look again: it may jump. */
const SLEEP_MAX_MS = 60_000;
/** Delay before a record that was damaged or missing is read again. */
const REREAD_MS = 1_000;

export interface HandedJob {
  readonly offset: number;
  readonly attempt: number;
  readonly isRepeated: boolean;
  readonly appendTimeMs: number;
  /** With its tag and length. */
  readonly record: Uint8Array;
}

/** The way to a worker, as long as one call of it lasts. */
export interface WorkerLink {
  readonly give: (jobs: readonly HandedJob[]) => void;
  readonly end: (reason: ProglogError) => void;
}

export interface HeldJob {
  readonly offset: number;
  readonly attempt: number;
}

export type JobResult = HeldJob & {
  readonly outcome: "done" | "retry" | "dead" | "released";
  readonly retryAfterMs?: number | undefined;
  readonly reason?: string | undefined;
};

interface Worker {
  readonly name: string;
  leaseMs: number;
  heardMs: number;
  link: WorkerLink | undefined;
  /** Ends what it has if it is not heard in time. */
  cancel: () => void;
}

export interface LeaderQueueParts {
  readonly ref: CursorRef;
  readonly epoch: number;
  readonly logName: string;
  readonly log: ServedLog;
  /** A log by its name. */
  readonly logOf: (name: string) => ServedLog | undefined;
  readonly group: Group;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Since when this node leads, on the monotonic clock. */
  readonly ledSinceMs: number;
  readonly onEnd: () => void;
}

export class LeaderQueue {
  readonly #parts: LeaderQueueParts;
  readonly #dispatch: JobDispatch;
  readonly #letters: DeadLetters;
  readonly #workers = new Map<string, Worker>();
  /** Jobs from here on were not read yet. */
  #scanFrom = 0;
  /** Below it a worker of an earlier leader may have had a job. */
  readonly #oldEnd: number;
  /** Workers that the replicated state is about to have, or to have no more. */
  readonly #joining = new Set<string>();
  readonly #leaving = new Set<string>();
  /** All workers of earlier leaders came back, or their leases have ended. */
  #hasBegun = false;
  #outcomes: Outcome[] = [];
  /** Settled with all of `#outcomes`. */
  #written = Promise.withResolvers<void>();
  #isWriting = false;
  #isWaitingForRecords = false;
  /** Whether the last scan met a record that cannot be read now. */
  #isScanPaused = false;
  #cancelTimer: () => void = () => undefined;
  readonly #over = new AbortController();

  constructor(parts: LeaderQueueParts) {
    this.#parts = parts;
    const state = this.#state;
    this.#dispatch = new JobDispatch({ isByKey: state?.isByKey ?? false });
    this.#oldEnd = state?.workers.size ? parts.log.nextOffset : 0;
    this.#letters = new DeadLetters({
      ...parts,
      letters: () => this.#state?.dead ?? [],
      onBuried: (offset) => {
        this.#dispatch.finish(offset);
        this.#pump();
      },
    });
    this.#letters.bury();
  }

  get #state(): QueueState | undefined {
    const { group, ref, epoch } = this.#parts;
    const state = group.queues.get(ref);
    return state?.epoch === epoch ? state : undefined;
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  get epoch(): number {
    return this.#parts.epoch;
  }

  /** What only the leader knows of it. */
  facts(firstOpen: number) {
    return {
      workers: this.#workers.size,
      running: this.#dispatch.runningCount,
      oldestWorker: this.#dispatch.workerOf(firstOpen) ?? "",
    };
  }

  /** How many jobs a worker has; undefined where it has not joined. */
  runningOf(name: string): number | undefined {
    return this.#workers.has(name) ? this.#dispatch.runningOf(name) : undefined;
  }

  /**
   * A worker comes, or comes again on another connection. Resolves with those of its
   * jobs that it may not keep, and those whose result is known.
   */
  async join(name: string, { capacity, leaseMs, holding, link }: {
    readonly capacity: number;
    /** Default: as an earlier leader knew it. */
    readonly leaseMs?: number;
    readonly holding: readonly HeldJob[];
    /** Undefined: it returns results, and takes no jobs now. */
    readonly link: WorkerLink | undefined;
  }): Promise<{ readonly lost: number[]; readonly settled: number[] }> {
    return await this.#join(name, {
      ...{ capacity, holding, link },
      leaseMs: leaseMs ?? this.#state?.workers.get(name) ?? LEASE_DEFAULT_MS,
    });
  }

  async #join(name: string, { capacity, leaseMs, holding, link }: {
    readonly capacity: number;
    readonly leaseMs: number;
    readonly holding: readonly HeldJob[];
    readonly link: WorkerLink | undefined;
  }): Promise<{ readonly lost: number[]; readonly settled: number[] }> {
    const isKnown = this.#state?.workers.get(name) === leaseMs &&
      !this.#leaving.has(name);
    this.#joining.add(name);
    try {
      if (!isKnown) {
        await this.#execute({ kind: "join", worker: name, leaseMs });
      }
      if (this.isOver) throw isIdle();
      this.#register({ name, leaseMs, link });
    } finally {
      this.#joining.delete(name);
    }
    this.#dispatch.join(name, capacity);
    const answer = this.#claim(name, holding);
    // After the caller has told the worker what it may keep.
    this.#parts.scheduler.after(0, () => this.#pump());
    return answer;
  }

  #register(
    { name, leaseMs, link }: Pick<Worker, "name" | "leaseMs" | "link">,
  ): void {
    const nowMs = this.#parts.clock.monotonicMs();
    const known = this.#workers.get(name);
    known?.cancel();
    known?.link?.end(cameAgain(name));
    const worker: Worker = {
      ...{ name, leaseMs, heardMs: nowMs, link },
      cancel: () => undefined,
    };
    this.#workers.set(name, worker);
    this.#watch(worker);
  }

  #claim(name: string, holding: readonly HeldJob[]) {
    const lost: number[] = [];
    const settled: number[] = [];
    const end = this.#parts.log.nextOffset;
    for (const { offset, attempt } of holding) {
      const state = this.#state;
      const failures = state?.failed.get(offset)?.attempts ?? 0;
      const isSettled = state?.finished.has(offset) || failures >= attempt ||
        state?.dead.some((job) => job.offset === offset);
      if (isSettled) settled.push(offset);
      else if (offset >= end || !this.#dispatch.claim(name, offset)) {
        lost.push(offset);
      }
    }
    // Its results may follow at once.
    while (this.#dispatch.lastClaim >= this.#scanFrom && this.#scan());
    return { lost, settled };
  }

  /** The worker lives. */
  heard(name: string): void {
    const worker = this.#workers.get(name);
    if (worker !== undefined) {
      worker.heardMs = this.#parts.clock.monotonicMs();
    }
  }

  /**
   * A call of a worker is over. "done": it has no jobs any more. "broken": its process
   * has ended, most likely. "unknown": something between broke, or it takes jobs by
   * single calls.
   */
  left(
    name: string,
    link: WorkerLink,
    how: "done" | "broken" | "unknown",
  ): void {
    const worker = this.#workers.get(name);
    if (worker?.link !== link || this.isOver) return;
    worker.link = undefined;
    this.#dispatch.join(name, 0);
    if (how === "unknown") return;
    worker.cancel();
    if (how === "done") return this.#dismiss(worker, "released");
    worker.cancel = this.#parts.scheduler.after(
      RECLAIM_MS,
      () => this.#dismiss(worker, "failed"),
    );
  }

  /** How many more jobs a worker takes now, besides those that it has. */
  setCapacity(name: string, capacity: number): void {
    this.#dispatch.join(name, capacity);
    this.#pump();
  }

  /**
   * Offsets that were not this worker's; `written` resolves when a majority has the
   * other results. Without a name it is about jobs that no worker has.
   */
  settle(name: string | undefined, results: readonly JobResult[]): {
    readonly lost: readonly number[];
    readonly written: Promise<void>;
  } {
    const lost: number[] = [];
    const countBefore = this.#outcomes.length;
    for (const result of results) {
      const { offset, outcome } = result;
      const attempts = name === undefined
        ? this.#failuresIfFree(offset)
        : this.#failuresIfAt(name, result);
      if (attempts === undefined) {
        lost.push(offset);
      } else if (outcome !== "released") {
        this.#decide(result, attempts);
      } else if (name === undefined) {
        // Its next attempt is now, whatever was planned.
        const dueMs = this.#parts.clock.wallMs();
        this.#dispatch.settling(offset);
        this.#outcomes.push({ kind: "retry", offset, attempts, dueMs });
      } else {
        // A worker that returns a job untried stops: it gets no other one.
        this.#dispatch.join(name, 0);
        this.#decide(result, attempts);
      }
    }
    const written = this.#outcomes.length === countBefore
      ? Promise.resolve()
      : this.#written.promise;
    this.#write();
    this.#pump();
    return { lost, written };
  }

  /** How often a job has failed that this worker has; undefined if it has not. */
  #failuresIfAt(
    name: string,
    { offset, attempt }: HeldJob,
  ): number | undefined {
    const isTheirs = this.#dispatch.has(name, offset) &&
      this.#dispatch.attemptsOf(offset) === attempt - 1;
    return isTheirs ? attempt - 1 : undefined;
  }

  /** The same of an open job that no worker has. */
  #failuresIfFree(offset: number): number | undefined {
    const state = this.#state;
    const isFree = state !== undefined && this.#mayBegin() &&
      offset < this.#parts.log.nextOffset && !state.finished.has(offset) &&
      !state.dead.some((job) => job.offset === offset) &&
      this.#dispatch.workerOf(offset) === undefined;
    if (!isFree) return undefined;
    return this.#dispatch.attemptsOf(offset) ??
      state.failed.get(offset)?.attempts ?? 0;
  }

  #decide(result: JobResult, attemptsBefore: number): void {
    const { offset, outcome, reason = "" } = result;
    this.#dispatch.settling(offset);
    const nowMs = this.#parts.clock.wallMs();
    switch (outcome) {
      case "released":
        this.#dispatch.retry(offset, {
          attempts: attemptsBefore,
          dueMs: nowMs,
        });
        return;
      case "done":
        this.#outcomes.push({ kind: "done", offset, count: 1 });
        return;
      case "dead":
        this.#outcomes.push({
          ...{ kind: "dead", offset, attempts: attemptsBefore + 1 },
          reason: cut(reason),
        });
        return;
      case "retry":
        this.#outcomes.push(this.#afterFailure(result, attemptsBefore + 1));
    }
  }

  #afterFailure(
    { offset, retryAfterMs, reason = "" }: JobResult,
    attempts: number,
  ): Outcome {
    const { attemptsMax = 1, retryMs = 0 } = this.#state ?? {};
    if (attempts >= attemptsMax) {
      return { kind: "dead", offset, attempts, reason: cut(reason) };
    }
    const delayMs = retryAfterMs ??
      Math.min(retryMs * 2 ** (attempts - 1), RETRY_MAX_MS);
    const dueMs = this.#parts.clock.wallMs() + delayMs;
    return { kind: "retry", offset, attempts, dueMs };
  }

  /** A worker is gone: others may have its jobs. */
  #dismiss(worker: Worker, jobs: "released" | "failed"): void {
    const { name } = worker;
    if (this.#workers.get(name) !== worker || this.isOver) return;
    this.#workers.delete(name);
    worker.cancel();
    worker.link?.end(wasSilent(worker));
    const reason =
      `worker ${name} ended, or was silent for ${worker.leaseMs} ms`;
    for (const offset of this.#dispatch.leave(name)) {
      const attempts = this.#dispatch.attemptsOf(offset) ?? 0;
      const job = { offset, attempt: attempts + 1, retryAfterMs: 0, reason };
      const outcome = jobs === "released" ? "released" : "retry";
      this.#decide({ ...job, outcome }, attempts);
    }
    this.#write();
    this.#forget(name);
  }

  /** The next leader does not wait for it. */
  #forget(name: string): void {
    this.#leaving.add(name);
    this.#execute({ kind: "leave", worker: name })
      .finally(() => this.#leaving.delete(name)).then(
        () => {
          this.#endIfIdle();
          this.#pump();
        },
        (error) => this.end(error),
      );
  }

  /** All that is to be known without workers is in the replicated state. */
  #endIfIdle(): void {
    const isBusy = this.#workers.size + this.#joining.size > 0 ||
      this.#isWriting ||
      this.#outcomes.length > 0 || this.#state?.dead.length;
    if (!isBusy) this.end(isIdle());
  }

  #watch(worker: Worker): void {
    const { clock, scheduler } = this.#parts;
    const leftMs = worker.heardMs + worker.leaseMs - clock.monotonicMs();
    if (leftMs <= 0) return this.#dismiss(worker, "failed");
    worker.cancel = scheduler.after(leftMs, () => this.#watch(worker));
  }

  /** Writes all results that have come, while others come. */
  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    try {
      while (this.#outcomes.length > 0 && !this.isOver) {
        const outcomes = this.#outcomes;
        const written = this.#written;
        this.#outcomes = [];
        this.#written = Promise.withResolvers();
        written.promise.catch(() => undefined);
        try {
          for (const part of partsOf(joined(outcomes))) {
            await this.#execute({ kind: "settle", outcomes: part });
          }
        } catch (error) {
          written.reject(error);
          throw error;
        }
        for (const outcome of outcomes) this.#apply(outcome);
        written.resolve();
        // Workers hear of it before they can have one of these jobs again.
        await written.promise;
        this.#letters.bury();
        this.#pump();
      }
    } catch (error) {
      this.end(error);
    } finally {
      this.#isWriting = false;
    }
  }

  #apply(outcome: Outcome): void {
    const { offset } = outcome;
    if (outcome.kind === "done") this.#dispatch.finish(offset);
    // A dead job is finished, for those behind it, when its letter is written.
    if (outcome.kind === "retry") this.#dispatch.retry(offset, outcome);
  }

  /** Hands out what can be handed out, and waits for more. */
  #pump(): void {
    if (this.isOver || !this.#mayBegin()) return;
    const given = new Map<string, HandedJob[]>();
    let bytes = 0;
    let scansLeft = SCANS_MAX;
    this.#isScanPaused = false;
    while (bytes < MESSAGE_BYTES) {
      const next = this.#dispatch.next(this.#parts.clock.wallMs());
      if (next === undefined) {
        if (!this.#needsScan || scansLeft-- === 0 || !this.#scan()) break;
        continue;
      }
      const job = this.#read(next);
      if (job === undefined) continue;
      bytes += job.record.length;
      const jobs = given.get(next.worker);
      if (jobs === undefined) given.set(next.worker, [job]);
      else jobs.push(job);
    }
    for (const [name, jobs] of given) this.#workers.get(name)?.link?.give(jobs);
    this.#sleep({ isMore: bytes >= MESSAGE_BYTES || scansLeft < 0 });
  }

  /** See rule 2 above. Forgets workers that have not come back in time. */
  #mayBegin(): boolean {
    if (this.#hasBegun) return true;
    const { clock, scheduler, ledSinceMs } = this.#parts;
    const nowMs = clock.monotonicMs();
    const absent = [...this.#state?.workers ?? []]
      .filter(([name]) => !this.#workers.has(name));
    const leasesMs = absent.map(([, leaseMs]) => leaseMs);
    const waitMs = ledSinceMs + Math.max(-Infinity, ...leasesMs) - nowMs;
    if (waitMs <= 0) {
      this.#hasBegun = true;
      for (const [name] of absent) {
        if (!this.#joining.has(name)) this.#forget(name);
      }
      return true;
    }
    this.#cancelTimer();
    this.#cancelTimer = scheduler.after(waitMs, () => this.#pump());
    return false;
  }

  /** There are free workers without a job. */
  get #needsScan(): boolean {
    const { openCount, waitingCount, isHungry } = this.#dispatch;
    return isHungry && waitingCount < QUEUE_DELAYED_JOBS_MAX &&
      openCount - waitingCount < QUEUE_OPEN_JOBS_MAX;
  }

  /** Reads on in the log; false at its end. */
  #scan(): boolean {
    const { log, clock } = this.#parts;
    const state = this.#state;
    if (state === undefined) return false;
    this.#skipLost(state);
    const run = state.finished.runAt(this.#scanFrom);
    if (run !== undefined) this.#scanFrom = run.end;
    if (this.#scanFrom >= log.nextOffset) return false;
    const batch = this.#readToScan();
    if (batch === undefined) return false;
    const { buffer, recordsStart } = batch;
    const range = { from: recordsStart, end: buffer.length };
    const cursor = new RecordCursor(buffer, range);
    const dying = new Set(state.dead.map(({ offset }) => offset));
    const nowMs = clock.wallMs();
    for (let offset: number = batch.baseOffset; cursor.next(); offset++) {
      this.#scanFrom = offset + 1;
      if (state.finished.has(offset) || dying.has(offset)) continue;
      const { attempts = 0, dueMs = delayIn(cursor) } =
        state.failed.get(offset) ?? {};
      const key = state.isByKey ? keyIn(cursor) : undefined;
      this.#dispatch.add({ offset, key, attempts, dueMs }, nowMs);
    }
    return true;
  }

  /** Returns the next records to scan, or pauses the scan if they cannot be read now. */
  #readToScan(): RecordBatch | undefined {
    const { log } = this.#parts;
    try {
      return log.read({
        offset: offsetOf(this.#scanFrom),
        bytesMax: SCAN_BYTES,
        offsetEnd: log.nextOffset,
        headroomBytes: 0,
      });
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      this.#isScanPaused = true;
      return undefined;
    }
  }

  /** Jobs that retention has removed are finished. */
  #skipLost(state: QueueState): void {
    const lowest: number = this.#parts.log.lowestOffset;
    const { floor } = state.finished;
    this.#scanFrom = Math.max(this.#scanFrom, floor);
    if (this.#scanFrom >= lowest) return;
    this.#scanFrom = lowest;
    this.#outcomes.push({ kind: "done", offset: floor, count: lowest - floor });
    this.#write();
  }

  /** Undefined where the record cannot be had: it was deleted, or is damaged or missing here. */
  #read({ offset, attempts }: Assignment): HandedJob | undefined {
    const { log, clock } = this.#parts;
    try {
      const batch = readOne(log, offset);
      if (batch !== undefined) {
        return {
          offset,
          attempt: attempts + 1,
          isRepeated: offset < this.#oldEnd,
          appendTimeMs: batch.appendTimeMs,
          record: batch.buffer.subarray(batch.recordsStart),
        };
      }
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
    this.#dispatch.settling(offset);
    if (offset < log.lowestOffset) {
      this.#outcomes.push({ kind: "done", offset, count: 1 });
      this.#write();
    } else {
      // It is repaired from other nodes meanwhile.
      const dueMs = clock.wallMs() + REREAD_MS;
      this.#dispatch.retry(offset, { attempts, dueMs });
    }
    return undefined;
  }

  #sleep({ isMore }: { readonly isMore: boolean }): void {
    const { log, clock, scheduler } = this.#parts;
    this.#cancelTimer();
    if (this.#workers.size === 0) return;
    const leftMs = this.#dispatch.nextDueMs - clock.wallMs();
    const sleepMaxMs = this.#isScanPaused ? REREAD_MS : SLEEP_MAX_MS;
    const delayMs = isMore ? 0 : Math.max(0, Math.min(leftMs, sleepMaxMs));
    this.#cancelTimer = scheduler.after(delayMs, () => this.#pump());
    if (this.#isWaitingForRecords || this.#isScanPaused || !this.#needsScan) {
      return;
    }
    this.#isWaitingForRecords = true;
    log.whenReadable(offsetOf(this.#scanFrom), this.#over.signal).then(
      () => {
        this.#isWaitingForRecords = false;
        this.#pump();
      },
      (error) => this.end(error),
    );
  }

  async #execute(
    command:
      | { readonly kind: "settle"; readonly outcomes: readonly Outcome[] }
      | {
        readonly kind: "join";
        readonly worker: string;
        readonly leaseMs: number;
      }
      | { readonly kind: "leave"; readonly worker: string },
  ): Promise<void> {
    const { group, ref, epoch } = this.#parts;
    const bytes = encodeQueueCommand({ ...command, ...ref, epoch });
    await executed(group, { section: QUEUES, bytes });
  }

  /** This node leads no more, or the queue was reset or deleted. */
  end(reason: unknown): void {
    if (this.isOver) return;
    this.#over.abort();
    this.#cancelTimer();
    this.#letters.stop();
    const error = isProglogError(reason)
      ? reason
      : new ProglogError("unavailable", "The queue ended", { cause: reason });
    this.#written.promise.catch(() => undefined);
    this.#written.reject(error);
    for (const { cancel, link } of this.#workers.values()) {
      cancel();
      link?.end(error);
    }
    this.#parts.onEnd();
  }
}

/** Neighbours that are done become one run. */
function joined(outcomes: readonly Outcome[]): Outcome[] {
  const done = outcomes.filter((outcome) => outcome.kind === "done")
    .toSorted((a, b) => a.offset - b.offset);
  const runs: Outcome[] = outcomes.filter(({ kind }) => kind !== "done");
  let last: { kind: "done"; offset: number; count: number } | undefined;
  for (const { offset, count } of done) {
    if (last !== undefined && last.offset + last.count === offset) {
      last.count += count;
      continue;
    }
    last = { kind: "done", offset, count };
    runs.push(last);
  }
  return runs;
}

/** As many as a command holds. */
function* partsOf(outcomes: readonly Outcome[]): Generator<Outcome[]> {
  let part: Outcome[] = [];
  let bytes = 512;
  for (const outcome of outcomes) {
    const size = outcomeBytesMax(outcome);
    if (bytes + size > COMMAND_BYTES_MAX) {
      yield part;
      part = [];
      bytes = 512;
    }
    part.push(outcome);
    bytes += size;
  }
  if (part.length > 0) yield part;
}

function keyIn({ bytes, keyStart, keyEnd }: RecordCursor): string | undefined {
  if (keyEnd === keyStart) return undefined;
  let key = "";
  for (let at = keyStart; at < keyEnd; at++) {
    key += String.fromCharCode(bytes[at] ?? 0);
  }
  return key;
}

/** Headers are rare, and cost time. */
function delayIn({ headerCount, bytes, start }: RecordCursor): number {
  return headerCount === 0
    ? 0
    : notBeforeIn(decodeRecord(bytes, start).headers);
}

/** Fits the text of a command, whatever its letters. */
function cut(reason: string): string {
  const bytes = new TextEncoder().encode(reason);
  if (bytes.length <= 255) return reason;
  return new TextDecoder().decode(bytes.subarray(0, 250))
    .replace(/\ufffd+$/, "");
}

function isIdle(): ProglogError {
  const message = "The last worker of the queue has left: connect again";
  return new ProglogError("unavailable", message);
}

function cameAgain(name: string): ProglogError {
  const message = `Worker ${name} connected again`;
  return new ProglogError("fenced", message, { details: { worker: name } });
}

/** It may come again, without its jobs. */
function wasSilent({ name, leaseMs }: Worker): ProglogError {
  const message = `Worker ${name} sent nothing for ${leaseMs} ms`;
  return new ProglogError("unavailable", message);
}

/** Whether a read failed on a record that other nodes may yet supply. */
function isUnreadable(error: unknown): boolean {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "unavailable");
}
