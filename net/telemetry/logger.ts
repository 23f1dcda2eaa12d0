/**
 * Structured logging to stderr as JSON or text, built on pino. Log node events
 * here, never individual records.
 *
 * The most recent lines at level info and above are also kept in memory for
 * `proglog doctor history`, regardless of the configured level.
 */
import { tryWriteStderr } from "../os/terminal.ts";
import { type Logger as Pino, pino } from "pino";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";

/** The log levels in order of increasing severity. "silent" disables output. */
export const LOG_LEVELS = ["debug", "info", "warn", "error", "silent"] as const;
/** The minimum severity of the lines that a logger writes. */
export type LogLevel = typeof LOG_LEVELS[number];

/** The output formats: text for people, JSON for log collectors. */
export const LOG_FORMATS = ["text", "json"] as const;
/** The output format of a logger. */
export type LogFormat = typeof LOG_FORMATS[number];

/**
 * The fields of a log line. Names are in snake_case with the unit last. An
 * error goes in the field `error`.
 */
export type LogFields = Readonly<Record<string, unknown>>;

/** A leveled, structured logger. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /**
   * Reports whether lines at a level are written. Use it to skip computing
   * expensive fields.
   */
  isEnabled(level: LogLevel): boolean;
}

/** The top-level logger of a process. */
export interface RootLogger extends Logger {
  /** The mutable log level. A change takes effect immediately. */
  readonly settings: { level: LogLevel };
  /** The most recent lines at level info and above, oldest first. */
  readonly recent: readonly RecentLine[];
}

/** The settings of `createLogger`. */
export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** The info messages to write while the level is info. Defaults to all. */
  readonly infoFilter?: RegExp;
  /** Writes one complete line. Defaults to stderr. */
  readonly write?: (line: string) => void;
  readonly wallMs?: () => number;
  /** The clock that reveals a step of `wallMs`. Defaults to `wallMs` if that is set. */
  readonly monotonicMs?: () => number;
}

/** Creates the root logger of a process. */
export function createLogger(options: LoggerOptions): RootLogger {
  const write = options.write ?? tryWriteStderr;
  const wallMs = options.wallMs ?? Date.now;
  const isText = options.format === "text";
  const root = pino(
    {
      // PinoLogger filters by level itself, because it also keeps recent lines.
      level: "debug",
      base: null,
      messageKey: "message",
      timestamp: () => `,"time":"${new Date(wallMs()).toISOString()}"`,
      formatters: {
        level: (label) => ({ level: label }),
        log: renameReservedFields,
      },
      serializers: { error: (error) => toErrorFields(error) },
    },
    { write: isText ? (line) => write(formatTextLine(line)) : write },
  );
  const monotonicMs = options.monotonicMs ?? options.wallMs ??
    (() => performance.now());
  const recent = new RecentLineBuffer({ wallMs, monotonicMs });
  return new PinoLogger(root, options, recent);
}

/** The keys that the logger itself writes to every line. */
const RESERVED_KEYS = ["level", "time", "message"];

/**
 * Adds the prefix "field_" to the fields that would replace a key of the logger,
 * such as the `level` of an audited request.
 */
function renameReservedFields(fields: LogFields): LogFields {
  if (!RESERVED_KEYS.some((key) => key in fields)) return fields;
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      RESERVED_KEYS.includes(name) ? `field_${name}` : name,
      value,
    ]),
  );
}

class PinoLogger implements RootLogger {
  readonly settings: { level: LogLevel };
  readonly #pino: Pino;
  readonly #recent: RecentLineBuffer;
  readonly #infoFilter: RegExp | undefined;

  constructor(root: Pino, options: LoggerOptions, recent: RecentLineBuffer) {
    this.settings = { level: options.level };
    this.#infoFilter = options.infoFilter;
    this.#pino = root;
    this.#recent = recent;
  }

  get recent(): readonly RecentLine[] {
    return this.#recent.all;
  }

  debug(message: string, fields: LogFields = {}): void {
    if (this.isEnabled("debug")) this.#pino.debug(fields, message);
  }

  info(message: string, fields: LogFields = {}): void {
    this.#addRecentLine(message, fields);
    const isFiltered = this.#infoFilter?.test(message) === false;
    if (this.isEnabled(isFiltered ? "debug" : "info")) {
      this.#pino.info(fields, message);
    }
  }

  warn(message: string, fields: LogFields = {}): void {
    this.#addRecentLine(message, fields);
    if (this.isEnabled("warn")) this.#pino.warn(fields, message);
  }

  error(message: string, fields: LogFields = {}): void {
    this.#addRecentLine(message, fields);
    if (this.isEnabled("error")) this.#pino.error(fields, message);
  }

  isEnabled(level: LogLevel): boolean {
    return LOG_LEVELS.indexOf(level) >= LOG_LEVELS.indexOf(this.settings.level);
  }

  #addRecentLine(message: string, fields: LogFields): void {
    const { error, ...otherFields } = fields;
    const allFields = error === undefined
      ? otherFields
      : { ...otherFields, error: toErrorFields(error) };
    this.#recent.add(message, allFields);
  }
}

/**
 * Converts an error and its causes to log fields. Only unexpected errors
 * include a stack trace.
 */
function toErrorFields(error: unknown, isExpected = false): unknown {
  if (!(error instanceof Error)) return error;
  const isProglogError = error instanceof ProglogError;
  const cause = error.cause === undefined
    ? {}
    : { cause: toErrorFields(error.cause, isExpected || isProglogError) };
  const { name, message, stack } = error;
  if (isProglogError) {
    return { code: error.code, message, ...error.details, ...cause };
  }
  return isExpected
    ? { message, ...cause }
    : { name, message, stack, ...cause };
}

const LEVEL_WIDTH = 5;

/**
 * Converts a JSON log line to text, such as `2030-01-15 10:00:00.000 info raft:
 * became leader term=3`. Both end in a newline.
 */
function formatTextLine(jsonLine: string): string {
  const { time, level, message, part, ...fields } = JSON.parse(jsonLine);
  const prefix = [
    String(time).replace("T", " ").replace("Z", ""),
    String(level).padEnd(LEVEL_WIDTH),
    escapeMessage(part === undefined ? message : `${part}: ${message}`),
  ];
  const fieldTexts = Object.entries(fields).map(([name, value]) =>
    `${name}=${formatValue(summarizeError(value))}`
  );
  return [...prefix, ...fieldTexts].join(" ") + "\n";
}

/**
 * Escapes control and invisible characters, so that a message cannot forge
 * lines, colors or text direction.
 */
function escapeMessage(message: string): string {
  const escaped = message.replace(
    /\p{Cc}/gu,
    (character) => JSON.stringify(character).slice(1, -1),
  );
  return escapeInvisible(escaped);
}

/**
 * Reduces an expected error to its chain of messages. Returns any other value
 * unchanged.
 */
function summarizeError(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!("message" in value) || "stack" in value) return value;
  const { message, cause } = value as { message: unknown; cause?: unknown };
  return cause === undefined ? message : `${message}: ${summarizeError(cause)}`;
}

/**
 * Formats a field value. A single word is left bare; anything else becomes
 * JSON, which keeps it on one line.
 */
function formatValue(value: unknown): string {
  if (typeof value === "string" && /^[^\s"=\p{C}]+$/u.test(value)) {
    return value;
  }
  return escapeInvisible(JSON.stringify(value));
}

const RECENT_LINES_MAX = 2_000;
const FIELDS_CHARS_MAX = 2_000;
/** The smallest change of the wall clock that is taken for a step. */
const CLOCK_STEP_MIN_MS = 1_000;

/** A log line that is kept in memory. */
interface RecentLine {
  readonly timeMs: number;
  readonly message: string;
  /** The fields as JSON, or "{}" if they exceed `FIELDS_CHARS_MAX`. */
  readonly fields: string;
}

/**
 * A ring buffer of the most recent log lines. A step of the wall clock moves their times
 * by the same amount, so that a reader can correct all of them by the current skew.
 */
class RecentLineBuffer {
  readonly #clock: Clock;
  /** The difference between the wall clock and the monotonic clock at the last reading. */
  #offsetMs: number | undefined;
  /**
   * The stored lines. Once the buffer is full, the oldest is at index
   * `#oldestIndex`.
   */
  #lines: RecentLine[] = [];
  #oldestIndex = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The stored lines, oldest first. */
  get all(): readonly RecentLine[] {
    this.#readClock();
    return [
      ...this.#lines.slice(this.#oldestIndex),
      ...this.#lines.slice(0, this.#oldestIndex),
    ];
  }

  add(message: string, fields: Readonly<Record<string, unknown>>): void {
    const text = JSON.stringify(fields);
    const line = {
      timeMs: this.#readClock(),
      message,
      fields: text.length <= FIELDS_CHARS_MAX ? text : "{}",
    };
    if (this.#lines.length < RECENT_LINES_MAX) {
      this.#lines.push(line);
      return;
    }
    this.#lines[this.#oldestIndex] = line;
    this.#oldestIndex = (this.#oldestIndex + 1) % RECENT_LINES_MAX;
  }

  /** Returns the time, after moving the stored lines if the wall clock has stepped. */
  #readClock(): number {
    const nowMs = this.#clock.wallMs();
    const offsetMs = nowMs - this.#clock.monotonicMs();
    const stepMs = Math.round(offsetMs - (this.#offsetMs ?? offsetMs));
    this.#offsetMs = offsetMs;
    if (Math.abs(stepMs) >= CLOCK_STEP_MIN_MS) {
      this.#lines = this.#lines.map((line) => ({
        ...line,
        timeMs: Math.max(0, line.timeMs + stepMs),
      }));
    }
    return nowMs;
  }
}
