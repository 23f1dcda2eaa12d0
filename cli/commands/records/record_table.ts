/** Records for people: as a table, and as lines that do a terminal no harm. */
import { escapeInvisible } from "../../../core/names.ts";
import type { FormatSource, RecordWriter } from "./record_format.ts";
import { localTime } from "../../text/times.ts";

const utf8 = new TextEncoder();
const text = new TextDecoder();
const OFFSET_CHARACTERS = 9;
const KEY_CHARACTERS = 12;
/** Of "2026-12-18 17:24:15.123+01:00". */
const TIME = { start: 0, end: 23 } as const;
const CLOCK = { start: 11, end: 19 } as const;
/** Narrower, the value needs the room of the key and the date. */
const WIDE_COLUMNS = 60;

/** A line each, cut where the terminal ends; `columns` is Infinity elsewhere. */
export class RecordTable implements RecordWriter {
  readonly #columns: number;
  readonly #isWide: boolean;
  #hasBegun = false;

  constructor(columns: number) {
    this.#columns = columns;
    this.#isWide = columns >= WIDE_COLUMNS;
  }

  write({ offset, appendTimeMs, key, value }: FormatSource): Uint8Array[] {
    const { start, end } = this.#isWide ? TIME : CLOCK;
    const row = this.#row({
      offset: `${offset}`,
      time: localTime(appendTimeMs).replace("T", " ").slice(start, end),
      key: cut(escapeInvisible(text.decode(key)), KEY_CHARACTERS),
      value: escapeInvisible(text.decode(value)),
    });
    const head = this.#hasBegun ? "" : this.#row(HEAD);
    this.#hasBegun = true;
    return [utf8.encode(head + row)];
  }

  #row({ offset, time, key, value }: typeof HEAD): string {
    const cells = this.#isWide
      ? [
        offset.padStart(OFFSET_CHARACTERS),
        time.padEnd(TIME.end - TIME.start),
        key.padEnd(KEY_CHARACTERS),
      ]
      : [
        offset.padStart(HEAD.offset.length),
        time.padEnd(CLOCK.end - CLOCK.start),
      ];
    const row = [...cells, value].join("  ");
    return `${cut(row, this.#columns).trimEnd()}\n`;
  }
}

const HEAD = { offset: "OFFSET", time: "TIME", key: "KEY", value: "VALUE" };

function cut(words: string, length: number): string {
  return words.length > length ? `${words.slice(0, length - 1)}…` : words;
}

/** Values as they are, but for what a terminal would act on. */
export const SAFE_LINES: RecordWriter = {
  write: ({ value }) => {
    const parts = text.decode(value).split(/([\n\t])/);
    const seen = parts.map((part) =>
      /^[\n\t]$/.test(part) ? part : escapeInvisible(part)
    );
    return [utf8.encode(`${seen.join("")}\n`)];
  },
};
