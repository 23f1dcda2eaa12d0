/**
 * Prints consumed records to stdout as lines, raw bytes, JSON or a custom
 * format.
 */
import { concatBytes, equalBytes } from "../../../core/bytes/bytes.ts";
import { CLOCK_SKEW_MAX_MS } from "../../../core/log/read/time_search.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { AppendTimes, ConsumeBatch } from "../../../net/client/mod.ts";
import { escapeJson, printNotice, writeOut } from "../../terminal/output.ts";
import { type RecordFormatter, TOMBSTONE_TEXT } from "./record_format.ts";
import { recordToJson } from "./record_json.ts";
import { isBeyond, type TimeLimit } from "./time_limit.ts";

/** Encoded records of a log, or of one partition of a topic. */
export interface PrintableBatch extends Omit<ConsumeBatch, "nextOffset"> {
  /** The partition of the records, if they were read from a topic. */
  readonly partition?: number | undefined;
}

/** A header that a record must have. Without `value`, any value matches. */
export interface HeaderFilter {
  readonly name: string;
  readonly value?: Uint8Array;
}

/** Configures a {@link Printer}. */
export interface PrintOptions {
  /** The format "safe_json" is JSON with invisible characters escaped. */
  readonly format: "lines" | "raw" | "json" | "safe_json" | RecordFormatter;
  /** Maximum number of records to print. */
  readonly countMax: number;
  /** The key to filter by. If set, only records with this key are printed. */
  readonly key?: Uint8Array | undefined;
  /** The headers to filter by. Only records with all of them are printed. */
  readonly headers?: readonly HeaderFilter[] | undefined;
  /** The time at which the read starts. The first record with an earlier append time causes a notice. */
  readonly sinceMs?: number | undefined;
  /** The latest append time to print, in Unix milliseconds. */
  readonly untilMs: number;
  /** The latest timestamp to print. If it is finite, records without one are omitted. */
  readonly timestampMaxMs?: number;
  /** How far the cluster's clock is ahead of the local clock. */
  readonly skewMs?: number;
}

const NEWLINE = 10;
const TOMBSTONE_BYTES = new TextEncoder().encode(TOMBSTONE_TEXT);

/** Filters and formats records, and prints each batch with a single write. */
export class Printer {
  readonly #format: PrintOptions["format"];
  readonly #key: Uint8Array | undefined;
  readonly #headers: readonly HeaderFilter[] | undefined;
  readonly #limit: Pick<TimeLimit, "untilMs" | "skewMs">;
  readonly #timestampMaxMs: number;
  /** The append time below which a batch causes a notice. */
  #noticeBeforeMs: number;
  #remainingCount: number;
  #printedCount = 0;

  constructor(options: PrintOptions) {
    const { format, countMax, key, headers, untilMs } = options;
    this.#format = format;
    this.#key = key;
    this.#headers = headers;
    this.#remainingCount = countMax;
    this.#limit = { untilMs, skewMs: options.skewMs ?? 0 };
    this.#timestampMaxMs = options.timestampMaxMs ?? Infinity;
    this.#noticeBeforeMs = (options.sinceMs ?? 0) - CLOCK_SKEW_MAX_MS;
  }

  /** The number of records printed so far. */
  get printedCount(): number {
    return this.#printedCount;
  }

  /**
   * The append times to request from the server: "all" if they are printed or
   * compared with `untilMs`.
   */
  get appendTimes(): AppendTimes {
    const printsTime = this.#format !== "lines" && this.#format !== "raw";
    return printsTime || this.#limit.untilMs < Infinity ? "all" : "first";
  }

  /** Whether values are printed without separators. */
  get isRaw(): boolean {
    return this.#format === "raw";
  }

  /** Reports whether the count limit is reached, or a batch is beyond the time limit. */
  isFinishedAt({ count, appendTimeMs }: PrintableBatch): boolean {
    return this.#remainingCount === 0 ||
      (count > 0 && isBeyond(appendTimeMs, this.#limit));
  }

  /** Reports whether `print` would print the first record of a batch. */
  selectsFirst(batch: PrintableBatch): boolean {
    const cursor = new RecordCursor(batch.records);
    return !this.isFinishedAt(batch) && cursor.next() && this.#matches(cursor);
  }

  /** Prints a batch. Returns true once the count or time limit is reached. */
  print(batch: PrintableBatch): boolean {
    if (this.isFinishedAt(batch)) return true;
    writeOut(this.render(batch));
    return this.#remainingCount === 0;
  }

  /** Prints batches within the time limit with a single write. Returns true at the count limit. */
  printAll(batches: readonly PrintableBatch[]): boolean {
    writeOut(concatBytes(batches.map((batch) => this.render(batch))));
    return this.#remainingCount === 0;
  }

  /**
   * Returns the output for a batch without writing it. Its records count as
   * printed.
   */
  render(batch: PrintableBatch): Uint8Array {
    this.#checkStartTime(batch);
    const cursor = new RecordCursor(batch.records);
    if (this.#format === "json" || this.#format === "safe_json") {
      return this.#renderJson(cursor, batch);
    }
    return typeof this.#format === "object"
      ? this.#renderWith(this.#format, cursor, batch)
      : this.#renderValues(cursor);
  }

  /** Prints a notice, once, if the search by time has included a batch that it could not date. */
  #checkStartTime({ count, appendTimeMs }: PrintableBatch): void {
    // A time of 0 means that the server has not sent it.
    if (count === 0 || !appendTimeMs || appendTimeMs >= this.#noticeBeforeMs) {
      return;
    }
    this.#noticeBeforeMs = 0;
    printNotice(
      "some of these records may be older than the start time: they have earlier append times, but a leader's clock was wrong around then. --json shows the times",
    );
  }

  #renderJson(cursor: RecordCursor, batch: PrintableBatch): Uint8Array {
    let text = "";
    for (const record of this.#selectedRecords(cursor, batch)) {
      const { timestampMs, flags } = cursor;
      const headers = cursor.headers();
      text += `${recordToJson({ ...record, headers, timestampMs, flags })}\n`;
    }
    if (this.#format === "safe_json") text = escapeJson(text);
    return new TextEncoder().encode(text);
  }

  #renderWith(
    formatter: RecordFormatter,
    cursor: RecordCursor,
    batch: PrintableBatch,
  ): Uint8Array {
    const pieces: Uint8Array[] = [];
    const headers = () => cursor.headers();
    for (const record of this.#selectedRecords(cursor, batch)) {
      const isTombstone = isEmptyTombstone(cursor);
      pieces.push(...formatter.format({ ...record, headers, isTombstone }));
    }
    return concatBytes(pieces);
  }

  *#selectedRecords(
    cursor: RecordCursor,
    { partition, baseOffset, appendTimeMs, offsetDeltas }: PrintableBatch,
  ) {
    const { bytes } = cursor;
    let index = -1;
    for (let steps; (steps = this.#advance(cursor)) > 0;) {
      index += steps;
      const offset = baseOffset + (offsetDeltas?.[index] ?? index);
      const key = bytes.subarray(cursor.keyStart, cursor.keyEnd);
      const value = bytes.subarray(cursor.valueStart, cursor.valueEnd);
      yield { partition, offset, appendTimeMs, key, value };
    }
  }

  /**
   * Advances `cursor` to the next record to print. Returns the number of
   * records that it moved by, or 0 if no record is left to print.
   */
  #advance(cursor: RecordCursor): number {
    if (this.#remainingCount === 0) return 0;
    for (let steps = 1; cursor.next(); steps++) {
      if (!this.#matches(cursor)) continue;
      this.#remainingCount -= 1;
      this.#printedCount += 1;
      return steps;
    }
    return 0;
  }

  #matches(cursor: RecordCursor): boolean {
    return this.#matchesKey(cursor) && this.#matchesHeaders(cursor) &&
      this.#matchesTimestamp(cursor);
  }

  #matchesTimestamp(cursor: RecordCursor): boolean {
    return this.#timestampMaxMs === Infinity ||
      (!cursor.usesAppendTime && cursor.timestampMs <= this.#timestampMaxMs);
  }

  #matchesKey({ bytes, keyStart, keyEnd }: RecordCursor): boolean {
    return this.#key === undefined ||
      equalBytes(bytes.subarray(keyStart, keyEnd), this.#key);
  }

  #matchesHeaders(cursor: RecordCursor): boolean {
    if (this.#headers === undefined) return true;
    const headers = cursor.headers();
    return this.#headers.every(({ name, value }) =>
      headers.some((header) =>
        header.name === name &&
        (value === undefined ||
          !header.isNull && equalBytes(header.value, value))
      )
    );
  }

  #renderValues(cursor: RecordCursor): Uint8Array {
    const newline = this.#format === "lines" ? 1 : 0;
    // A record is at least one byte longer than its value, which leaves space
    // for the newline.
    let out = new Uint8Array(cursor.bytes.length);
    let position = 0;
    while (this.#advance(cursor) > 0) {
      if (newline === 1 && isEmptyTombstone(cursor)) {
        // The text of a tombstone may be longer than its record.
        const remainingBytes = cursor.bytes.length - cursor.end;
        out = grow(out, position + TOMBSTONE_BYTES.length + 1 + remainingBytes);
        out.set(TOMBSTONE_BYTES, position);
        position += TOMBSTONE_BYTES.length;
      }
      out.set(
        cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd),
        position,
      );
      position += cursor.valueEnd - cursor.valueStart;
      if (newline === 1) out[position++] = NEWLINE;
    }
    return out.subarray(0, position);
  }
}

/**
 * Reports whether the current record is a tombstone without a value. A log that
 * is not compacted accepts tombstones with a value, which is then printed.
 */
export function isEmptyTombstone(cursor: RecordCursor): boolean {
  return cursor.isTombstone && cursor.valueEnd === cursor.valueStart;
}

/** Returns `bytes`, or a longer copy if it is shorter than `lengthMin`. */
function grow(
  bytes: Uint8Array<ArrayBuffer>,
  lengthMin: number,
): Uint8Array<ArrayBuffer> {
  if (bytes.length >= lengthMin) return bytes;
  const grown = new Uint8Array(2 * lengthMin);
  grown.set(bytes);
  return grown;
}
