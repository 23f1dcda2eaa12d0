/**
 * Throttles log lines that remote parties can trigger at will, such as rejected
 * connections, denied calls and malformed gossip.
 *
 * Each message is logged at most once a minute for each source. Suppressed
 * lines are logged at debug level, and the next regular line reports their
 * number.
 */
import type { Scheduler } from "../../core/env.ts";
import type { LogFields, Logger } from "../telemetry/logger.ts";

const MINUTE_MS = 60_000;
/**
 * Maximum number of message and source pairs that are throttled separately. All
 * further pairs share one line per minute.
 */
const SOURCES_MAX = 30;
const OTHERS = "others";

/** A log line and the remote party that caused it. */
export interface RemoteLine {
  readonly level: "warn" | "error";
  readonly message: string;
  /**
   * The address or name of the remote party. The port of an address is ignored.
   */
  readonly source: string;
  readonly fields?: LogFields;
}

/** The throttling state of one message and source in the current minute. */
interface Minute {
  leftOut: number;
  last: RemoteLine;
}

/** A logger that limits how often each source can trigger a message. */
export class RemoteLines {
  readonly #logger: Pick<Logger, "debug" | "warn" | "error">;
  readonly #scheduler: Scheduler;
  readonly #minutes = new Map<string, Minute>();
  #cancel: (() => void) | undefined;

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
  add(line: RemoteLine): void {
    const { level, message, fields } = line;
    const own = `${message} ${withoutPort(line.source)}`;
    const isKnown = this.#minutes.has(own) || this.#minutes.size < SOURCES_MAX;
    const key = isKnown ? own : OTHERS;
    const minute = this.#minutes.get(key);
    if (minute !== undefined) {
      minute.leftOut += 1;
      minute.last = line;
      return this.#logger.debug(message, fields);
    }
    this.#minutes.set(key, { leftOut: 0, last: line });
    this.#logger[level](message, fields);
    this.#cancel ??= this.#nextMinute();
  }

  /** Logs the pending counts of suppressed lines and stops the timer. */
  stop(): void {
    this.#cancel?.();
    this.#turn();
    this.#minutes.clear();
  }

  #nextMinute(): () => void {
    return this.#scheduler.after(MINUTE_MS, () => {
      this.#turn();
      this.#cancel = this.#minutes.size > 0 ? this.#nextMinute() : undefined;
    });
  }

  #turn(): void {
    for (const [key, { leftOut, last }] of this.#minutes) {
      if (leftOut === 0) {
        this.#minutes.delete(key);
        continue;
      }
      const { level, message, fields } = last;
      const count = leftOut > 1 ? { left_out: leftOut - 1 } : {};
      this.#logger[level](message, { ...fields, ...count });
      this.#minutes.set(key, { leftOut: 0, last });
    }
  }
}

/** Removes the port from an address: "10.0.0.1:50412" becomes "10.0.0.1". */
function withoutPort(source: string): string {
  return source.replace(/:\d+$/, "");
}
