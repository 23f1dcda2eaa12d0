/**
 * Reads one batch of records from the local replica. It also exports the steps
 * of a read that streams and backups share: authorization, the read barrier,
 * the start offset, and the reservation of memory for the response.
 */
import type { BufferSource } from "../../../core/bytes/buffer_pool.ts";
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../../core/limits.ts";
import { deferBacklog } from "./backlog.ts";
import { waitForPublication } from "./publication.ts";
import { consistencyBarrier } from "../barriers.ts";
import { findLog, findLogAfterBarrier } from "../logs/log_lookup.ts";
import { waitForRead } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import type { Node } from "../node.ts";
import { checkLogId, confirmLogId, ReadAccess } from "../read_access.ts";
import type { ServedLog } from "../replica.ts";
import type {
  AppendTimes,
  Call,
  FetchRequest,
  FetchResponse,
  RecordBatch,
  Selection,
} from "../types.ts";
import { coverGap, coverGaps, gapError, hasGaps, limitChunk } from "./gaps.ts";
import {
  emptyBatch,
  HEADROOM_BYTES,
  splitBatch,
  splitRecords,
} from "./record_batch.ts";
import { checkDeletionsKept, findCleanOffset } from "./missed_deletions.ts";
import { findTailOffset } from "./tail_search.ts";
import { searchRestoredTime } from "./restored_times.ts";

/** An end offset that no log reaches. */
export const NO_END = offset(Number.MAX_SAFE_INTEGER);

/**
 * A log that the caller may read, and that satisfies the requested consistency
 * level.
 */
export interface ReadableLog {
  readonly raftGroup: RaftGroup;
  readonly name: string;
  readonly log: ServedLog;
}

/** The range and size of one read. */
export interface ReadBatchOptions {
  readonly from: Offset;
  readonly end: Offset;
  readonly bytesMax: number;
  readonly appendTimes?: AppendTimes;
  readonly call: Pick<Call, "recordsMax" | "readAdmission">;
  readonly buffers?: BufferSource | undefined;
  /** Whether the result may skip offsets. If not, a compacted log is an error. */
  readonly acceptsGaps?: boolean;
  /** The result of `findCleanOffset`, for a reader whose position no cursor stores. */
  readonly cleanOffset?: number | undefined;
}

/**
 * Returns the first records at or after the start of a request. Throws
 * `offset_out_of_range` if there are none, except that a request for a batch gets an
 * empty one if transactions hide the rest of the log.
 */
export async function fetchBatch(
  node: Node,
  call: Call,
  request: FetchRequest,
): Promise<FetchResponse> {
  if (request.key !== undefined) throw keyFilterError();
  const requiredEndOffset = request.offset + 1;
  const opened = await openForReading(node, call, {
    request,
    requiredEndOffset,
  });
  const { raftGroup, name, log } = opened;
  const access = new ReadAccess(raftGroup, name, call);
  const bytesMax = request.batchBytesMax || 1;
  const search = searchStart(opened, call, request);
  const position = search === undefined ? request : await search;
  return await readWithReservation({ log, bytesMax, call }, (bytesMax) => {
    access.check();
    const from = resolveStart(log, position);
    if (isCold(from)) return from;
    const cleanOffset = findRequestCleanOffset(log, request);
    const respond = (batch: RecordBatch, selection?: Selection) => ({
      ...toResponse(log, batch, selection),
      ...getFirstFields(log, {
        withheldCount: countWithheld(log),
        cleanOffset,
      }),
    });
    // A request for one record costs little more than any other.
    const unreadCount = request.batchBytesMax === 0
      ? 1
      : log.stableOffset - from;
    const chunk = deferBacklog(raftGroup.timeSlicer, unreadCount) ??
      readBatch(log, {
        ...request,
        bytesMax,
        from,
        end: NO_END,
        call,
        acceptsGaps: canReadGaps(request),
        cleanOffset,
      });
    if (isCold(chunk)) return chunk;
    if (chunk === undefined || chunk.count === 0) {
      if (request.batchBytesMax === 0 || from >= log.endOffset) {
        throw outOfRangeError(log, from);
      }
      if (chunk === undefined) return respond(emptyBatch(from));
      const gap = coverGap({ from, end: chunk.baseOffset });
      return respond(gap.batch, gap.selection);
    }
    if (request.batchBytesMax === 0) {
      const [record = chunk] = splitRecords(chunk);
      return toResponse(log, record);
    }
    const [first] = coverGaps(splitBatch(chunk, Infinity), from);
    return respond(first?.batch ?? chunk, first?.selection);
  });
}

/**
 * Reports whether a request may read a log with gaps. A response with a single
 * record carries that record's offset, so such a request always may.
 */
export function canReadGaps(request: FetchRequest): boolean {
  return request.acceptsGaps === true || request.batchBytesMax === 0;
}

/**
 * Converts a start that needs a long search to a position for `resolveStart`. Returns
 * undefined for any other start.
 */
export function searchStart(
  readable: ReadableLog,
  call: Call,
  { start, offset }: Pick<FetchRequest, "start" | "offset">,
): Promise<Pick<FetchRequest, "start" | "offset">> | undefined {
  const { raftGroup, log } = readable;
  if (start === "tail" && log.mayHaveGaps) {
    return searchTail(readable, call, offset);
  }
  if (start !== "time") return undefined;
  return searchRestoredTime(raftGroup, log, call, offset)
    ?.then((offset) => ({ start: "offset", offset }));
}

/**
 * Returns the start of the last `count` records of a log with gaps, as a
 * position for `resolveStart`.
 */
async function searchTail(
  { raftGroup, name, log }: ReadableLog,
  call: Call,
  count: number,
): Promise<Pick<FetchRequest, "start" | "offset">> {
  const access = new ReadAccess(raftGroup, name, call);
  const from = await findTailOffset({
    log,
    timeSlicer: raftGroup.timeSlicer,
    signal: call.signal,
    deadlineMs: call.deadlineMs,
    recheck: () => access.check(),
  }, count);
  access.check();
  return from > log.lowestOffset
    ? { start: "offset", offset: from }
    : { start: "earliest", offset: 0 };
}

/** Returns the response that carries a batch of a log. */
export function toResponse(
  log: ServedLog,
  batch: RecordBatch,
  selection?: Selection,
): FetchResponse {
  const response = { batch, stableOffset: log.stableOffset, logId: log.id };
  return selection === undefined ? response : { ...response, selection };
}

/** Returns the offset below which the reader of a request needs no tombstone. */
export function findRequestCleanOffset(
  log: ServedLog,
  { start, offset, needsDeletions, cleanOffset }: FetchRequest,
): number {
  return findCleanOffset(log, {
    offset,
    needsDeletions: needsDeletions && start === "offset",
    cleanOffset,
  });
}

/** The fields that only the first batch of a call has. */
export type FirstFields = Pick<FetchResponse, "withheldCount" | "cleanOffset">;

/** Returns those of the first fields that apply to a log. */
export function getFirstFields(
  log: ServedLog,
  { withheldCount, cleanOffset }: Required<FirstFields>,
): FirstFields {
  return {
    ...(withheldCount > 0 && { withheldCount }),
    ...(log.mayHaveGaps && { cleanOffset }),
  };
}

/**
 * Authorizes a read and waits for its consistency level. A stream needs the barrier
 * only once, because all later records follow in log order.
 *
 * A read with the level "local" also waits at a barrier if the log ends before
 * `requiredEndOffset`: only then can a follower be sure that the offset is out
 * of range, and that the log still exists.
 */
export async function openForReading(
  node: Node,
  call: Call,
  { request, requiredEndOffset }: {
    readonly request: FetchRequest;
    readonly requiredEndOffset: number;
  },
): Promise<ReadableLog> {
  const name = parseLogName(request.log);
  node.guard.authorize(call.peer, name, "consume");
  const { raftGroup } = node;
  const expected = { name, id: request.logId };
  if (request.logId !== undefined) {
    await confirmLogId(raftGroup, expected, call);
  }
  const access = { name, action: "consume" } as const;
  const log = await findLogAfterBarrier(raftGroup, access, call);
  // An expired log may have been replaced during the barrier.
  checkLogId(raftGroup, expected, call.peer);
  const { consistency, start } = request;
  const isBeyondEnd = start === "offset" &&
    requiredEndOffset > log.stableOffset;
  if (consistency === "local" && !isBeyondEnd) return { raftGroup, name, log };
  const { forwarder } = raftGroup;
  await consistencyBarrier(log, consistency, {
    forwarder,
    signal: call.signal,
  });
  const logId = raftGroup.replica.logs.findId(name);
  if (logId !== undefined) await waitForPublication(raftGroup, [logId], call);
  checkLogId(raftGroup, expected, call.peer);
  return { raftGroup, name, log: findLog(raftGroup, access, call.peer) };
}

/**
 * Reserves memory for the response, and calls `read` with the number of bytes
 * that it may read. `read` is retried after each cold read, and once after a
 * repair of corrupt data. The memory is released while waiting, so that other
 * readers can use it.
 */
export async function readWithReservation<T>(
  { log, bytesMax, call }: {
    readonly log: ServedLog;
    readonly bytesMax: number;
    readonly call:
      & Pick<Call, "reserveResponse" | "signal">
      & Partial<Pick<Call, "deadlineMs">>;
  },
  read: (bytesMax: number) => T | Cold,
): Promise<T> {
  const bytes = Math.min(bytesMax, CONSUME_BATCH_BYTES_MAX);
  let isRepairAttempted = false;
  for (;;) {
    const reservation = await call.reserveResponse?.(bytes);
    let cold: Cold | undefined;
    try {
      const result = read(reservation?.bytes ?? bytes);
      if (!isCold(result)) return result;
      cold = result;
    } catch (error) {
      if (isRepairAttempted || !isProglogError(error, "corrupt")) throw error;
      isRepairAttempted = true;
    } finally {
      reservation?.release();
    }
    if (cold === undefined) await log.repairDamage();
    else await waitForRead(cold, call.signal, call.deadlineMs ?? Infinity);
  }
}

/**
 * Returns the offset at which a read starts. Only a search by time can be `Cold`.
 * Throws `offset_out_of_range`.
 */
export function resolveStart(
  log: ServedLog,
  request: Pick<FetchRequest, "start" | "offset">,
): Offset | Cold {
  const { lowestOffset, stableOffset } = log;
  switch (request.start) {
    case "earliest":
      return lowestOffset;
    case "latest":
      return stableOffset;
    case "tail":
      return offset(Math.max(lowestOffset, stableOffset - request.offset));
    case "time":
      return log.offsetAtTime(request.offset);
    case "offset": {
      const from = offset(request.offset);
      if (from >= lowestOffset && from <= log.endOffset) return from;
      throw outOfRangeError(log, from);
    }
  }
}

/**
 * Returns records, undefined at the end of the log, or `Cold`. Throws
 * `offset_out_of_range` if the first one has been deleted. In a log with gaps,
 * the result starts at the next record, and is empty if none precedes the end.
 * A reader that does not accept gaps gets the records before one, and then an error.
 */
export function readBatch(
  log: ServedLog,
  request: ReadBatchOptions,
): RecordBatch | undefined | Cold {
  const { bytesMax, from, end, cleanOffset, appendTimes = "first" } = request;
  const { recordsMax = Infinity } = request.call;
  const { mayHaveGaps } = log;
  if (from < log.lowestOffset) throw outOfRangeError(log, from);
  if (mayHaveGaps && cleanOffset !== undefined) {
    checkDeletionsKept(log, { offset: from, cleanOffset });
  }
  const chunk = log.read({
    offset: from,
    bytesMax: Math.min(bytesMax, CONSUME_BATCH_BYTES_MAX),
    endOffset: mayHaveGaps ? end : offset(Math.min(end, from + recordsMax)),
    headroomBytes: HEADROOM_BYTES,
    buffers: request.buffers,
    admission: request.call.readAdmission,
    appendTimes,
    gaps: mayHaveGaps && request.acceptsGaps ? "span" : "stop",
  });
  if (!mayHaveGaps || chunk === undefined || isCold(chunk)) return chunk;
  if (!request.acceptsGaps && hasGaps(chunk, from)) throw gapError(from);
  return limitChunk(chunk, recordsMax);
}

/** Returns the error for a key in a request that cannot report skipped records. */
export function keyFilterError(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot filter by key: use ConsumeStream, and set batch_bytes_max",
  );
}

/** Explains why a log has no readable record at or after an offset. */
function describeRange(log: ServedLog, from: Offset): string {
  const { lowestOffset, stableOffset, endOffset } = log;
  if (from >= lowestOffset && from < endOffset) {
    return stableOffset < endOffset
      ? `an open transaction withholds the records from offset ${stableOffset} on`
      : `the records from there to offset ${endOffset - 1} were aborted`;
  }
  return endOffset === lowestOffset
    ? `the partition is empty and its next offset is ${endOffset}`
    : `the partition has ${lowestOffset} to ${endOffset - 1}`;
}

function outOfRangeError(log: ServedLog, from: Offset): ProglogError {
  const { lowestOffset, stableOffset } = log;
  return new ProglogError(
    "offset_out_of_range",
    `offset out of range: ${from} (${describeRange(log, from)})`,
    {
      details: {
        offset: from,
        lowest_offset: lowestOffset,
        highest_offset: stableOffset - 1,
      },
    },
  );
}
