/**
 * Refused callers, and what operators did: a line each, in the log and, if the agent
 * has one, in the audit file. Denied calls can come by the thousand: then both count
 * them.
 */
import { appendFileSync } from "node:fs";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { SECOND_MS } from "../../core/time.ts";
import { Admin } from "../rpc/gen/proglog/v1/admin_pb.ts";
import { type DescMethod, fromBinary, toJson } from "../rpc/protobuf.ts";
import { codecFor } from "../rpc/codecs.ts";
import {
  type Change,
  type ChangeLog,
  isDenial,
} from "../service/dispatcher.ts";
import type { Call } from "../service/types.ts";
import type { LogFields } from "../telemetry/logger.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";
import { ThrottledLogger } from "./throttled_logger.ts";
import type { Scheduler } from "../../core/env.ts";

const LINES_PER_SECOND = 10;

interface SubjectLine {
  readonly subject: string;
}

/** `more`: the last line also stands for this number of others. */
type Counted<Line> = Line & { readonly more?: number };

interface Second<Line> {
  lines: number;
  more: number;
  last: Line;
}

/**
 * Failed calls, for the audit. A caller without permissions can still call by the
 * thousand, and fill the disk: each subject has up to LINES_PER_SECOND lines in a
 * second, and then a line that counts the rest, so that nobody hides what others did.
 */
class LinesOfSubjects<Line extends SubjectLine> {
  readonly #scheduler: Scheduler;
  readonly #write: (line: Counted<Line>) => void;
  readonly #bySubject = new Map<string, Second<Line>>();
  #cancel: (() => void) | undefined;

  constructor(scheduler: Scheduler, write: (line: Counted<Line>) => void) {
    this.#scheduler = scheduler;
    this.#write = write;
  }

  add(line: Line): void {
    this.#cancel ??= this.#scheduler.after(SECOND_MS, () => this.#turn());
    const { subject } = line;
    const second = this.#bySubject.get(subject) ??
      { lines: 0, more: 0, last: line };
    this.#bySubject.set(subject, second);
    if (second.lines < LINES_PER_SECOND) {
      second.lines += 1;
      return this.#write(line);
    }
    second.more += 1;
    second.last = line;
  }

  stop(): void {
    this.#cancel?.();
    this.#turn();
  }

  #turn(): void {
    this.#cancel = undefined;
    for (const { more, last } of this.#bySubject.values()) {
      if (more === 1) this.#write(last);
      if (more > 1) this.#write({ ...last, more: more - 1 });
    }
    this.#bySubject.clear();
  }
}

/** A longer request is not written as a whole. */
const REQUEST_BYTES_MAX = 2_000;
const TEXT_CHARS_MAX = 255;

type AuditLine = LogFields & { readonly subject: string };

export class Audit implements ChangeLog {
  readonly #host: Pick<Host, "logger" | "clock">;
  readonly #file: string | undefined;
  readonly #denied: ThrottledLogger;
  readonly #deniedInFile: LinesOfSubjects<AuditLine>;
  /** Acts that came to nothing: also of who may do nothing, as with a bad name. */
  readonly #failed: LinesOfSubjects<AuditLine>;
  #isBroken = false;

  constructor(
    host: Pick<Host, "logger" | "clock" | "scheduler">,
    file: string | undefined,
  ) {
    const { scheduler } = host;
    this.#host = host;
    this.#file = file;
    this.#deniedInFile = new LinesOfSubjects(
      scheduler,
      (line) => this.#write("denied", line),
    );
    this.#failed = new LinesOfSubjects(scheduler, (line) => this.#acted(line));
    this.#denied = new ThrottledLogger(host);
  }

  stop(): void {
    this.#denied.stop();
    this.#deniedInFile.stop();
    this.#failed.stop();
  }

  succeeded(change: Change): void {
    this.#acted(toAuditLine(change, "done"));
  }

  failed(change: Change, error: unknown): void {
    const outcome = isProglogError(error) ? error.message : "failed";
    this.#failed.add(toAuditLine(change, outcome));
  }

  /** Records a failed call if its caller was denied. */
  rejected(call: Call, error: ProglogError): void {
    if (!isDenial(error)) return;
    const { message } = error;
    const { address } = call.peer;
    this.#denied.log({
      level: "warn",
      message: LOG_MESSAGES.denied,
      source: address,
      fields: { address, reason: message },
    });
    this.#deniedInFile.add({
      method: call.path,
      subject: call.peer.subject ?? "nobody",
      address,
      reason: message,
    });
  }

  #acted(line: AuditLine): void {
    this.#host.logger.info(LOG_MESSAGES.adminCall, line);
    this.#write("act", line);
  }

  #write(kind: "denied" | "act", fields: LogFields): void {
    if (this.#file === undefined) return;
    const time = new Date(this.#host.clock.wallMs()).toISOString();
    const line = JSON.stringify({ time, kind, ...fields });
    try {
      appendFileSync(this.#file, `${line}\n`, { mode: 0o600 });
      this.#isBroken = false;
    } catch (error) {
      if (!this.#isBroken) {
        this.#host.logger.error("cannot write the audit file", { error });
      }
      this.#isBroken = true;
    }
  }
}

function toAuditLine(change: Change, outcome: string): AuditLine {
  const { subject = "nobody", address } = change.call.peer;
  const act = nameOf(change.method);
  return { act, ...requestFields(change), subject, address, outcome };
}

/** Returns the fields of a request in their protobuf JSON form, without a secret key. */
function requestFields({ method, request }: Change): LogFields {
  if (request === undefined) return { request: "not readable" };
  const bytes = codecFor(method).encodeRequest(request);
  const message = fromBinary(method.input, bytes);
  const { key: _, ...fields } = toJson(method.input, message) as LogFields;
  return bytes.length > REQUEST_BYTES_MAX ? shortened(fields) : fields;
}

/** What it is about, without lists. */
function shortened(fields: LogFields): LogFields {
  const texts = Object.entries(fields).filter(([, value]) =>
    typeof value === "string"
  );
  return Object.fromEntries(
    texts.map((
      [name, value],
    ) => [name, String(value).slice(0, TEXT_CHARS_MAX)]),
  );
}

/** "Trim", "Logs.Create" */
function nameOf({ parent, name }: DescMethod): string {
  return parent === Admin ? name : `${parent.name}.${name}`;
}
