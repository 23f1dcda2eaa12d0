/**
 * Throttles log lines that remote parties can trigger at will, such as rejected
 * connections, denied calls and malformed gossip.
 *
 * Each message is logged at most once a minute for each source. Suppressed
 * lines are logged at debug level, and the next regular line reports their
 * number.
 */
import type { Scheduler } from "../../core/env.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type { LogFields, Logger } from "../telemetry/logger.ts";

/**
 * Maximum number of (message, source) pairs that are throttled separately. All
 * further pairs share one line per minute.
 */
const WINDOWS_MAX = 30;
const OVERFLOW_KEY = "others";

/** A log line and the remote party that caused it. */
export interface ThrottledLine {
  readonly level: "warn" | "error";
  readonly message: string;
  /**
   * The address or name of the remote party. The port of an address is ignored.
   */
  readonly source: string;
  readonly fields?: LogFields;
}

/** The throttling state of one message and source in the current minute. */
interface ThrottleWindow {
  suppressedCount: number;
  lastLine: ThrottledLine;
}

/** A logger that limits how often each source can trigger a message. */
export class ThrottledLogger {
  readonly #logger: Pick<Logger, "debug" | "warn" | "error">;
  readonly #scheduler: Scheduler;
  readonly #windows = new Map<string, ThrottleWindow>();
  #cancelTimer: (() => void) | undefined;

  constructor(host: {
    readonly logger: Pick<Logger, "debug" | "warn" | "error">;
    readonly scheduler: Scheduler;
  }) {
    this.#logger = host.logger;
    this.#scheduler = host.scheduler;
  }

  /**
   * Logs a line, or counts it if its message and source were already logged in
   * this minute.
   */
  log(line: ThrottledLine): void {
    const { level, message, fields } = line;
    const sourceKey = `${message} ${stripPort(line.source)}`;
    const hasOwnWindow = this.#windows.has(sourceKey) ||
      this.#windows.size < WINDOWS_MAX;
    const key = hasOwnWindow ? sourceKey : OVERFLOW_KEY;
    const window = this.#windows.get(key);
    if (window !== undefined) {
      window.suppressedCount += 1;
      window.lastLine = line;
      return this.#logger.debug(message, fields);
    }
    this.#windows.set(key, { suppressedCount: 0, lastLine: line });
    this.#logger[level](message, fields);
    this.#cancelTimer ??= this.#scheduleRotation();
  }

  /** Logs the pending counts of suppressed lines and stops the timer. */
  stop(): void {
    this.#cancelTimer?.();
    this.#rotateWindows();
    this.#windows.clear();
  }

  #scheduleRotation(): () => void {
    return this.#scheduler.after(MINUTE_MS, () => {
      this.#rotateWindows();
      this.#cancelTimer = this.#windows.size > 0
        ? this.#scheduleRotation()
        : undefined;
    });
  }

  /**
   * Starts a new minute. Logs the last suppressed line of each window, with the
   * number of other suppressed lines in `left_out`, and drops idle windows.
   */
  #rotateWindows(): void {
    for (const [key, { suppressedCount, lastLine }] of this.#windows) {
      if (suppressedCount === 0) {
        this.#windows.delete(key);
        continue;
      }
      const { level, message, fields } = lastLine;
      const countField = suppressedCount > 1
        ? { left_out: suppressedCount - 1 }
        : {};
      // The line gets the current time, although its condition may have ended.
      const happened = "within the last minute";
      this.#logger[level](message, { ...fields, ...countField, happened });
      this.#windows.set(key, { suppressedCount: 0, lastLine });
    }
  }
}

/** Removes the port from an address: "10.0.0.1:50412" becomes "10.0.0.1". */
export function stripPort(source: string): string {
  return source.replace(/:\d+$/, "");
}
