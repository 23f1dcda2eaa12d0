/** Helpers that create, fill and read a log on an in-memory disk. */

import { allocateWindow } from "../../../../core/bytes.ts";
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
import { encodeRecords } from "../../../../core/log/record.ts";
import { decodeRecords } from "../../../../core/log/record_walk.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

/** The directory of the test log. */
export const DIRECTORY = "/data/log";

const utf8 = new TextEncoder();
const text = new TextDecoder();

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
  return encodeRecords(values.map((value) => ({ value: utf8.encode(value) })));
}

/** Encodes one entry into a buffer of its own. */
export function encodeSingleEntry(entry: NewEntry): Uint8Array<ArrayBuffer> {
  const window = allocateWindow(entryLengthBytes(entry));
  encodeEntry(entry, window, 0);
  return window.bytes;
}

/** Returns the offset that a log's next record will get. */
export function nextOffsetOf(log: Log, logId: LogId = DEFAULT_LOG_ID): Offset {
  return log.records.boundsOf(logId).next;
}

/** Returns the offset of a log's first retained record. */
export function lowestOffsetOf(
  log: Log,
  logId: LogId = DEFAULT_LOG_ID,
): Offset {
  return log.records.boundsOf(logId).start;
}

/**
 * Returns an entry that can be appended to `log` next. `more` overrides its
 * fields.
 */
export function entryFor(
  log: Log,
  values: readonly string[],
  more: Partial<NewEntry> = {},
): NewEntry {
  const logId = more.logId ?? DEFAULT_LOG_ID;
  const logFields = (more.kind ?? "data") === "data" &&
    { logId, baseOffset: more.baseOffset ?? nextOffsetOf(log, logId) };
  return {
    index: logIndex(log.lastIndex + 1),
    term: term(Math.max(1, log.lastTerm)),
    kind: "data",
    ...logFields,
    recordCount: values.length,
    appendTimeMs: 1_000 + log.lastIndex,
    records: encodeValues(values),
    ...more,
  };
}

/** Appends one entry per list of values, without syncing. */
export function appendEntries(log: Log, entries: readonly string[][]): void {
  for (const values of entries) log.append(entryFor(log, values));
}

/** Appends `count` entries, each with the single record "v<index>". */
export function appendCount(log: Log, count: number): void {
  for (let i = 0; i < count; i++) {
    log.append(entryFor(log, [`v${log.lastIndex + 1}`]));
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
  let next = lowestOffsetOf(log, logId);
  while (true) {
    const run = log.records.read({
      logId,
      offset: next,
      bytesMax,
      oversized: "split",
    });
    if (!run.ok) return values;
    if (run.baseOffset !== next) {
      throw new Error(`Got offset ${run.baseOffset}`);
    }
    const records = decodeRecords(run.records);
    if (records.length !== run.count) throw new Error("Wrong record count");
    values.push(...records.map(({ value }) => text.decode(value)));
    next = offset(next + run.count);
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
      const values = decodeRecords(records).map((r) => text.decode(r.value));
      lines.push(`${index} ${term} ${kind} ${baseOffset} ${values.join(",")}`);
    }
    from = logIndex(range.lastIndex + 1);
  }
}
