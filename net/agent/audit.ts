/**
 * Refused callers, and what operators did: a line each, in the log and, if the agent
 * has one, in the audit file. Denied calls can come by the thousand: then both count
 * them.
 */
import { appendFileSync } from "node:fs";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { SECOND_MS } from "../../core/time.ts";
import type {
  MethodHandler,
  Methods,
  ServerCall,
} from "../protocol/grpc/types.ts";
import { Admin, KeyOperation } from "../rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../rpc/gen/proglog/v1/queues_pb.ts";
import {
  type DescMethod,
  fromBinary,
  methodPath,
  toJson,
} from "../rpc/protobuf.ts";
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

const [admin, logs, backups, consumers, queues] = [
  Admin.method,
  Logs.method,
  Backups.method,
  Consumers.method,
  Queues.method,
];
/** What changes something; the rest only looks. */
const ACTS = new Map(
  [
    ...[admin.trim, admin.transferLeader, admin.removeNode, admin.leave],
    ...[admin.drain, admin.gossipKey, admin.setLogLevel],
    ...[admin.pinFeatureLevel, admin.unpinFeatureLevel],
    ...[logs.create, logs.alter, logs.rename, logs.delete],
    ...[backups.beginRestore, backups.endRestore],
    ...[consumers.reset, consumers.deleteCursor],
    ...[queues.retryJobs, queues.discardJobs, queues.requeueLetters],
  ].map((method) => [methodPath(method), method]),
);

/** A longer request is not written as a whole. */
const REQUEST_BYTES_MAX = 2_000;
const TEXT_CHARS_MAX = 255;

type AuditLine = LogFields & { readonly subject: string };

export class Audit {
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

  /** The same methods, with a line for each call that changes something. */
  watch(methods: Methods): Methods {
    return new Map([...methods].map(([path, method]) => [
      path,
      ACTS.has(path) ? this.#watched(path, method) : method,
    ]));
  }

  /** A call ends with this error; only those that were denied are written. */
  refused(error: ProglogError, call: ServerCall): void {
    const { code, message } = error;
    if (code !== "permission_denied" && code !== "unauthenticated") return;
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

  #watched(path: string, method: MethodHandler): MethodHandler {
    if (method.kind !== "unary") return method;
    return {
      ...method,
      handle: async (request: Uint8Array, call: ServerCall) => {
        const act = actOf(path, request);
        try {
          const answer = await method.handle(request, call);
          if (act !== undefined) this.#acted(lineOf(act, call, "done"));
          return answer;
        } catch (error) {
          const outcome = isProglogError(error) ? error.message : "failed";
          if (act !== undefined && !wasDenied(error)) {
            this.#failed.add(lineOf(act, call, outcome));
          }
          throw error;
        }
      },
    };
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

function lineOf(act: LogFields, call: ServerCall, outcome: string): AuditLine {
  const { address } = call.peer;
  return { ...act, subject: call.peer.subject ?? "nobody", address, outcome };
}

/** It has a line as denied. */
function wasDenied(error: unknown): boolean {
  return isProglogError(error, "permission_denied") ||
    isProglogError(error, "unauthenticated");
}

/** The request in words; undefined for a call that changes nothing. */
function actOf(path: string, bytes: Uint8Array): LogFields | undefined {
  const method = ACTS.get(path);
  if (method === undefined) return undefined;
  try {
    const request = fromBinary(method.input, bytes);
    if ("dryRun" in request && request.dryRun) return undefined;
    if (
      path === methodPath(admin.setLogLevel) && "level" in request &&
      !request.level
    ) {
      return undefined;
    }
    if ("operation" in request && request.operation === KeyOperation.LIST) {
      return undefined;
    }
    const { key: _, ...plain } = toJson(method.input, request) as LogFields;
    const isLong = bytes.length > REQUEST_BYTES_MAX;
    return { act: nameOf(method), ...(isLong ? shortened(plain) : plain) };
  } catch {
    return { act: nameOf(method), request: "not readable" };
  }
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
