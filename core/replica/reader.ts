/**
 * Reads committed records and waits for new ones. The replicated state defines
 * the bounds of each log. A record within those bounds that this node lacks is
 * reported as `unavailable`, never as deleted.
 */
import type { Sections } from "../cluster/sections.ts";
import type { Logs } from "../cluster/logs.ts";
import type { Clock, Scheduler } from "../env.ts";
import { type LogId, logIndex, type Offset, offset } from "../ids.ts";
import { ProglogError } from "../errors.ts";
import type { Log } from "../log/log.ts";
import type { CommittedReadRequest } from "../log/record_run.ts";
import type { RecordSpan } from "../log/size_search.ts";
import { TimeSlicer } from "../time_slicer.ts";
import { BytesByLog } from "./bytes_by_log.ts";
import type { MissingRecords } from "./missing_records.ts";
import type { SnapshotInstaller } from "./loop/snapshot_installer.ts";

/** The dependencies of `ReplicaReader`. */
export interface ReaderParts {
  readonly log: Log;
  readonly missing: MissingRecords;
  readonly sections: Sections;
  readonly installer: SnapshotInstaller;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * The loop, which is notified when a reader starts waiting for new records.
   */
  readonly loop: { awaitCommits(): void };
}

/** A suffix of a log: its first offset and its size. */
export interface NewestRecords {
  readonly offset: Offset;
  /** The size on disk, including entry headers. */
  readonly bytes: number;
}

/** Serves reads of committed records for all logs of a replica. */
export class ReplicaReader {
  readonly #parts: ReaderParts;
  /** The total size of the records read, per log. */
  readonly readBytes = new BytesByLog();
  /** The readers that are waiting for new records, by log. */
  readonly #waiting = new Map<LogId, Waiters>();
  readonly #slicer: TimeSlicer;
  #ended: Error | undefined;

  constructor(parts: ReaderParts) {
    this.#parts = parts;
    this.#slicer = new TimeSlicer(parts);
  }

  /**
   * Returns the offset of the first live record, whether or not this node has
   * it.
   */
  lowestOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.startOffset(logId) ?? 0);
  }

  /** Whether any reader is waiting for new records. */
  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  /** Returns the offset after the last committed record. */
  nextOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.nextOffset(logId) ?? 0);
  }

  /**
   * Whether a snapshot is being installed, during which nothing can be read.
   */
  get isResetting(): boolean {
    return this.#parts.installer.isResetting;
  }

  /**
   * Returns committed records starting at `request.offset`, or undefined if the
   * offset is outside the log. Throws `unavailable` if this node lacks the
   * record, and `corrupt` if it is damaged.
   */
  read(logId: LogId, request: CommittedReadRequest) {
    if (request.offset < this.lowestOffset(logId)) return undefined;
    const { log, sections } = this.#parts;
    const location = sections.logs.locate(logId, request.offset);
    const limitOffset = offset(
      Math.min(request.endOffset, location?.endOffset ?? 0),
    );
    if (location === undefined || request.offset >= limitOffset) {
      return undefined;
    }
    if (this.isResetting) throw this.#unavailableError(logId, request.offset);
    const wanted = {
      logId,
      offset: request.offset,
      bytesMax: request.bytesMax,
      limitOffset,
      headroomBytes: request.headroomBytes,
      buffers: request.buffers,
      appendTimes: request.appendTimes ?? "first",
      oversized: "split",
    } as const;
    const inRange = {
      ...wanted,
      fromIndex: logIndex(location.firstIndex),
      limitIndex: logIndex(location.lastIndex + 1),
    };
    const { isSuspended } = sections;
    let result = log.records.read(isSuspended ? wanted : inRange);
    // After damaged entries, the state may not locate every record, so all
    // entries are searched first. That search misses records stored out of
    // order, hence the fallback.
    if (!result.ok && isSuspended) result = log.records.read(inRange);
    if (!result.ok) throw this.#notFoundError(logId, request.offset);
    const { records, baseOffset, count, term, ...times } = result;
    const { appendTimeMs, laterTimes = [] } = times;
    const recordsStart = records.byteOffset;
    const end = recordsStart + records.length;
    this.readBytes.add(logId, records.length);
    const buffer = new Uint8Array(records.buffer, 0, end);
    const range = { buffer, recordsStart };
    return { baseOffset, count, appendTimeMs, laterTimes, term, ...range };
  }

  /**
   * Returns the error for a live record that is not in the entries that should
   * hold it.
   */
  #notFoundError(logId: LogId, at: Offset): ProglogError {
    const { sections, missing } = this.#parts;
    // After damage, the state may point to the wrong entries.
    if (sections.isSuspended || missing.includes(logId, at)) {
      return this.#unavailableError(logId, at);
    }
    return new ProglogError(
      "corrupt",
      `Cannot read offset ${at} of log "${
        this.#logName(logId)
      }": no entry holds it`,
    );
  }

  #unavailableError(logId: LogId, at: number): ProglogError {
    const log = this.#logName(logId);
    return new ProglogError(
      "unavailable",
      `Cannot read offset ${at} of log "${log}": this node does not have the record now; another node may have it`,
      { outcome: "not_done", details: { log, offset: at } },
    );
  }

  #logName(logId: LogId): string {
    return this.#parts.sections.logs.get(logId)?.name ?? String(logId);
  }

  /**
   * Returns the offset of the first record appended at or after a time. Throws
   * `unavailable` if that may be a record which this node lacks.
   */
  offsetAtTime(logId: LogId, timeMs: number): Offset {
    const { log, clock, sections, missing } = this.#parts;
    const [start, end] = [this.lowestOffset(logId), this.nextOffset(logId)];
    if (start === end) return end;
    if (this.isResetting) throw this.#unavailableError(logId, start);
    const places = recordSpans(sections.logs, logId);
    const span = { logId, fromMs: timeMs, nowMs: clock.wallMs(), places };
    const found = Math.min(log.records.offsetAtTime(span) ?? end, end);
    if (found <= start) return start;
    if (missing.includes(logId, found - 1)) {
      throw this.#unavailableError(logId, found - 1);
    }
    return offset(found);
  }

  /**
   * Returns the shortest suffix of a log that has at least `bytesMin` bytes, or
   * the entire log if it is smaller. Scans backward and yields to other work
   * periodically. Records that this node lacks count as empty, so the returned
   * offset is never too high.
   */
  async newest(logId: LogId, bytesMin: number): Promise<NewestRecords> {
    const { log, sections } = this.#parts;
    const places = this.isResetting
      ? []
      : [...recordSpans(sections.logs, logId)];
    let bytes = 0;
    for (const location of places.reverse()) {
      for (const part of log.records.partsNewestFirst(location)) {
        // The files may have been closed while this function yielded.
        if (this.#ended !== undefined) throw this.#ended;
        if (bytes + part.bytes >= bytesMin) {
          return { offset: part.newest(bytesMin - bytes), bytes: bytesMin };
        }
        bytes += part.bytes;
        await this.#slicer.yieldIfDue();
      }
    }
    return { offset: this.lowestOffset(logId), bytes };
  }

  /** Implements `Replica.whenReadable` for any log. */
  async whenReadable(
    logId: LogId,
    from: Offset,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted) return;
    if (from < this.nextOffset(logId)) return;
    if (this.#ended !== undefined) throw this.#ended;
    const waiters = this.#waiting.get(logId) ?? new Waiters();
    this.#waiting.set(logId, waiters);
    this.#parts.loop.awaitCommits();
    try {
      await waiters.wait(signal);
    } finally {
      if (waiters.isEmpty && this.#waiting.get(logId) === waiters) {
        this.#waiting.delete(logId);
      }
    }
  }

  /** Wakes the readers waiting on `logs`, or on all logs if omitted. */
  wake(logs?: ReadonlySet<LogId>): void {
    if (!this.hasWaiters) return;
    for (const logId of logs ?? [...this.#waiting.keys()]) {
      this.#waiting.get(logId)?.wake();
    }
  }

  /** Rejects all current and future waits with `reason`. */
  end(reason: Error): void {
    this.#ended ??= reason;
    for (const waiters of [...this.#waiting.values()]) waiters.end(reason);
  }
}

/**
 * Yields the offset and index ranges of a log's live records, in offset order.
 */
function* recordSpans(logs: Logs, logId: LogId): Generator<RecordSpan> {
  for (const location of logs.locations(logId)) {
    yield {
      logId,
      fromOffset: offset(location.offset),
      endOffset: offset(location.endOffset),
      fromIndex: location.firstIndex,
      limitIndex: location.lastIndex + 1,
    };
  }
}

/**
 * The readers that are waiting at the end of one log. They are all woken
 * together.
 */
export class Waiters {
  readonly #waiting = new Set<(reason?: Error) => void>();
  #ended: Error | undefined;

  /** Whether no reader is waiting. */
  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Resolves at the next `wake` or when `signal` aborts. Rejects with the
   * reason passed to `end`.
   */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended);
    return new Promise((resolve, reject) => {
      const done = (reason?: Error) => {
        this.#waiting.delete(done);
        signal.removeEventListener("abort", aborted);
        if (reason === undefined) resolve();
        else reject(reason);
      };
      const aborted = () => done();
      signal.addEventListener("abort", aborted, { once: true });
      this.#waiting.add(done);
    });
  }

  /** Resolves all current waits. */
  wake(): void {
    if (this.#waiting.size === 0) return;
    for (const done of [...this.#waiting]) done();
  }

  /** Rejects all current and future waits with `reason`. */
  end(reason: Error): void {
    this.#ended ??= reason;
    for (const done of [...this.#waiting]) done(reason);
  }
}
