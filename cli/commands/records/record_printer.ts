/**
 * Prints consumed records to stdout as lines, raw bytes, JSON or a custom
 * format.
 */
import { concatBytes, equalBytes } from "../../../core/bytes/bytes.ts";
import { CLOCK_SKEW_MAX_MS } from "../../../core/log/read/time_search.ts";
import type { RecordHeader } from "../../../core/log/record/record.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { AppendTimes, ConsumeBatch } from "../../../net/client/mod.ts";
import type { DecodeResult } from "../../schemas/types.ts";
import { escapeJson, printNotice, writeOut } from "../../terminal/output.ts";
import type { KeyFilter } from "./key_filter.ts";
import {
  type DecodedFields,
  type RecordDecoder,
  type Strictness,
  toDisplayBytes,
} from "./record_decoder.ts";
import { type RecordFormatter, TOMBSTONE_TEXT } from "./record_format.ts";
import { recordToJson } from "./record_json.ts";
import type { RegistryHint } from "./registry.ts";
import { isBeyond, type TimeLimit } from "./time_limit.ts";

/** Encoded records of a log, or of one partition of a topic. */
export interface PrintableBatch extends Omit<ConsumeBatch, "nextOffset"> {
  /** The topic of the records, if several topics are read. */
  readonly topic?: string | undefined;
  /** The limit that replaces the printer's `timestampMaxMs` for this topic. */
  readonly timestampMaxMs?: number | undefined;
  /** Whether the values are the output of a command, and so must not be decoded. */
  readonly isTranslated?: boolean;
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
  readonly key?: KeyFilter | undefined;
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
  /** The name of the topic, for batches that have none. */
  readonly topic?: string | undefined;
  /** The decoder of keys and values. The format "raw" uses it only to filter by key. */
  readonly decoder?: RecordDecoder | undefined;
  /** Whether a record whose schema is missing is printed with its bytes. By default it is an error. */
  readonly showsMissingSchemas?: boolean;
  readonly hint?: RegistryHint | undefined;
}

/** The result of decoding a key or value, or undefined if it is not decoded. */
type Decoding = DecodeResult | Promise<DecodeResult> | undefined;

/** The record at a cursor, which has passed the filters. */
interface SelectedRecord extends DecodedFields {
  readonly batch: PrintableBatch;
  readonly cursor: RecordCursor;
  readonly offset: number;
}

const NEWLINE = 10;
const utf8 = new TextEncoder();
const NEWLINE_BYTES = Uint8Array.of(NEWLINE);
const TOMBSTONE_BYTES = utf8.encode(TOMBSTONE_TEXT);
const NO_HEADERS: readonly RecordHeader[] = [];
/** The size at which output is written. Decoded records can be far larger than their batch. */
const OUTPUT_BYTES_MAX = 1024 * 1024;

/** Filters, decodes and formats records, and prints them with few writes. */
export class Printer {
  readonly #format: PrintOptions["format"];
  readonly #key: KeyFilter | undefined;
  readonly #topic: string | undefined;
  readonly #decoder: RecordDecoder | undefined;
  readonly #strictness: Strictness | undefined;
  readonly #hint: RegistryHint | undefined;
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
    this.#topic = options.topic;
    this.#decoder = format === "raw" && key === undefined
      ? undefined
      : options.decoder;
    this.#strictness = options.showsMissingSchemas ? undefined : "schema";
    this.#hint = options.hint;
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

  /** The decoder of the printed keys and values, if they are decoded. */
  get decoder(): RecordDecoder | undefined {
    return this.isRaw ? undefined : this.#decoder;
  }

  /** Reports whether the count limit is reached, or a batch is beyond the time limit. */
  isFinishedAt({ count, appendTimeMs }: PrintableBatch): boolean {
    return this.#remainingCount === 0 ||
      (count > 0 && isBeyond(appendTimeMs, this.#limit));
  }

  /** Reports whether `print` would print the first record of a batch. */
  async selectsFirst(batch: PrintableBatch): Promise<boolean> {
    const cursor = new RecordCursor(batch.records);
    if (this.isFinishedAt(batch) || !cursor.next()) return false;
    if (!this.#matchesMetadata(cursor, batch)) return false;
    const decodedKey = await this.#decodeKey(cursor, batch);
    const offset = batch.baseOffset;
    await this.#check({ batch, cursor, offset, decodedKey }, this.#strictness);
    await this.#key?.prepare(decodedKey, this.#topicOf(batch));
    return this.#matchesKey(cursor, decodedKey);
  }

  /** Prints a batch. Resolves to true once the count or time limit is reached. */
  async print(batch: PrintableBatch): Promise<boolean> {
    return this.isFinishedAt(batch) || await this.printAll([batch]);
  }

  /**
   * Prints batches within the time limit. Resolves to true at the count limit. Rejects if
   * the registry fails, in which case only some of the records may have been printed.
   */
  async printAll(batches: readonly PrintableBatch[]): Promise<boolean> {
    await this.#renderAll(batches, writeOut, this.#strictness);
    return this.#remainingCount === 0;
  }

  /**
   * Returns the input of a command for batches, whose records count as printed. Rejects if
   * one of them does not decode.
   */
  async render(batches: readonly PrintableBatch[]): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    await this.#renderAll(batches, (bytes) => pieces.push(bytes), "any");
    return concatBytes(pieces);
  }

  /** Renders the selected records. It waits only while a schema is being fetched. */
  async #renderAll(
    batches: readonly PrintableBatch[],
    write: (bytes: Uint8Array) => void,
    strictness: Strictness | undefined,
  ): Promise<void> {
    const output = new OutputBuffer(write);
    const copiesValues = this.#decoder === undefined &&
      (this.#format === "lines" || this.#format === "raw");
    for (const batch of batches) {
      this.#checkStartTime(batch);
      this.#checkHint(batch);
      const cursor = new RecordCursor(batch.records);
      if (copiesValues) {
        output.addBytes(this.#renderValues(cursor, batch));
        continue;
      }
      for (let index = 0; this.#remainingCount > 0 && cursor.next(); index++) {
        if (!this.#matchesMetadata(cursor, batch)) continue;
        let decodedKey = this.#decodeKey(cursor, batch);
        if (decodedKey instanceof Promise) decodedKey = await decodedKey;
        const preparing = this.#key?.prepare(decodedKey, this.#topicOf(batch));
        if (preparing !== undefined) await preparing;
        const offset = batch.baseOffset +
          (batch.offsetDeltas?.[index] ?? index);
        if (!this.#matchesKey(cursor, decodedKey)) {
          // A key that does not decode may be the one that the user looks for.
          if (decodedKey?.kind === "undecodable") {
            output.flush();
            await this.#check(
              { batch, cursor, offset, decodedKey },
              strictness,
            );
          }
          const { topic, partition } = batch;
          const place = { topic, partition, offset };
          this.#decoder?.reportFailures({ decodedKey }, place);
          continue;
        }
        let decodedValue = this.#decodeValue(cursor, batch);
        if (decodedValue instanceof Promise) decodedValue = await decodedValue;
        const record = { batch, cursor, offset, decodedKey, decodedValue };
        if (
          decodedKey?.kind === "undecodable" ||
          decodedValue?.kind === "undecodable"
        ) {
          output.flush();
          await this.#check(record, strictness);
        }
        this.#countRecord();
        this.#renderRecord(output, record);
      }
    }
    output.flush();
  }

  /** Rejects if a key or value that did not decode must stop the reader. */
  async #check(
    selected: SelectedRecord,
    strictness: Strictness | undefined,
  ): Promise<void> {
    if (strictness === undefined) return;
    const { batch: { topic, partition }, cursor, offset } = selected;
    const record = {
      key: readKey(cursor),
      value: readValue(cursor),
      headers: readHeaders(cursor),
    };
    const place = { topic, partition, offset };
    await this.#decoder?.check(selected, { record, place, strictness });
  }

  #decodeKey(cursor: RecordCursor, batch: PrintableBatch): Decoding {
    const printsKey = this.#format !== "lines" && this.#format !== "raw";
    if (!cursor.hasKey || !(printsKey || this.#key)) return undefined;
    return this.#decoder?.decodeField({
      role: "key",
      bytes: readKey(cursor),
      headers: readHeaders(cursor),
    }, batch.topic);
  }

  #decodeValue(cursor: RecordCursor, batch: PrintableBatch): Decoding {
    if (batch.isTranslated || isEmptyTombstone(cursor)) return undefined;
    return this.decoder?.decodeField({
      role: "value",
      bytes: readValue(cursor),
      headers: readHeaders(cursor),
    }, batch.topic);
  }

  #checkHint({ records, isTranslated }: PrintableBatch): void {
    if (!this.#hint?.isPending || isTranslated || this.isRaw) return;
    const cursor = new RecordCursor(records);
    if (!cursor.next()) return;
    this.#hint.check({
      value: readValue(cursor),
      headers: readHeaders(cursor),
    });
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

  #renderRecord(output: OutputBuffer, record: SelectedRecord): void {
    const format = this.#format;
    if (format === "json" || format === "safe_json") {
      const line = `${toJsonLine(record)}\n`;
      return output.addText(format === "json" ? line : escapeJson(line));
    }
    const { batch, cursor, offset, decodedKey, decodedValue } = record;
    const { topic, partition, appendTimeMs } = batch;
    this.decoder?.reportFailures(record, { topic, partition, offset });
    if (format === "raw") return output.addBytes(readValue(cursor));
    const isTombstone = isEmptyTombstone(cursor);
    if (format === "lines") {
      if (decodedValue?.kind === "decoded") {
        return output.addText(`${decodedValue.json}\n`);
      }
      output.addBytes(isTombstone ? TOMBSTONE_BYTES : readValue(cursor));
      return output.addBytes(NEWLINE_BYTES);
    }
    const pieces = format.format({
      topic: topic ?? this.#topic,
      partition,
      offset,
      appendTimeMs,
      key: toDisplayBytes(readKey(cursor), decodedKey),
      value: toDisplayBytes(readValue(cursor), decodedValue),
      storedBytes: cursor.valueEnd - cursor.valueStart,
      headers: () => cursor.headers(),
      isTombstone,
    });
    for (const piece of pieces) output.addBytes(piece);
  }

  #countRecord(): void {
    this.#remainingCount -= 1;
    this.#printedCount += 1;
  }

  #matchesMetadata(cursor: RecordCursor, batch: PrintableBatch): boolean {
    const { timestampMaxMs = this.#timestampMaxMs } = batch;
    const isInTime = timestampMaxMs === Infinity ||
      (!cursor.usesAppendTime && cursor.timestampMs <= timestampMaxMs);
    return isInTime && this.#matchesHeaders(cursor);
  }

  #topicOf(batch: PrintableBatch): string {
    return batch.topic ?? this.#topic ?? "";
  }

  #matchesKey(cursor: RecordCursor, decoded?: DecodeResult): boolean {
    return this.#key?.matches(readKey(cursor), decoded) ?? true;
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

  /** Copies the stored values of a batch, without an object per record. */
  #renderValues(cursor: RecordCursor, batch: PrintableBatch): Uint8Array {
    const newline = this.#format === "lines" ? 1 : 0;
    // A record is at least one byte longer than its value, which leaves space
    // for the newline.
    let out = new Uint8Array(cursor.bytes.length);
    let position = 0;
    while (this.#remainingCount > 0 && cursor.next()) {
      if (!this.#matchesMetadata(cursor, batch)) continue;
      if (!this.#matchesKey(cursor)) continue;
      this.#countRecord();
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

/** Collects text and bytes, and writes them in large pieces. */
class OutputBuffer {
  readonly #write: (bytes: Uint8Array) => void;
  #pieces: Uint8Array[] = [];
  /** The text that follows `#pieces`. Encoding it at once is faster than by record. */
  #text = "";
  #size = 0;

  constructor(write: (bytes: Uint8Array) => void) {
    this.#write = write;
  }

  addText(text: string): void {
    this.#text += text;
    this.#size += text.length;
    if (this.#size >= OUTPUT_BYTES_MAX) this.flush();
  }

  addBytes(bytes: Uint8Array): void {
    this.#encodeText();
    this.#pieces.push(bytes);
    this.#size += bytes.length;
    if (this.#size >= OUTPUT_BYTES_MAX) this.flush();
  }

  flush(): void {
    this.#encodeText();
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#size = 0;
    this.#write(pieces.length === 1 ? pieces[0]! : concatBytes(pieces));
  }

  #encodeText(): void {
    if (this.#text === "") return;
    this.#pieces.push(utf8.encode(this.#text));
    this.#text = "";
  }
}

function toJsonLine(
  { batch, cursor, offset, decodedKey, decodedValue }: SelectedRecord,
): string {
  return recordToJson({
    topic: batch.topic,
    partition: batch.partition,
    offset,
    appendTimeMs: batch.appendTimeMs,
    timestampMs: cursor.timestampMs,
    flags: cursor.flags,
    headers: readHeaders(cursor),
    key: readKey(cursor),
    value: readValue(cursor),
    decodedKey,
    decodedValue,
  });
}

function readKey({ bytes, keyStart, keyEnd }: RecordCursor): Uint8Array {
  return bytes.subarray(keyStart, keyEnd);
}

function readValue({ bytes, valueStart, valueEnd }: RecordCursor): Uint8Array {
  return bytes.subarray(valueStart, valueEnd);
}

function readHeaders(cursor: RecordCursor): readonly RecordHeader[] {
  return cursor.headerCount === 0 ? NO_HEADERS : cursor.headers();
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
