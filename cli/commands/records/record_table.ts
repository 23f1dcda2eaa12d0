/**
 * Human-readable output of records: a table, and plain lines that are safe to
 * print on a terminal.
 */
import { decodeUtf8 } from "../../../core/bytes/bytes.ts";
import { escapeInvisible } from "../../../core/names.ts";
import {
  type FormattableRecord,
  type RecordFormatter,
  TOMBSTONE_TEXT,
  toSafeText,
} from "./record_format.ts";
import { formatLocalTime } from "../../text/times.ts";
import { alignLeft, elideEnd } from "../../text/width.ts";

const utf8 = new TextEncoder();
const OFFSET_WIDTH = 9;
const KEY_WIDTH = 12;
/** The minimum width of the topic. A longer name widens the column. */
const TOPIC_WIDTH_MIN = 16;
/**
 * The part of a timestamp like "2026-12-18 17:24:15.123+01:00" that the wide
 * layout shows.
 */
const DATE_TIME_RANGE = { start: 0, end: 23 } as const;
/** The part of the timestamp that the narrow layout shows: the time of day. */
const TIME_OF_DAY_RANGE = { start: 11, end: 19 } as const;
/**
 * Minimum terminal width for the wide layout. The narrow one omits the key and
 * the date.
 */
const WIDE_LAYOUT_COLUMNS_MIN = 60;

/**
 * Formats each record as a table row, truncated to `width` characters. Pass
 * Infinity for no limit.
 */
export class RecordTable implements RecordFormatter {
  readonly #width: number;
  readonly #isWide: boolean;
  /** The width of the topic's column, or 0 if there is none. */
  #topicWidth: number;
  #hasPrintedHeadings = false;

  constructor(width: number, { showsTopic = false } = {}) {
    this.#topicWidth = showsTopic ? TOPIC_WIDTH_MIN : 0;
    this.#width = width;
    this.#isWide = width >= WIDE_LAYOUT_COLUMNS_MIN;
  }

  format(record: FormattableRecord): Uint8Array[] {
    const { partition, offset, appendTimeMs, key, value, isTombstone } = record;
    const { start, end } = this.#isWide ? DATE_TIME_RANGE : TIME_OF_DAY_RANGE;
    const row = this.#formatRow({
      topic: record.topic ?? "",
      partition: `${partition ?? ""}`,
      offset: `${offset}`,
      time: formatLocalTime(appendTimeMs).replace("T", " ").slice(start, end),
      key: elideEnd(escapeInvisible(decodeUtf8(key)), KEY_WIDTH),
      value: isTombstone ? TOMBSTONE_TEXT : escapeInvisible(decodeUtf8(value)),
    });
    const headingRow = this.#hasPrintedHeadings ? "" : this.#formatRow({
      ...HEADINGS,
      ...(partition === undefined && { partition: "" }),
    });
    this.#hasPrintedHeadings = true;
    return [utf8.encode(headingRow + row)];
  }

  #formatRow(fields: typeof HEADINGS): string {
    const { topic, partition, offset, time, key, value } = fields;
    const cells = this.#isWide
      ? [
        offset.padStart(OFFSET_WIDTH),
        time.padEnd(DATE_TIME_RANGE.end - DATE_TIME_RANGE.start),
        alignLeft(key, KEY_WIDTH),
      ]
      : [
        offset.padStart(HEADINGS.offset.length),
        time.padEnd(TIME_OF_DAY_RANGE.end - TIME_OF_DAY_RANGE.start),
      ];
    if (partition) cells.unshift(partition.padStart(HEADINGS.partition.length));
    if (this.#topicWidth > 0) {
      this.#topicWidth = Math.max(this.#topicWidth, topic.length);
      cells.unshift(topic.padEnd(this.#topicWidth));
    }
    const row = [...cells, value].join("  ");
    return `${elideEnd(row, this.#width).trimEnd()}\n`;
  }
}

const HEADINGS = {
  topic: "TOPIC",
  partition: "PARTITION",
  offset: "OFFSET",
  time: "TIME",
  key: "KEY",
  value: "VALUE",
};

/**
 * A formatter that puts each value on its own line, and escapes all control
 * characters except newline and tab.
 */
export const SAFE_LINES: RecordFormatter = {
  format: ({ value, isTombstone }) => {
    if (isTombstone) return [utf8.encode(`${TOMBSTONE_TEXT}\n`)];
    return [utf8.encode(`${toSafeText(value)}\n`)];
  },
};
