/**
 * Log lines on stderr, for machines (JSON) or for people (text): the one door to
 * pino. For what happens to a node, never for single records; a disabled level
 * costs one empty call. The last lines are kept, whatever the level, for `proglog
 * explain`.
 */
import { tryWriteStderr } from "../os/terminal.ts";
import { type Bindings, type Logger as Pino, pino } from "pino";
import { ProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";

export const LOG_LEVELS = ["debug", "info", "warn", "error", "silent"] as const;
export type LogLevel = typeof LOG_LEVELS[number];

export const LOG_FORMATS = ["text", "json"] as const;
export type LogFormat = typeof LOG_FORMATS[number];

/** Plain data, named in snake_case with the unit last; errors under `error`. */
export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** For fields that cost something to compute. */
  isEnabled(level: LogLevel): boolean;
  /** A logger that adds `fields` to every line, such as `{ part: "raft" }`. */
  with(fields: LogFields): Logger;
}

/** The logger of a whole process. */
export interface RootLogger extends Logger {
  /** A change takes effect at once, for all loggers made with `with`. */
  readonly settings: { level: LogLevel };
  /** From "info" on, oldest first. */
  readonly recent: readonly RecentLine[];
}

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** Takes whole lines; stderr when not given. */
  readonly write?: (line: string) => void;
  readonly wallMs?: () => number;
}

export function createLogger(options: LoggerOptions): RootLogger {
  const write = options.write ?? tryWriteStderr;
  const wallMs = options.wallMs ?? Date.now;
  const text = options.format === "text";
  const root = pino({
    // What is written is decided by PinoLogger, for all children at once.
    level: "debug",
    base: null,
    messageKey: "message",
    timestamp: () => `,"time":"${new Date(wallMs()).toISOString()}"`,
    formatters: { level: (label) => ({ level: label }) },
    serializers: { error: (error) => errorFields(error) },
  }, { write: text ? (line) => write(textLine(line)) : write });
  const recent = new RecentLines(wallMs);
  return new PinoLogger(root, { level: options.level, recent }, {});
}

interface Shared {
  level: LogLevel;
  readonly recent: RecentLines;
}

class PinoLogger implements RootLogger {
  readonly #pino: Pino;
  readonly settings: Shared;
  readonly #own: LogFields;

  constructor(root: Pino, shared: Shared, own: LogFields) {
    this.#pino = root;
    this.settings = shared;
    this.#own = own;
  }

  get recent(): readonly RecentLine[] {
    return this.settings.recent.all;
  }

  debug(message: string, fields: LogFields = {}): void {
    if (this.isEnabled("debug")) this.#pino.debug(fields, message);
  }

  info(message: string, fields: LogFields = {}): void {
    this.#keep(message, fields);
    if (this.isEnabled("info")) this.#pino.info(fields, message);
  }

  warn(message: string, fields: LogFields = {}): void {
    this.#keep(message, fields);
    if (this.isEnabled("warn")) this.#pino.warn(fields, message);
  }

  error(message: string, fields: LogFields = {}): void {
    this.#keep(message, fields);
    if (this.isEnabled("error")) this.#pino.error(fields, message);
  }

  isEnabled(level: LogLevel): boolean {
    return LOG_LEVELS.indexOf(level) >= LOG_LEVELS.indexOf(this.settings.level);
  }

  with(fields: LogFields): Logger {
    const own = { ...this.#own, ...fields };
    const child = this.#pino.child(fields as Bindings);
    return new PinoLogger(child, this.settings, own);
  }

  #keep(message: string, fields: LogFields): void {
    const { error, ...plain } = { ...this.#own, ...fields };
    const all = error === undefined
      ? plain
      : { ...plain, error: errorFields(error) };
    this.settings.recent.add(message, all);
  }
}

/** Expected failures say what and why; a stack is only worth its lines for our bugs. */
function errorFields(error: unknown, isExpected = false): unknown {
  if (!(error instanceof Error)) return error;
  const isOurs = error instanceof ProglogError;
  const cause = error.cause === undefined
    ? {}
    : { cause: errorFields(error.cause, isExpected || isOurs) };
  const { name, message, stack } = error;
  if (isOurs) {
    return { code: error.code, message, ...error.details, ...cause };
  }
  return isExpected
    ? { message, ...cause }
    : { name, message, stack, ...cause };
}

const LEVEL_WIDTH = 5;

/**
 * One JSON log line as a line for people:
 * `2030-01-15 10:00:00.000 info  raft: became leader term=3`. Both end in a line
 * feed.
 */
function textLine(jsonLine: string): string {
  const { time, level, message, part, ...fields } = JSON.parse(jsonLine);
  const head = [
    String(time).replace("T", " ").replace("Z", ""),
    String(level).padEnd(LEVEL_WIDTH),
    visible(part === undefined ? message : `${part}: ${message}`),
  ];
  const tail = Object.entries(fields).map(([name, value]) =>
    `${name}=${textOf(wordsOf(value))}`
  );
  return [...head, ...tail].join(" ") + "\n";
}

/** A message cannot fake a line, a colour or a direction. */
function visible(message: string): string {
  const escaped = message.replace(
    /\p{Cc}/gu,
    (character) => JSON.stringify(character).slice(1, -1),
  );
  return escapeInvisible(escaped);
}

/** Of a failure that is no bug, what happened and why; else what there is. */
function wordsOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!("message" in value) || "stack" in value) return value;
  const { message, cause } = value as { message: unknown; cause?: unknown };
  return cause === undefined ? message : `${message}: ${wordsOf(cause)}`;
}

/** Words stand as they are; all else as JSON, so that a line stays one line. */
function textOf(value: unknown): string {
  if (typeof value === "string" && /^[^\s"=\p{C}]+$/u.test(value)) {
    return value;
  }
  return escapeInvisible(JSON.stringify(value));
}

const LINES_MAX = 2_000;
const FIELDS_CHARS_MAX = 2_000;

interface RecentLine {
  readonly timeMs: number;
  readonly message: string;
  /** As JSON. */
  readonly fields: string;
}

/**
 * The flight recorder: the last log lines of a process, in memory, so that what
 * happened can be told when somebody asks (cli/commands/monitor/explain.ts).
 */
class RecentLines {
  readonly #wallMs: () => number;
  /** A ring once it is full: the oldest line is at `#next`. */
  readonly #lines: RecentLine[] = [];
  #next = 0;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  /** Oldest first. */
  get all(): readonly RecentLine[] {
    return [
      ...this.#lines.slice(this.#next),
      ...this.#lines.slice(0, this.#next),
    ];
  }

  add(message: string, fields: Readonly<Record<string, unknown>>): void {
    const text = JSON.stringify(fields);
    const line = {
      timeMs: this.#wallMs(),
      message,
      fields: text.length <= FIELDS_CHARS_MAX ? text : "{}",
    };
    if (this.#lines.length < LINES_MAX) {
      this.#lines.push(line);
      return;
    }
    this.#lines[this.#next] = line;
    this.#next = (this.#next + 1) % LINES_MAX;
  }
}
