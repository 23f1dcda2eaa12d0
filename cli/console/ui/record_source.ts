/**
 * Reads the records of a log, or those of all partitions of a topic in the order
 * of their append times. A read resumes after a lost connection.
 */
import {
  call,
  getResumeOffset,
  isTransient,
  type ReadOptions,
  RECONNECT_DELAY_MS,
  sleep,
  streamWithResume,
} from "./api.ts";
import type { TopicBatch } from "./messages.ts";
import { Row, toRows } from "./rows.ts";
import { decodeRows } from "./schema_api.ts";

const BATCH_BYTES_MAX = 256 * 1024;
/** The time for which a fetch waits for a record. It is below the proxy's timeout. */
const FETCH_WAIT_MS = 2_000;
/** The pause at the end of a topic, which keeps a live tail from fetching single records. */
const FETCH_PAUSE_MS = 200;

/** A log or a topic. */
export interface RecordSource {
  readonly kind: "log" | "topic";
  /** The name to display, if it differs from `name`, as it does for a partition. */
  readonly title?: string | undefined;
  readonly name: string;
  /** The topic of a partition, if it differs from `name`. */
  readonly topic?: string | undefined;
}

/** The fields of a request that say where a read starts, and whether it ends. */
export interface ReadRange {
  readonly start: string;
  readonly offset?: number;
  readonly atEnd?: "AT_END_STOP";
}

/** The reason why a read omits records. */
export type Omission = "withheld" | "deleted";

/** The options of a read of rows. */
export interface RowOptions extends ReadOptions {
  /** Called with the number of offsets that the read omits. */
  readonly onOmit?: (reason: Omission, count: number) => void;
  /** Whether keys and values are decoded with their schemas. */
  readonly decodes: boolean;
  /** Called before a batch is decoded, which may wait for the registry. */
  readonly onDecode?: () => void;
  /** Called when the caller has received the newest record. It may be called again. */
  readonly onCaughtUp?: () => void;
}

/** Yields the records of a source in batches, oldest first. A batch may be empty. */
export async function* readRows(
  { kind, name }: RecordSource,
  range: ReadRange,
  options: RowOptions,
): AsyncGenerator<Row[], void, undefined> {
  const read = kind === "log" ? readLog : readTopic;
  for await (const rows of read(name, range, options)) {
    if (options.decodes) {
      options.onDecode?.();
      yield await retryTransient(() => decodeRows(name, rows), options);
    } else yield rows;
  }
}

async function* readLog(
  log: string,
  range: ReadRange,
  options: RowOptions,
): AsyncGenerator<Row[], void, undefined> {
  const request = { log, ...range, batchBytesMax: BATCH_BYTES_MAX };
  let nextOffset = Infinity;
  // The end at the time of the first batch, since a busy log stays ahead of the read.
  let endOffset: number | undefined;
  for await (const batch of streamWithResume(request, options)) {
    // JSON has the field of a oneof in place of the oneof.
    const { withheldCount } = batch as { withheldCount?: string };
    if (withheldCount) options.onOmit?.("withheld", Number(withheldCount));
    const deletedCount = Number(batch.baseOffset) - nextOffset;
    if (deletedCount > 0) options.onOmit?.("deleted", deletedCount);
    nextOffset = getResumeOffset(batch);
    endOffset ??= Number(batch.nextOffset);
    yield toRows(batch);
    if (nextOffset >= endOffset) options.onCaughtUp?.();
  }
}

async function* readTopic(
  topic: string,
  range: ReadRange,
  options: RowOptions,
): AsyncGenerator<Row[], void, undefined> {
  const isLive = range.atEnd === undefined;
  const request = { topic, ...range, skipDeleted: true };
  for (let position = "";;) {
    const waitMs = isLive && position !== "" ? FETCH_WAIT_MS : 0;
    const batch = await fetchBatch({ ...request, position, waitMs }, options);
    position = batch.position;
    const { withheldCount, deletedCount } = batch;
    if (withheldCount) options.onOmit?.("withheld", Number(withheldCount));
    if (deletedCount !== "0") options.onOmit?.("deleted", Number(deletedCount));
    yield batch.records.map(({ record, partition, appendTimeMs }) =>
      new Row(record!, {
        partition,
        offset: Number(record!.offset),
        appendTimeMs: Number(appendTimeMs),
      })
    );
    if (!batch.isAtEnd) continue;
    options.onCaughtUp?.();
    if (!isLive) return;
    await sleep(FETCH_PAUSE_MS);
  }
}

function fetchBatch(
  request: object,
  options: ReadOptions,
): Promise<TopicBatch> {
  const { signal } = options;
  return retryTransient(
    () => call("proglog.v1.TopicRecords/Fetch", request, { signal }),
    options,
  );
}

/** Repeats a request while the console or the cluster is unavailable. */
async function retryTransient<Result>(
  send: () => Promise<Result>,
  { signal, onReconnect }: ReadOptions,
): Promise<Result> {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (signal.aborted || !isTransient(error)) throw error;
      onReconnect();
      await sleep(RECONNECT_DELAY_MS);
    }
  }
}
