/**
 * Streams the records of a log. The stream reads large chunks until it has caught up,
 * splits each into responses of the requested size, and then waits for appends. A
 * stalled reader holds one chunk, plus what its connection has queued.
 */
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import { isCold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { selectByKey } from "../../../core/log/record/key_filter.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { readWhenWarm } from "../cold_reads.ts";
import type { Node } from "../node.ts";
import { ReadAccess } from "../read_access.ts";
import type { ServedLog } from "../replica.ts";
import type {
  Call,
  FetchRequest,
  FetchResponse,
  RecordBatch,
  Selection,
  Sink,
} from "../types.ts";
import {
  canReadGaps,
  findRequestCleanOffset,
  type FirstFields,
  getFirstFields,
  keyFilterError,
  NO_END,
  openForReading,
  type ReadableLog,
  readBatch,
  readWithReservation,
  resolveStart,
  searchStart,
  toResponse,
} from "./fetch.ts";
import { coverGap, coverGaps, extendEnd, hasGaps } from "./gaps.ts";
import {
  batchRecords,
  emptyBatch,
  splitBatch,
  splitRecords,
} from "./record_batch.ts";

/**
 * Minimum size of a read, so that a log entry is verified once rather than for
 * each small response.
 */
const CHUNK_BYTES_MIN = 64 * 1024;

/** The request and the destination of a stream. */
export interface FetchChannel {
  readonly request: FetchRequest;
  readonly sink: Sink<FetchResponse>;
}

/** The state of one open stream. */
interface StreamState extends FetchChannel, ReadableLog {
  readonly call: Call;
  readonly waiter: AppendWaiter;
  readonly access: ReadAccess;
  /** The offset below which the reader needs no tombstone. */
  readonly cleanOffset: number;
}

/** Sends records until the call ends or, if requested, the end of the log is reached. */
export async function fetchStream(
  node: Node,
  call: Call,
  { request, sink }: FetchChannel,
): Promise<void> {
  if (request.key !== undefined && request.batchBytesMax === 0) {
    throw keyFilterError();
  }
  const requiredEndOffset = request.offset;
  const readableLog = await openForReading(node, call, {
    request,
    requiredEndOffset,
  });
  const waiter = new AppendWaiter(readableLog, call);
  const access = new ReadAccess(readableLog.raftGroup, readableLog.name, call);
  const stopWatch = access.watch((error) => waiter.fail(error));
  const { log } = readableLog;
  const cleanOffset = findRequestCleanOffset(log, request);
  const withheldCount = stopsAtTransaction(log, request)
    ? countWithheld(log)
    : 0;
  const firstSink =
    request.batchBytesMax > 0 && (withheldCount > 0 || log.mayHaveGaps)
      ? new FirstResponseSink(sink, {
        ...getFirstFields(log, { withheldCount, cleanOffset }),
        ...(withheldCount > 0 && { stableOffset: log.stableOffset }),
      })
      : undefined;
  try {
    const position = await sendRecords({
      raftGroup: readableLog.raftGroup,
      name: readableLog.name,
      log,
      request,
      sink: firstSink ?? sink,
      call,
      waiter,
      access,
      cleanOffset,
    });
    if (withheldCount > 0 && firstSink?.hasReported === false) {
      firstSink.send(toResponse(log, emptyBatch(position)));
    }
  } finally {
    stopWatch();
    waiter.close();
  }
}

/** Reports whether a stream of batches will end before withheld records. */
function stopsAtTransaction(log: ServedLog, request: FetchRequest): boolean {
  const from = request.start === "offset" ? request.offset : 0;
  return request.stopsAtEnd && request.batchBytesMax > 0 &&
    countWithheld(log, from) > 0;
}

/** Sends the records of a stream, and returns the offset at which it has ended. */
async function sendRecords(stream: StreamState): Promise<Offset> {
  const { raftGroup, log, request, sink, call, waiter, access } = stream;
  const batchBytesMax = Math.min(
    request.batchBytesMax,
    call.batchBytesMax ?? Infinity,
  );
  const acceptsGaps = canReadGaps(request);
  let end = request.stopsAtEnd ? log.stableOffset : NO_END;
  const bytesMax = Math.max(batchBytesMax, CHUNK_BYTES_MIN);
  const { key } = request;
  // A key filter needs all append times, because its first match may be
  // anywhere in the chunk.
  const appendTimes = key === undefined
    ? request.appendTimes ?? "first"
    : "all";
  const search = searchStart(stream, call, request);
  const position = search === undefined ? request : await search;
  const start = resolveStart(log, position);
  const context = {
    signal: call.signal,
    deadlineMs: call.deadlineMs,
    recheck: () => access.check(),
  };
  let from = isCold(start)
    ? await readWhenWarm(context, () => resolveStart(log, position))
    : start;
  // Until the first read, a start such as "earliest" skips records that are
  // deleted in the meantime.
  let isStartRelative = request.start !== "offset";
  // A stream that was woken by an append is not paced, to keep its latency low.
  let isTailing = false;
  // A client that reads batches is sent its start offset even if there are no
  // records yet.
  let needsPosition = batchBytesMax > 0;
  while (from < end) {
    await waitForCapacity(sink);
    const { buffers } = call;
    let chunk = await readWithReservation(
      { log, bytesMax, call },
      (bytesMax) => {
        access.check();
        if (isStartRelative) from = offset(Math.max(from, log.lowestOffset));
        if (request.stopsAtEnd) end = extendEnd(log, end);
        const isCatchingUp = !isTailing && from < log.stableOffset;
        return (isCatchingUp && raftGroup.timeSlicer.deferIfDue("catch_up")) ||
          readBatch(log, {
            appendTimes,
            bytesMax,
            from,
            end,
            call,
            buffers,
            acceptsGaps,
            cleanOffset: stream.cleanOffset,
          });
      },
    );
    if (from >= end) return from;
    isStartRelative = false;
    isTailing = chunk === undefined;
    if (chunk === undefined) {
      if (needsPosition) sink.send(toResponse(log, emptyBatch(from)));
      needsPosition = false;
      if (await waiter.wait(from) === "closed") return from;
      continue;
    }
    needsPosition = false;
    // Unless the log is compacted, skipped offsets are a fault that the client must see.
    if (!log.mayHaveGaps) from = offset(chunk.baseOffset);
    if (key !== undefined) await sendFiltered(stream, chunk, { from, key });
    else if (batchBytesMax > 0 && hasGaps(chunk, from)) {
      await sendWithGaps(stream, chunk, { from, bytesMax: batchBytesMax });
    } else await sendChunk(stream, chunk, batchBytesMax);
    from = offset(offsetAfter(chunk));
    // A suspended function retains its variables. A buffer that is retained
    // during the next wait is promoted to V8's old generation, where only a
    // full collection frees it.
    chunk = undefined;
  }
  await waitForCapacity(sink);
  return from;
}

/**
 * Sends a chunk, and returns its buffer to the pool unless the sink has taken
 * it. It does not wait for capacity after the last response, so that a slow
 * reader does not retain a chunk that has been sent.
 */
async function sendChunk(
  { log, sink, call }: StreamState,
  chunk: RecordBatch,
  bytesMax: number,
): Promise<void> {
  const batches = bytesMax === 0
    ? splitRecords(chunk)
    : splitBatch(chunk, bytesMax);
  const { id: logId } = log;
  let isPooled = false;
  let hasCapacity = true;
  for (const batch of batches) {
    if (!hasCapacity) await waitForCapacity(sink);
    isPooled = batch === chunk;
    const response = { batch, stableOffset: log.stableOffset, logId, isPooled };
    hasCapacity = sink.send(response);
  }
  if (!isPooled) call.buffers?.giveBack(chunk.buffer.buffer);
}

/**
 * Sends a chunk that was read at `from` and skips offsets, and returns its
 * buffer to the pool.
 */
async function sendWithGaps(
  { log, sink, call }: StreamState,
  chunk: RecordBatch,
  { from, bytesMax }: { readonly from: Offset; readonly bytesMax: number },
): Promise<void> {
  let isBufferSent = false;
  for (const part of coverGaps(splitBatch(chunk, bytesMax), from)) {
    isBufferSent = part.batch.buffer === chunk.buffer;
    const response = toResponse(log, part.batch, part.selection);
    if (!sink.send(response)) await waitForCapacity(sink);
  }
  if (!isBufferSent) call.buffers?.giveBack(chunk.buffer.buffer);
}

/**
 * Sends the records of a chunk that was read at `from` and that match `key`,
 * and returns the chunk's buffer to the pool.
 */
async function sendFiltered(
  { raftGroup, log, request, sink, call }: StreamState,
  chunk: RecordBatch,
  { from, key }: { readonly from: Offset; readonly key: Uint8Array },
): Promise<void> {
  if (chunk.baseOffset > from) {
    const gap = coverGap({ from, end: chunk.baseOffset });
    const response = toResponse(log, gap.batch, gap.selection);
    if (!sink.send(response)) await waitForCapacity(sink);
  }
  for (const { batch, selection } of filterChunk(chunk, key, request)) {
    const response = toResponse(log, batch, selection);
    if (!sink.send(response)) await waitForCapacity(sink);
  }
  call.buffers?.giveBack(chunk.buffer.buffer);
  // Responses without records cause no backpressure, so the stream must yield
  // to the event loop explicitly.
  await raftGroup.timeSlicer.yieldIfDue();
}

/**
 * Waits until a sink has capacity. It loops because streams that wake together
 * compete for the same capacity.
 */
export async function waitForCapacity(sink: Sink<never>): Promise<void> {
  while (!sink.hasCapacity()) await sink.drained();
}

/**
 * Waits for appends until the call ends. The wait fails on a node without a
 * leader, because that node may be partitioned, and its streams would otherwise
 * stall without an error.
 */
class AppendWaiter {
  readonly #readableLog: ReadableLog;
  readonly #call: Call;
  readonly #interruption = new AbortController();
  readonly #unsubscribe: () => void;
  #isWaiting = false;
  #failure: ProglogError | undefined;

  constructor(readableLog: ReadableLog, call: Call) {
    this.#readableLog = readableLog;
    this.#call = call;
    call.signal.addEventListener("abort", this.#interrupt, { once: true });
    this.#unsubscribe = readableLog.raftGroup.forwarder.onLeaderless(() => {
      if (this.#isWaiting) {
        this.fail(
          leaderlessError(readableLog.raftGroup.replica, readableLog.name),
        );
      }
    });
  }

  /** Waits until an offset is readable. Throws `unavailable` if no leader is known. */
  async wait(from: Offset): Promise<"readable" | "closed"> {
    const { log } = this.#readableLog;
    this.#isWaiting = true;
    await log.whenReadable(from, this.#interruption.signal);
    this.#isWaiting = false;
    if (this.#failure !== undefined) throw this.#failure;
    return this.#call.signal.aborted ? "closed" : "readable";
  }

  /** Makes the current wait, or the next one, throw `error`. */
  fail(error: ProglogError): void {
    this.#failure ??= error;
    this.#interrupt();
  }

  close(): void {
    this.#unsubscribe();
    this.#call.signal.removeEventListener("abort", this.#interrupt);
  }

  readonly #interrupt = (): void => this.#interruption.abort();
}

/** Returns the error that ends a waiting reader on a node that may be falling behind. */
export function leaderlessError(
  catalog: TopicCatalog,
  log: string,
): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot follow ${
      describeLog(catalog, log)
    } here: no leader is known, or this node cannot keep up with it; try another node`,
    { details: { log } },
  );
}

/** The fields that a `FirstResponseSink` adds. */
type Report = FirstFields & { readonly stableOffset?: number };

/**
 * A sink that adds fields to the first response, so that a reader that stops early
 * gets them too. They are from the start of the stream, which does not continue if
 * a transaction ends in the meantime.
 */
class FirstResponseSink implements Sink<FetchResponse> {
  readonly #sink: Sink<FetchResponse>;
  #report: Report | undefined;

  constructor(sink: Sink<FetchResponse>, report: Report) {
    this.#sink = sink;
    this.#report = report;
  }

  /** Whether the first response has been sent. */
  get hasReported(): boolean {
    return this.#report === undefined;
  }

  send(response: FetchResponse): boolean {
    const report = this.#report;
    this.#report = undefined;
    return this.#sink.send(report ? { ...response, ...report } : response);
  }

  hasCapacity(): boolean {
    return this.#sink.hasCapacity();
  }

  drained(): Promise<void> {
    return this.#sink.drained();
  }
}

/** The selected records of a range of offsets. `baseOffset` is the start of the range. */
interface FilteredBatch {
  readonly batch: RecordBatch;
  readonly selection: Selection;
}

/**
 * Filters a chunk, which is the result of one read, by key. Yields batches of
 * matching records whose ranges together cover all offsets of a chunk. It yields a
 * single batch unless the request needs exact append times, in which case it
 * yields one for each append time among the matches. The chunk must have been read
 * with all append times.
 */
export function* filterChunk(
  chunk: RecordBatch,
  key: Uint8Array,
  { appendTimes }: Pick<FetchRequest, "appendTimes">,
): Generator<FilteredBatch> {
  const scanned = batchRecords(chunk);
  const { records, offsetDeltas: indexes } = selectByKey(scanned, key);
  const times = appendTimesAt(chunk, indexes);
  const offsetDeltas = indexes.map((index) =>
    recordOffset(chunk, index) - chunk.baseOffset
  );
  let [first, position, startDelta] = [0, 0, 0];
  do {
    let end = appendTimes === "all" ? first : offsetDeltas.length;
    while (end < offsetDeltas.length && times[end] === times[first]) end++;
    const endPosition = skipRecords(records, position, end - first);
    const endDelta = offsetDeltas[end] ?? offsetAfter(chunk) - chunk.baseOffset;
    yield {
      batch: {
        baseOffset: chunk.baseOffset + startDelta,
        count: end - first,
        appendTimeMs: times[first] ?? 0,
        buffer: records.subarray(position, endPosition),
        recordsStart: 0,
      },
      selection: {
        offsetDeltas: offsetDeltas.slice(first, end).map((delta) =>
          delta - startDelta
        ),
        resumeOffset: chunk.baseOffset + endDelta,
        scannedBytes: first === 0 ? scanned.length : 0,
      },
    };
    [first, position, startDelta] = [end, endPosition, endDelta];
  } while (first < offsetDeltas.length);
}

/** Returns the append times of the records at the given ascending indexes of a batch. */
function appendTimesAt(
  { appendTimeMs, laterTimes = [] }: RecordBatch,
  indexes: readonly number[],
): number[] {
  let timeMs = appendTimeMs;
  let next = 0;
  return indexes.map((index) => {
    for (
      ;
      next < laterTimes.length && laterTimes[next]!.first <= index;
      next++
    ) {
      timeMs = laterTimes[next]!.appendTimeMs;
    }
    return timeMs;
  });
}
