/**
 * Records to stdout: as lines, raw bytes, JSON or in a form of the user's own.
 */
import { concatBytes, equalBytes } from "../../../core/bytes.ts";
import { RecordCursor } from "../../../core/log/record_walk.ts";
import type { AppendTimes, ConsumeBatch } from "../../../net/client/mod.ts";
import { writeOut } from "../../terminal/output.ts";
import type { RecordWriter } from "./record_format.ts";
import { recordToJson } from "./record_json.ts";

export interface PrintOptions {
  readonly form: "lines" | "raw" | "json" | RecordWriter;
  readonly countMax: number;
  /** Only records with this key are printed. Default: all. */
  readonly key?: Uint8Array | undefined;
  /** What was appended later is not printed; milliseconds since 1970. */
  readonly untilMs: number;
}

const NEWLINE = 10;

/** Prints a batch with one write. */
export class Printer {
  readonly #form: PrintOptions["form"];
  readonly #key: Uint8Array | undefined;
  readonly #untilMs: number;
  #left: number;
  /** Records so far. */
  printed = 0;

  constructor({ form, countMax, key, untilMs }: PrintOptions) {
    this.#form = form;
    this.#key = key;
    this.#left = countMax;
    this.#untilMs = untilMs;
  }

  /** What has to be known of the batches. */
  get appendTimes(): AppendTimes {
    const isTold = this.#form === "json" || typeof this.#form === "object";
    return isTold || this.#untilMs < Infinity ? "all" : "first";
  }

  /** Returns true when all that is wanted is printed. */
  print(batch: ConsumeBatch): boolean {
    if (batch.count > 0 && batch.appendTimeMs > this.#untilMs) return true;
    writeOut(this.formatted(batch));
    return this.#left === 0;
  }

  /** What `print` writes. */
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

  /** Steps to the next record to print. Returns the count of steps; 0: none is left. */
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
    // A value is shorter than its record by at least one byte: tag or length.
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
