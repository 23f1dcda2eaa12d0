/**
 * The audit log: one line for each change that a caller requests and for each
 * denied call. Lines go to the agent's log and, if configured, to the audit
 * file. Denials and failures are rate-limited in both.
 */
import { appendFileSync } from "node:fs";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { SECOND_MS } from "../../core/timing/time.ts";
import { Admin } from "../rpc/gen/proglog/v1/admin_pb.ts";
import { type DescMethod, fromBinary, toJson } from "../rpc/protobuf.ts";
import { getCodec } from "../gateway/grpc/codecs.ts";
import {
  type AuditedChange,
  type AuditLog,
} from "../service/requests/dispatcher.ts";
import { isAccessError } from "../service/access/guard.ts";
import type { Call } from "../service/types.ts";
import type { LogFields } from "../telemetry/logger.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";
import { ThrottledLogger } from "./throttled_logger.ts";
import type { Scheduler } from "../../core/env.ts";
import { Queues } from "../rpc/gen/proglog/v1/queues_pb.ts";

const LINES_PER_SECOND = 10;

interface LineWithSubject {
  readonly subject: string;
}

/**
 * An audit line. The field `more`, which is part of the log format, is the
 * number of additional lines that were suppressed.
 */
type CountedLine<Line> = Line & { readonly more?: number };

/** The line counts of one subject (caller identity) in the current second. */
interface ThrottleWindow<Line> {
  writtenCount: number;
  suppressedCount: number;
  lastSuppressed: Line;
}

/**
 * Rate-limits audit lines, so that a caller without permissions cannot fill the
 * disk. Each subject (caller identity) gets up to `LINES_PER_SECOND` lines per
 * second, followed by one line that counts the suppressed ones. The limit is
 * per subject so that a flood cannot hide the lines of others.
 */
class SubjectThrottle<Line extends LineWithSubject> {
  readonly #scheduler: Scheduler;
  readonly #write: (line: CountedLine<Line>) => void;
  readonly #bySubject = new Map<string, ThrottleWindow<Line>>();
  #cancelTimer: (() => void) | undefined;

  constructor(scheduler: Scheduler, write: (line: CountedLine<Line>) => void) {
    this.#scheduler = scheduler;
    this.#write = write;
  }

  add(line: Line): void {
    this.#cancelTimer ??= this.#scheduler.after(
      SECOND_MS,
      () => this.#endWindow(),
    );
    const { subject } = line;
    const window = this.#bySubject.get(subject) ??
      { writtenCount: 0, suppressedCount: 0, lastSuppressed: line };
    this.#bySubject.set(subject, window);
    if (window.writtenCount < LINES_PER_SECOND) {
      window.writtenCount += 1;
      return this.#write(line);
    }
    window.suppressedCount += 1;
    window.lastSuppressed = line;
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#endWindow();
  }

  #endWindow(): void {
    this.#cancelTimer = undefined;
    for (
      const { suppressedCount, lastSuppressed } of this.#bySubject
        .values()
    ) {
      if (suppressedCount === 1) this.#write(lastSuppressed);
      if (suppressedCount > 1) {
        this.#write({ ...lastSuppressed, more: suppressedCount - 1 });
      }
    }
    this.#bySubject.clear();
  }
}

/** Maximum encoded size of a request that is logged in full. */
const REQUEST_BYTES_MAX = 2_000;
/** Maximum length of a string field in an abbreviated request. */
const TEXT_CHARS_MAX = 255;

type AuditLine = LogFields & { readonly subject: string };

/** Writes the audit log of an agent. */
export class Audit implements AuditLog {
  readonly #host: Pick<Host, "logger" | "clock">;
  readonly #file: string | undefined;
  readonly #denialLogger: ThrottledLogger;
  readonly #denialThrottle: SubjectThrottle<AuditLine>;
  /**
   * The rate limiter for failed changes. Any caller can cause those, for
   * example with an invalid name.
   */
  readonly #failureThrottle: SubjectThrottle<AuditLine>;
  #isFileFailing = false;

  constructor(
    host: Pick<Host, "logger" | "clock" | "scheduler">,
    file: string | undefined,
  ) {
    const { scheduler } = host;
    this.#host = host;
    this.#file = file;
    this.#denialThrottle = new SubjectThrottle(
      scheduler,
      (line) => this.#writeToFile("denied", line),
    );
    this.#failureThrottle = new SubjectThrottle(
      scheduler,
      (line) => this.#writeChange(line),
    );
    this.#denialLogger = new ThrottledLogger(host);
  }

  /** Writes the counts of suppressed lines and cancels the timers. */
  stop(): void {
    this.#denialLogger.stop();
    this.#denialThrottle.stop();
    this.#failureThrottle.stop();
  }

  succeeded(change: AuditedChange): void {
    this.#writeChange(toAuditLine(change, "done"));
  }

  failed(change: AuditedChange, error: unknown): void {
    const outcome = isProglogError(error) ? error.message : "failed";
    this.#failureThrottle.add(toAuditLine(change, outcome));
  }

  /** Records a failed call if its caller was denied, with the reason that the caller gets. */
  rejected(call: Call, error: ProglogError, reason: string): void {
    if (!isAccessError(error)) return;
    const { address } = call.peer;
    this.#denialLogger.log({
      level: "warn",
      message: LOG_MESSAGES.denied,
      source: address,
      fields: { address, reason },
    });
    this.#denialThrottle.add({
      method: call.path,
      subject: call.peer.subject ?? "nobody",
      address,
      reason,
    });
  }

  #writeChange(line: AuditLine): void {
    this.#host.logger.info(LOG_MESSAGES.adminCall, line);
    this.#writeToFile("act", line);
  }

  /**
   * Appends a line to the audit file, if there is one. In the file format, the
   * kind "act" marks a requested change.
   */
  #writeToFile(kind: "denied" | "act", fields: LogFields): void {
    if (this.#file === undefined) return;
    const time = new Date(this.#host.clock.wallMs()).toISOString();
    const line = JSON.stringify({ time, kind, ...fields });
    try {
      appendFileSync(this.#file, `${line}\n`, { mode: 0o600 });
      this.#isFileFailing = false;
    } catch (error) {
      if (!this.#isFileFailing) {
        this.#host.logger.error("cannot write the audit file", { error });
      }
      this.#isFileFailing = true;
    }
  }
}

/**
 * Returns the line for a change. The field `act`, which is part of the log
 * format, names the method. If `forwarded` is set, `address` is that of the
 * forwarding node, which logs a line of its own with the caller's address.
 */
function toAuditLine(change: AuditedChange, outcome: string): AuditLine {
  const { subject = "nobody", address, isForwarded } = change.call.peer;
  const { method } = change;
  const act = typeof method === "string" ? method : formatMethodName(method);
  const fields = change.fields ?? requestFields(change);
  return {
    act,
    ...fields,
    ...change.result,
    subject,
    address,
    ...(isForwarded && { forwarded: true }),
    outcome,
  };
}

/**
 * Returns the fields of a request in their protobuf JSON form. It omits `key`, which is
 * secret. It redacts the data of a job, and an archive's address that may have credentials.
 */
function requestFields({ method, request }: AuditedChange): LogFields {
  if (request === undefined) return { request: "not readable" };
  if (typeof method === "string") return abbreviate(request as LogFields);
  // The scope of a preview can be large, and would displace the fields of the change.
  const bytes = getCodec(method).encodeRequest({
    ...request,
    confirmed: undefined,
  });
  const message = fromBinary(method.input, bytes);
  const { key: _, ...fields } = toJson(method.input, message) as LogFields;
  if (method === Queues.method.retryJobs && "value" in fields) {
    Object.assign(fields, { value: "redacted" });
  }
  if (/[@?]/.test(JSON.stringify(fields["archive"] ?? ""))) {
    return { archive: "redacted" };
  }
  return bytes.length > REQUEST_BYTES_MAX ? abbreviate(fields) : fields;
}

/** Returns only the string fields, each truncated. */
function abbreviate(fields: LogFields): LogFields {
  const strings = Object.entries(fields).filter(([, value]) =>
    typeof value === "string"
  );
  return Object.fromEntries(
    strings.map((
      [name, value],
    ) => [name, String(value).slice(0, TEXT_CHARS_MAX)]),
  );
}

/**
 * Returns the name of a method in the audit log, such as "Trim" or
 * "Logs.Create".
 */
function formatMethodName({ parent, name }: DescMethod): string {
  return parent === Admin ? name : `${parent.name}.${name}`;
}
