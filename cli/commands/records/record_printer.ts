/**
 * Prints consumed records to stdout as lines, raw bytes, JSON or a custom
 * format.
 */
import { concatBytes, equalBytes } from "../../../core/bytes.ts";
import { RecordCursor } from "../../../core/log/record_walk.ts";
import type { AppendTimes, ConsumeBatch } from "../../../net/client/mod.ts";
import { writeOut } from "../../terminal/output.ts";
import type { RecordWriter } from "./record_format.ts";
import { recordToJson } from "./record_json.ts";

/** Configures a {@link Printer}. */
export interface PrintOptions {
  readonly form: "lines" | "raw" | "json" | RecordWriter;
  /** Maximum number of records to print. */
  readonly countMax: number;
  /** If set, only records with this key are printed. */
  readonly key?: Uint8Array | undefined;
  /** The latest append time to print, in Unix milliseconds. */
  readonly untilMs: number;
}

const NEWLINE = 10;

/** Filters and formats records, and prints each batch with a single write. */
export class Printer {
  readonly #form: PrintOptions["form"];
  readonly #key: Uint8Array | undefined;
  readonly #untilMs: number;
  #left: number;
  /** The number of records printed so far. */
  printed = 0;

  constructor({ form, countMax, key, untilMs }: PrintOptions) {
    this.#form = form;
    this.#key = key;
    this.#left = countMax;
    this.#untilMs = untilMs;
  }

  /**
   * Which append times the server must send: all of them if they are printed or
   * filtered on.
   */
  get appendTimes(): AppendTimes {
    const isTold = this.#form === "json" || typeof this.#form === "object";
    return isTold || this.#untilMs < Infinity ? "all" : "first";
  }

  /** Prints a batch. Returns true once the count or time limit is reached. */
  print(batch: ConsumeBatch): boolean {
    if (batch.count > 0 && batch.appendTimeMs > this.#untilMs) return true;
    writeOut(this.formatted(batch));
    return this.#left === 0;
  }

  /**
   * Returns the output for a batch without writing it. Its records count as
   * printed.
   */
  formatted(batch: ConsumeBatch): Uint8Array {
    const cursor = new RecordCursor(batch.records);
    if (this.#form === "json") return this.#asJson(cursor, batch);
    return typeof this.#form === "object"
      ? this.#inFormat(this.#form, cursor, batch)
      : this.#values(cursor);
  }

  #asJson(cursor: RecordCursor, batch: ConsumeBatch): Uint8Array {
    let text = "";
    for (const record of this.#shown(cursor, batch)) {
      const { timestampMs } = cursor;
      const headers = cursor.headers();
      text += `${recordToJson({ ...record, headers, timestampMs })}\n`;
    }
    return new TextEncoder().encode(text);
  }

  #inFormat(
    format: RecordWriter,
    cursor: RecordCursor,
    batch: ConsumeBatch,
  ): Uint8Array {
    const pieces: Uint8Array[] = [];
    const headers = () => cursor.headers();
    for (const record of this.#shown(cursor, batch)) {
      pieces.push(...format.write({ ...record, headers }));
    }
    return concatBytes(pieces);
  }

  *#shown(cursor: RecordCursor, { baseOffset, appendTimeMs }: ConsumeBatch) {
    const { bytes } = cursor;
    let offset = baseOffset - 1;
    for (let steps; (steps = this.#next(cursor)) > 0;) {
      offset += steps;
      const key = bytes.subarray(cursor.keyStart, cursor.keyEnd);
      const value = bytes.subarray(cursor.valueStart, cursor.valueEnd);
      yield { offset, appendTimeMs, key, value };
    }
  }

  /**
   * Advances to the next record to print. Returns the number of records
   * advanced, or 0 if there is none.
   */
  #next(cursor: RecordCursor): number {
    if (this.#left === 0) return 0;
    for (let steps = 1; cursor.next(); steps++) {
      if (!this.#isWanted(cursor)) continue;
      this.#left -= 1;
      this.printed += 1;
      return steps;
    }
    return 0;
  }

  #isWanted({ bytes, keyStart, keyEnd }: RecordCursor): boolean {
    return this.#key === undefined ||
      equalBytes(bytes.subarray(keyStart, keyEnd), this.#key);
  }

  #values(cursor: RecordCursor): Uint8Array {
    const newline = this.#form === "lines" ? 1 : 0;
    // A record is at least one byte longer than its value, which leaves space
    // for the newline.
    const out = new Uint8Array(cursor.bytes.length);
    let at = 0;
    while (this.#next(cursor) > 0) {
      out.set(cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd), at);
      at += cursor.valueEnd - cursor.valueStart;
      if (newline === 1) out[at++] = NEWLINE;
    }
    return out.subarray(0, at);
  }
}
