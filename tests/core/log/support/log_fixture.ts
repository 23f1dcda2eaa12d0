/** Helpers that create, fill and read a log on an in-memory disk. */

import { allocateWindow } from "../../../../core/bytes/bytes.ts";
import {
  DEFAULT_LOG_ID,
  type LogId,
  logIndex,
  type Offset,
  offset,
  term,
} from "../../../../core/ids.ts";
import {
  decodeEntries,
  encodeEntry,
  entryLengthBytes,
  type NewEntry,
} from "../../../../core/log/entry.ts";
import { Log, type LogOptions } from "../../../../core/log/log.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

/** The directory of the test log. */
export const DIRECTORY = "/data/log";

const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder();

/** The segment limits of a test log. */
export type TestConfig = NonNullable<LogOptions["config"]>;

/** Opens the log in `DIRECTORY` with a fixed random seed. */
export function openLog(
  disk: MemoryDisk,
  config: TestConfig = {},
  options: Partial<LogOptions> = {},
) {
  return Log.open({
    disk,
    directory: DIRECTORY,
    random: new SeededRandom(7),
    config,
    ...options,
  });
}

/** Creates an empty log on a new disk. */
export async function newLog(config: TestConfig = {}) {
  const disk = new MemoryDisk();
  const { log } = await openLog(disk, config);
  return { disk, log };
}

/** Encodes one record per string. */
export function encodeValues(
  values: readonly string[],
): Uint8Array<ArrayBuffer> {
  return encodeRecords(
    values.map((value) => ({ value: utf8Encoder.encode(value) })),
  );
}

/** Encodes one entry into a buffer of its own. */
export function encodeSingleEntry(entry: NewEntry): Uint8Array<ArrayBuffer> {
  const window = allocateWindow(entryLengthBytes(entry));
  encodeEntry(entry, window, 0);
  return window.bytes;
}

/** Returns the offset that a log's next record will get. */
export function getNextOffset(log: Log, logId: LogId = DEFAULT_LOG_ID): Offset {
  return log.records.boundsOf(logId).next;
}

/** Returns the offset of a log's first retained record. */
export function getLowestOffset(
  log: Log,
  logId: LogId = DEFAULT_LOG_ID,
): Offset {
  return log.records.boundsOf(logId).start;
}

/**
 * Returns an entry that can be appended to `log` next. `overrides` replaces any
 * of its fields.
 */
export function createNextEntry(
  log: Log,
  values: readonly string[],
  overrides: Partial<NewEntry> = {},
): NewEntry {
  const logId = overrides.logId ?? DEFAULT_LOG_ID;
  const logFields = (overrides.kind ?? "data") === "data" &&
    { logId, baseOffset: overrides.baseOffset ?? getNextOffset(log, logId) };
  return {
    index: logIndex(log.lastIndex + 1),
    term: term(Math.max(1, log.lastTerm)),
    kind: "data",
    ...logFields,
    recordCount: values.length,
    appendTimeMs: 1_000 + log.lastIndex,
    records: encodeValues(values),
    ...overrides,
  };
}

/** Appends one entry per list of values, without syncing. */
export function appendEntries(log: Log, entries: readonly string[][]): void {
  for (const values of entries) log.append(createNextEntry(log, values));
}

/** Appends `count` entries, each with the single record "v<index>". */
export function appendNumberedEntries(log: Log, count: number): void {
  for (let i = 0; i < count; i++) {
    log.append(createNextEntry(log, [`v${log.lastIndex + 1}`]));
  }
}

/**
 * Returns the values of all records of a log, reading `bytesMax` bytes at a
 * time.
 */
export function readValues(
  log: Log,
  bytesMax = 200,
  logId: LogId = DEFAULT_LOG_ID,
): string[] {
  const values: string[] = [];
  let nextOffset = getLowestOffset(log, logId);
  while (true) {
    const result = log.records.read({
      logId,
      offset: nextOffset,
      bytesMax,
      oversized: "split",
    });
    if (!result.ok) return values;
    if (result.baseOffset !== nextOffset) {
      throw new Error(`Got offset ${result.baseOffset}`);
    }
    const records = decodeRecords(result.records);
    if (records.length !== result.count) throw new Error("Wrong record count");
    values.push(...records.map(({ value }) => utf8Decoder.decode(value)));
    nextOffset = offset(nextOffset + result.count);
  }
}

/**
 * Returns one line per entry, with its index, term, kind, base offset and
 * values.
 */
export function describeEntries(log: Log): string[] {
  const lines: string[] = [];
  let from = log.firstIndex;
  while (true) {
    const range = log.entriesFrom({ from, bytesMax: 300, countMax: 5 });
    if (range === undefined) return lines;
    const decoded = decodeEntries(range.bytes);
    if (!decoded.ok) throw new Error(`Raw entries: ${decoded.reason}`);
    for (const { index, term, kind, baseOffset, records } of decoded.entries) {
      const values = decodeRecords(records).map((r) =>
        utf8Decoder.decode(r.value)
      );
      lines.push(`${index} ${term} ${kind} ${baseOffset} ${values.join(",")}`);
    }
    from = logIndex(range.lastIndex + 1);
  }
}
