/**
 * Consume and ConsumeStream: where to begin, how fresh, and batches as messages. A
 * stream reads in large pieces until it has caught up, cuts each into messages of the
 * size asked for, then sleeps until an append wakes it. A stream that is not read holds
 * one piece and what its queue may hold.
 */
import type { BufferPool } from "../../core/buffer_pool.ts";
import { concatBytes } from "../../core/bytes.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { type Offset, offset } from "../../core/ids.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../core/limits.ts";
import { RecordCursor } from "../../core/log/record_walk.ts";
import type { ServerCall, ThrottledSink } from "../protocol/grpc/types.ts";
import { findLog, findLogAfterBarrier, readBarrier } from "./barriers.ts";
import type { RecordBatch, ServedLog } from "./replica.ts";
import {
  type AppendTimes,
  CONSUME_HEAD_SIZE_MAX,
  type ConsumeRequest,
  decodeConsumeRequest,
  encodeConsumeHead,
  encodeConsumeRecord,
  prependConsumeHead,
} from "../rpc/log_messages.ts";
import type { Node } from "./node.ts";
import { parseLogName } from "./guard.ts";
import { PREFIX_SIZE_BYTES } from "../protocol/grpc/framing.ts";
import type { Forwarder } from "./forward.ts";
import { checkLogId, confirmLogId, ReadAccess } from "./read_access.ts";

export const END_OF_TIME = offset(Number.MAX_SAFE_INTEGER);

export async function consume(
  node: Node,
  message: Uint8Array,
  call: ServerCall,
): Promise<Uint8Array> {
  const request = readRequest(message, call);
  const endMin = request.offset + 1;
  const name = parseLogName(request.log);
  const log = await openForReading(node, { name, request, endMin, call });
  // One record, however small the number.
  const bytesMax = request.batchBytesMax || 1;
  return await inRoomFor({ log, bytesMax, call }, (bytesMax) => {
    const from = resolveStart(log, request);
    const piece = readBatch(log, {
      ...request,
      bytesMax,
      from,
      end: END_OF_TIME,
      call,
    });
    if (piece === undefined) throw outOfRange(log, from);
    if (request.batchBytesMax === 0) return firstRecord(piece, { log, call });
    const [batch = piece] = cutBatch(piece, Infinity);
    const start = prependHead(log, batch);
    return batch.buffer.subarray(start);
  });
}

/** Decodes a request. A single record that shows its append time needs the exact one. */
function readRequest(message: Uint8Array, call: ServerCall): ConsumeRequest {
  const request = decodeConsumeRequest(message);
  return call.showsUnsetFields && request.batchBytesMax === 0
    ? { ...request, appendTimes: "all" }
    : request;
}

/**
 * Calls `read` once the connection has space for the response, with the size that it
 * may read. If the data is corrupt, `read` is called again after a repair.
 */
export async function inRoomFor<T>(
  { log, bytesMax, call }: {
    readonly log: ServedLog;
    readonly bytesMax: number;
    readonly call: ServerCall;
  },
  read: (bytesMax: number) => T,
): Promise<T> {
  const bytes = Math.min(bytesMax, CONSUME_BATCH_BYTES_MAX);
  const grant = await call.reserveResponse?.(bytes);
  try {
    return read(grant?.bytes ?? bytes);
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    await log.repaired();
    return read(grant?.bytes ?? bytes);
  } finally {
    grant?.release();
  }
}

/**
 * Fresh once, at the start: what follows is in the log's order in any case. A
 * follower may lag: that an offset is beyond the end, or that the log is still
 * there, is certain only once it is fresh.
 */
async function openForReading(
  node: Node,
  { name, request, endMin, call }: {
    readonly name: string;
    readonly request: ConsumeRequest;
    /** The log must reach up to here for an answer, where an offset is asked for. */
    readonly endMin: number;
    readonly call: ServerCall;
  },
): Promise<ServedLog> {
  node.guard.authorize(call.peer, name, "consume");
  const expected = { name, id: request.logId };
  if (request.logId !== undefined) await confirmLogId(node, expected, call);
  const log = await findLogAfterBarrier(node, name, call);
  const { consistency, start } = request;
  const isBeyond = start === "offset" && endMin > log.nextOffset;
  if (consistency === "local" && !isBeyond) return log;
  const freshness = consistency === "local" ? "linearizable" : consistency;
  const { forwarder } = node;
  await readBarrier(log, freshness, { forwarder, signal: call.signal });
  checkLogId(node, expected, call.peer);
  return findLog(node, name, call.peer);
}

export function resolveStart(
  log: ServedLog,
  request: Pick<ConsumeRequest, "start" | "offset">,
): Offset {
  const { lowestOffset, nextOffset } = log;
  switch (request.start) {
    case "earliest":
      return lowestOffset;
    case "latest":
      return nextOffset;
    case "tail":
      return offset(Math.max(lowestOffset, nextOffset - request.offset));
    case "time":
      return log.offsetAtTime(request.offset);
    case "offset": {
      const from = offset(request.offset);
      if (from < lowestOffset || from > nextOffset) throw outOfRange(log, from);
      return from;
    }
  }
}

export function readBatch(
  log: ServedLog,
  request: {
    readonly bytesMax: number;
    readonly appendTimes?: AppendTimes;
    readonly from: Offset;
    readonly end: Offset;
    readonly call: Pick<ServerCall, "recordsMax">;
    readonly buffers?: BufferPool | undefined;
  },
): RecordBatch | undefined {
  const { bytesMax, from, end, appendTimes = "first" } = request;
  const { recordsMax = Infinity } = request.call;
  if (from < log.lowestOffset) throw outOfRange(log, from);
  return log.read({
    offset: from,
    bytesMax: Math.min(bytesMax, CONSUME_BATCH_BYTES_MAX),
    offsetEnd: offset(Math.min(end, from + recordsMax)),
    headroomBytes: HEADROOM_BYTES,
    buffers: request.buffers,
    appendTimes,
  });
}

export function prependHead(log: ServedLog, batch: RecordBatch): number {
  return prependConsumeHead(batch.buffer, {
    baseOffset: batch.baseOffset,
    count: batch.count,
    appendTimeMs: batch.appendTimeMs,
    nextOffset: log.nextOffset,
    logId: log.id,
    recordsStart: batch.recordsStart,
  });
}

function firstRecord(
  batch: RecordBatch,
  reading: Pick<Reading, "log" | "call">,
): Uint8Array {
  for (const message of singleResponses(batch, reading)) return message;
  throw new ProglogError("corrupt", "A batch of the log has no record");
}

/**
 * Yields one response for each record. The original protocol has only the record,
 * but in JSON the other fields would show as zeros, so they are filled in there.
 */
function* singleResponses(
  batch: RecordBatch,
  { log, call }: Pick<Reading, "log" | "call">,
): Generator<Uint8Array> {
  if (!call.showsUnsetFields) return yield* singleRecords(batch);
  for (const part of cutBatch(batch, Infinity)) {
    const head = {
      ...part,
      count: 0,
      nextOffset: log.nextOffset,
      logId: log.id,
    };
    let baseOffset: number = part.baseOffset;
    for (const record of singleRecords(part)) {
      yield concatBytes([record, encodeConsumeHead({ ...head, baseOffset })]);
      baseOffset += 1;
    }
  }
}

function* singleRecords(batch: RecordBatch): Generator<Uint8Array> {
  const { buffer } = batch;
  const range = { from: batch.recordsStart, end: buffer.length };
  const cursor = new RecordCursor(buffer, range);
  for (let offset = batch.baseOffset; cursor.next(); offset++) {
    const record = buffer.subarray(cursor.bodyStart, cursor.end);
    yield encodeConsumeRecord({ record, offset });
  }
}

function outOfRange(log: ServedLog, from: Offset): ProglogError {
  const { lowestOffset, nextOffset } = log;
  const range = nextOffset === lowestOffset
    ? `the log is empty and its next offset is ${nextOffset}`
    : `the log has ${lowestOffset} to ${nextOffset - 1}`;
  return new ProglogError(
    "offset_out_of_range",
    `offset out of range: ${from} (${range})`,
    {
      details: {
        offset: from,
        lowest_offset: lowestOffset,
        highest_offset: nextOffset - 1,
      },
    },
  );
}

/** In front of records: the message's head, 5 bytes of gRPC, 9 of HTTP/2. */
const HEADROOM_BYTES = CONSUME_HEAD_SIZE_MAX + 5 + 9;

/** The batch itself where it is one message; else copies of its parts. */
export function* cutBatch(
  batch: RecordBatch,
  bytesMax: number,
): Generator<RecordBatch> {
  const { buffer, recordsStart, laterTimes = [] } = batch;
  const isSmall = buffer.length - recordsStart <= bytesMax || batch.count === 1;
  if (isSmall && laterTimes.length === 0) return yield batch;
  const cursor = new RecordCursor(buffer, {
    from: recordsStart,
    end: buffer.length,
  });
  let { baseOffset, appendTimeMs } = batch;
  let start = recordsStart;
  let end = recordsStart;
  let count = 0;
  let timesPassed = 0;
  const part = () =>
    partOf(batch, { start, end, count, baseOffset, appendTimeMs });
  for (let place = 0; cursor.next(); place++) {
    const later = laterTimes[timesPassed];
    const isLater = later?.first === place;
    if (count > 0 && (isLater || cursor.end - start > bytesMax)) {
      yield part();
      baseOffset += count;
      start = end;
      count = 0;
    }
    if (isLater) {
      appendTimeMs = later.appendTimeMs;
      timesPassed += 1;
    }
    end = cursor.end;
    count += 1;
  }
  yield part();
}

/**
 * A batch in several messages: where one would be too large, and where records
 * with another append time begin, if the reader asked for these.
 */
function partOf(
  batch: RecordBatch,
  { start, end, ...part }:
    & Pick<RecordBatch, "count" | "baseOffset" | "appendTimeMs">
    & { readonly start: number; readonly end: number },
): RecordBatch {
  const buffer = new Uint8Array(HEADROOM_BYTES + end - start);
  buffer.set(batch.buffer.subarray(start, end), HEADROOM_BYTES);
  return { ...part, buffer, recordsStart: HEADROOM_BYTES };
}

/**
 * What is read at least, for messages that are smaller: an entry is read and
 * checked for many of them at once.
 */
const PIECE_BYTES_MIN = 64 * 1024;

export async function consumeStream(
  node: Node,
  message: Uint8Array,
  sink: ThrottledSink,
  call: ServerCall,
): Promise<void> {
  const request = readRequest(message, call);
  const endMin = request.offset;
  const name = parseLogName(request.log);
  const log = await openForReading(node, { name, request, endMin, call });
  const { forwarder } = node;
  const sleeper = new Sleeper({ log, name, call, forwarder });
  const access = new ReadAccess(node, name, call);
  try {
    await readAll({ log, request, sink, call, sleeper, access });
  } finally {
    sleeper.end();
  }
}

interface Reading {
  readonly log: ServedLog;
  readonly request: ConsumeRequest;
  readonly sink: ThrottledSink;
  readonly call: ServerCall;
  readonly sleeper: Sleeper;
  readonly access: ReadAccess;
}

async function readAll(
  { log, request, sink, call, sleeper, access }: Reading,
): Promise<void> {
  const batchBytesMax = Math.min(
    request.batchBytesMax,
    call.batchBytesMax ?? Infinity,
  );
  const end = request.stopsAtEnd ? log.nextOffset : END_OF_TIME;
  const bytesMax = Math.max(batchBytesMax, PIECE_BYTES_MIN);
  let from = resolveStart(log, request);
  let hasBegun = batchBytesMax === 0;
  while (from < end) {
    await room(sink);
    const { buffers } = call;
    const piece = await inRoomFor({ log, bytesMax, call }, (bytesMax) => {
      access.check();
      return readBatch(log, { ...request, bytesMax, from, end, call, buffers });
    });
    if (piece === undefined) {
      // The consumer knows its place before there is anything to read.
      if (!hasBegun) sink.send(emptyBatch(log, from));
      hasBegun = true;
      if (await sleeper.untilReadable(from) === "over") return;
      continue;
    }
    hasBegun = true;
    const isLent = batchBytesMax > 0 &&
      await sendCut(log, piece, { sink, bytesMax: batchBytesMax, buffers });
    if (batchBytesMax === 0) {
      await sendSingly(singleResponses(piece, { log, call }), sink);
    }
    if (!isLent) buffers?.giveBack(piece.buffer.buffer);
    from = offset(piece.baseOffset + piece.count);
  }
}

/** In the reference's form. */
async function sendSingly(messages: Iterable<Uint8Array>, sink: ThrottledSink) {
  for (const message of messages) {
    if (!sink.send(message)) await room(sink);
  }
}

/** Streams that are woken together find the room taken by each other. */
async function room(sink: ThrottledSink): Promise<void> {
  while (!sink.hasCapacity()) await sink.drained();
}

/** Whether the piece itself was sent, and not copies of its parts. */
async function sendCut(
  log: ServedLog,
  piece: RecordBatch,
  { sink, bytesMax, buffers }: {
    readonly sink: ThrottledSink;
    readonly bytesMax: number;
    readonly buffers: BufferPool | undefined;
  },
): Promise<boolean> {
  let isLent = false;
  for (const batch of cutBatch(piece, bytesMax)) {
    const start = prependHead(log, batch);
    isLent = batch === piece;
    if (isLent) buffers?.lend(batch.buffer.subarray(start - PREFIX_SIZE_BYTES));
    if (!sink.sendWithHeadroom(batch.buffer, start)) await room(sink);
  }
  return isLent;
}

function emptyBatch({ id, nextOffset }: ServedLog, from: Offset): Uint8Array {
  return encodeConsumeHead({
    baseOffset: from,
    count: 0,
    appendTimeMs: 0,
    nextOffset,
    logId: id,
  });
}

interface SleeperOptions {
  readonly log: ServedLog;
  /** The log's name. */
  readonly name: string;
  readonly call: ServerCall;
  readonly forwarder: Forwarder;
}

/**
 * Where a stream waits for what is not there yet. It waits as long as its call
 * lasts, but not on a node that knows no leader: that one is cut from the others
 * and would be silent.
 */
class Sleeper {
  readonly #options: SleeperOptions;
  readonly #wakeUp = new AbortController();
  readonly #forget: () => void;
  #isAsleep = false;
  #isLeaderless = false;

  constructor(options: SleeperOptions) {
    this.#options = options;
    const { call, forwarder } = options;
    call.signal.addEventListener("abort", this.#abort, { once: true });
    this.#forget = forwarder.onLeaderless(() => {
      if (!this.#isAsleep) return;
      this.#isLeaderless = true;
      this.#abort();
    });
  }

  /** "over": the call has ended. Throws `unavailable` where no leader is known. */
  async untilReadable(from: Offset): Promise<"readable" | "over"> {
    const { log, name, call } = this.#options;
    this.#isAsleep = true;
    await log.whenReadable(from, this.#wakeUp.signal);
    this.#isAsleep = false;
    if (this.#isLeaderless) throw leaderless(name);
    return call.signal.aborted ? "over" : "readable";
  }

  end(): void {
    this.#forget();
    this.#options.call.signal.removeEventListener("abort", this.#abort);
  }

  readonly #abort = (): void => this.#wakeUp.abort();
}

function leaderless(log: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot follow log "${log}" here: no leader is known; another agent may know one`,
    { details: { log } },
  );
}
