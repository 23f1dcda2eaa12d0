/**
 * Runs the appends to Durable Streams on the leader, with group commit. Each
 * stream has at most one batch in flight, and the appends that arrive meanwhile
 * form the next one.
 *
 * A batch is checked against the local, committed state of the stream, and
 * proposed with the end of that state as its expected offset. Its commit proves
 * that the state was current, so it needs no read barrier. A batch that stores
 * nothing has no such proof, and is checked again after a barrier. Responses
 * are sent only after the commit or the barrier.
 *
 * Records of other producers that are in flight make a batch conflict. Their
 * further requests are then deferred until the batch completes, so that a busy
 * producer cannot starve it.
 */
import type { RecordReader } from "../../../core/cluster/streams/state_headers.ts";
import {
  isProglogError,
  ProglogError,
  throwNotDone,
} from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { REQUEST_OVERHEAD_BYTES } from "../../../core/limits.ts";
import { toCallerError } from "../../../core/outcomes.ts";
import type { Trace } from "../../../core/trace.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { leaderBarrier } from "../barriers.ts";
import type { RaftGroup } from "../raft_group.ts";
import { describeLog, type LogInfo } from "../logs/log_info.ts";
import { findLogState } from "../logs/live_logs.ts";
import { confirmAccess } from "../logs/log_lookup.ts";
import { admitAppend } from "../records/admit_append.ts";
import { cancelledError } from "../records/produce.ts";
import { batchRecords } from "../records/record_batch.ts";
import { readWithReservation } from "../records/fetch.ts";
import type { ServedLog } from "../replica.ts";
import type { Call } from "../types.ts";
import {
  AppendBatch,
  appendRequestBytes,
  type EncodedBatch,
  NOT_FOUND,
  recordTooLargeError,
  type ValidAppend,
  validateAppend,
} from "./append_batch.ts";
import { StateCache } from "./state_cache.ts";
import { checkNotCompacted, findContentType } from "./stream_labels.ts";
import { StreamTail } from "./stream_tail.ts";
import type { StreamAppendRequest, StreamAppendResponse } from "./types.ts";
import { requireRestored } from "../logs/restore_gate.ts";

/** Maximum number of appends that wait for one stream. */
export const STREAM_QUEUE_APPENDS_MAX = 4_096;
/** The limits of a batch. A larger append forms a batch of its own. */
const BATCH_APPENDS_MAX = 512;
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * Maximum number of attempts for a batch that conflicts with other producers.
 */
const ATTEMPTS_MAX = 50;
/**
 * Maximum time to wait for the conflicting records of another producer, which
 * may never be committed.
 */
const CONFLICT_WAIT_MAX_MS = 100;

/** An append that has no response yet. */
interface PendingAppend {
  readonly append: ValidAppend;
  readonly call: Pick<Call, "isClosed" | "peer">;
  readonly trace: Trace | undefined;
  /** The memory that the append holds, including overhead. */
  readonly bytes: number;
  readonly resolve: (response: StreamAppendResponse) => void;
  readonly reject: (error: unknown) => void;
}

/** The tentative responses to a batch, and the records to commit. */
interface BatchPlan {
  readonly responses: readonly StreamAppendResponse[];
  /** The records to commit. Undefined if no append was accepted. */
  readonly write?:
    | (EncodedBatch & { readonly log: LogInfo; readonly tail: StreamTail })
    | undefined;
}

/** The queues of appends to the streams of one group. */
export class StreamAppender {
  readonly #raftGroup: RaftGroup;
  /** The waiting appends of each stream that has a batch in progress. */
  readonly #queues = new Map<string, PendingAppend[]>();
  readonly #tails = new StateCache<StreamTail>();
  /** Never aborts: one cancelled request must not cancel the rest of its batch. */
  readonly #signal = new AbortController().signal;
  #bytes = 0;

  constructor(raftGroup: RaftGroup) {
    this.#raftGroup = raftGroup;
    raftGroup.nodeBudget.track("stream_appends", () => this.#bytes);
  }

  /**
   * Runs an authorized request. Throws `overloaded` if a queue is full, `not_leader`
   * on a follower, and `outcome_unknown` if the records may still be committed.
   */
  async append(
    request: StreamAppendRequest,
    { call, trace }: Pick<PendingAppend, "call" | "trace">,
  ): Promise<StreamAppendResponse> {
    const logId = this.#raftGroup.replica.logs.findId(request.name);
    const append = validateAppend(
      request,
      this.#raftGroup.getRecordBytesMax(logId),
    );
    const { name } = append;
    const bytes = appendRequestBytes(append) + REQUEST_OVERHEAD_BYTES;
    const queue = this.#queues.get(name) ?? [];
    this.#checkCapacity(name, queue, bytes);
    this.#bytes += bytes;
    try {
      return await new Promise((resolve, reject) => {
        queue.push({ append, call, trace, bytes, resolve, reject });
        if (!this.#queues.has(name)) this.#drain(name, queue);
      });
    } finally {
      this.#bytes -= bytes;
    }
  }

  #checkCapacity(
    name: string,
    queue: readonly PendingAppend[],
    bytes: number,
  ): void {
    if (queue.length >= STREAM_QUEUE_APPENDS_MAX) {
      throw overloadedError(
        name,
        `${queue.length} appends are already queued for it`,
      );
    }
    const bytesMax = this.#raftGroup.nodeBudget.limits.stream_appends;
    if (this.#bytes > 0 && this.#bytes + bytes > bytesMax) {
      throw overloadedError(
        name,
        `${this.#bytes} bytes are already queued for streams`,
      );
    }
  }

  /** Runs batches until the queue is empty. It never rejects. */
  async #drain(name: string, queue: PendingAppend[]): Promise<void> {
    this.#queues.set(name, queue);
    // Requests that arrived together join the first batch.
    await Promise.resolve();
    while (queue.length > 0) await this.#runBatch(name, takeBatch(queue));
    this.#queues.delete(name);
  }

  /** Runs a batch and completes its requests. It never rejects. */
  async #runBatch(
    name: string,
    batch: readonly PendingAppend[],
  ): Promise<void> {
    try {
      await this.#commitWithRetries(name, batch)
        .finally(() => this.#raftGroup.producePauses.resume(name));
    } catch (error) {
      if (batch.length > 1 && isProglogError(error, "too_large")) {
        // The state header made the last record too large, so retry each append
        // on its own.
        for (const pending of batch) await this.#runBatch(name, [pending]);
      } else for (const { reject } of batch) reject(error);
    }
  }

  async #commitWithRetries(
    name: string,
    batch: readonly PendingAppend[],
  ): Promise<void> {
    let isCurrent = false;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const pendingAppends = withoutObsolete(this.#raftGroup, batch);
      if (pendingAppends.length === 0) return;
      const { responses, write } = await this.#plan(name, pendingAppends);
      if (write !== undefined) {
        if (!await this.#commit(write, pendingAppends)) continue;
      } else if (!isCurrent && !responses.every(isStaleResponse)) {
        await leaderBarrier(this.#raftGroup, { signal: this.#signal });
        isCurrent = true;
        continue;
      }
      return pendingAppends.forEach(({ resolve }, at) =>
        resolve(responses[at]!)
      );
    }
    throw overloadedError(name, "other producers keep appending to its topic");
  }

  /** Checks a batch against the state that this node has applied. */
  async #plan(
    name: string,
    pendingAppends: readonly PendingAppend[],
  ): Promise<BatchPlan> {
    const state = findLogState(this.#raftGroup.replica, name);
    if (state === undefined) {
      return { responses: pendingAppends.map(() => NOT_FOUND) };
    }
    const log = describeLog(this.#raftGroup.replica, state);
    checkNotCompacted(log);
    requireRestored(this.#raftGroup.replica, state.id);
    const { streamBases } = this.#raftGroup.replica;
    const served = this.#raftGroup.log(name)!;
    const read = localReader(
      served,
      { slicer: this.#raftGroup.timeSlicer, signal: this.#signal },
    );
    const tail = await StreamTail.load(
      log,
      read,
      {
        known: this.#tails.get(name, log.id),
        getBase: () => streamBases.get(state.id),
      },
    );
    if (served.lowestOffset > log.lowestOffset) {
      return await this.#plan(name, pendingAppends);
    }
    if (findContentType(log) !== undefined) this.#tails.set(name, tail);
    const appends = pendingAppends.map(({ append }) => append);
    const batch = new AppendBatch(await tail.snapshot(log, read, appends));
    const responses = appends.map((append) => batch.add(append));
    const encoded = batch.encode(
      streamBases.hasRoom ? tail.findChain(served.lowestOffset) : undefined,
    );
    return { responses, write: encoded && { ...encoded, log, tail } };
  }

  /**
   * Commits a batch. Returns false, with nothing stored, if the log has changed
   * since the batch was checked.
   */
  async #commit(
    write: NonNullable<BatchPlan["write"]>,
    pendingAppends: readonly PendingAppend[],
  ): Promise<boolean> {
    const { log: { name, id, nextOffset: endOffset }, records, count, tail } =
      write;
    const { replica } = this.#raftGroup;
    const logId = replica.logs.findId(name);
    if (logId !== id) return false;
    const recordBytesMax = this.#raftGroup.getRecordBytesMax(logId);
    if (write.lastRecordBytes > recordBytesMax) {
      throw recordTooLargeError(write.lastRecordBytes, recordBytesMax);
    }
    // The next attempt finds that the log has expired or is compacted.
    if (admitAppend(replica, { logId, records }) !== undefined) return false;
    const log = this.#raftGroup.log(name)!;
    const trace = pendingAppends.find(({ trace }) => trace !== undefined)
      ?.trace;
    try {
      await log.propose({
        records,
        count,
        expectedOffset: endOffset,
        hasReadWithheld: true,
        ...(trace && { trace }),
      });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code === "conflict") {
        this.#raftGroup.producePauses.pause(name);
        const end = Number(error.details["next_offset"] ?? 0);
        await this.#waitForRecord(log, Math.max(end - 1, endOffset));
      } else if (error.code !== "not_found") throw toCallerError(error, "no");
      return false;
    }
    tail.advance(write);
    tail.prune(lowestSearchOffset(this.#queues.get(name) ?? []));
    return true;
  }

  async #waitForRecord(log: ServedLog, at: number): Promise<void> {
    if (at < log.endOffset) return;
    const timeout = new AbortController();
    const { scheduler } = this.#raftGroup;
    const cancel = scheduler.after(CONFLICT_WAIT_MAX_MS, () => timeout.abort());
    await log.whenReadable(offset(at), timeout.signal)
      .catch(throwNotDone).finally(cancel);
  }
}

/** Removes the next batch from the front of a queue. */
function takeBatch(queue: PendingAppend[]): PendingAppend[] {
  let count = 0;
  let total = 0;
  for (const { bytes } of queue) {
    total += bytes;
    if (count === BATCH_APPENDS_MAX || (count > 0 && total > BATCH_BYTES_MAX)) {
      break;
    }
    count += 1;
  }
  return queue.splice(0, count);
}

/** Rejects the requests that were cancelled or are denied, and returns the others. */
function withoutObsolete(
  raftGroup: RaftGroup,
  batch: readonly PendingAppend[],
): readonly PendingAppend[] {
  return batch.filter(({ append: { name }, call, reject }) => {
    try {
      if (call.isClosed) throw cancelledError();
      confirmAccess(raftGroup, { name, action: "produce" }, call.peer);
      return true;
    } catch (error) {
      reject(error);
      return false;
    }
  });
}

/**
 * Reports whether a response only asks for a retry from a newer position. It
 * needs no read barrier, because that position need not be current.
 */
function isStaleResponse({ result }: StreamAppendResponse): boolean {
  return result === "stale";
}

/**
 * Returns the lowest offset from which the token of a queued append must be
 * searched for.
 */
function lowestSearchOffset(queue: readonly PendingAppend[]): number {
  return queue.reduce(
    (oldest, { append }) => Math.min(oldest, append.since?.offset ?? Infinity),
    Infinity,
  );
}

/**
 * Returns a reader of the local replica that yields to the event loop
 * periodically.
 */
function localReader(
  log: ServedLog,
  { slicer, signal }: {
    readonly slicer: TimeSlicer;
    readonly signal: AbortSignal;
  },
): RecordReader {
  return async ({ from, end, bytesMax }) => {
    const turn = slicer.deferIfDue("stream_search");
    if (turn !== undefined) await turn.cold;
    // The last append may lie behind an open transaction.
    const range = {
      offset: offset(from),
      endOffset: offset(end),
      includesOpen: true,
    };
    const batch = await readWithReservation(
      { log, bytesMax, call: { signal } },
      (bytesMax) => log.read({ ...range, bytesMax, headroomBytes: 0 }),
    ).catch(throwNotDone);
    if (batch === undefined) return undefined;
    const records = batchRecords(batch);
    slicer.charge("stream_search", records.length);
    return { baseOffset: batch.baseOffset, count: batch.count, records };
  };
}

function overloadedError(name: string, reason: string): ProglogError {
  return new ProglogError(
    "overloaded",
    `Cannot append to "${name}" now: ${reason}`,
    { outcome: "not_done" },
  );
}
