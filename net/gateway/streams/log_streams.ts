/**
 * Streams in the logs of a cluster, by the same calls that clients make: so any
 * node serves them, with the caller's permissions. An append says where it
 * expects to begin; of two at once the second one reads the end again.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { LIFETIME_LABELS } from "../../../core/cluster/log_lifetime.ts";
import type {
  Append,
  AppendResult,
  ReadRange,
  StreamInfo,
  StreamOwner,
  StreamSettings,
  StreamStore,
} from "./store.ts";
import {
  decide,
  lastMarksIn,
  NO_MARKS,
  recordsOf,
  type StreamMarks,
} from "./stream_marks.ts";
import { isFieldValue } from "../../../core/field_text.ts";
import { isGeneration, isTime } from "./headers.ts";
import type { LogInfo } from "../../service/logs/log_info.ts";
import { batchRecords } from "../../service/records/record_batch.ts";
import type { LogCalls } from "./log_calls.ts";
import type { KnownStreams } from "./known_streams.ts";

const LABELS = {
  ...LIFETIME_LABELS,
  type: "stream.type",
  /** As it was given. */
  expiresAt: "stream.expires-at",
  /** The offset behind the last message; its record may go one day. */
  closed: "stream.closed",
  /** What is before it came before the log was a stream. */
  from: "stream.from",
  /** The fields of `StreamOwner`. */
  generation: "stream.generation",
  writerTimeoutMs: "stream.writer-timeout-ms",
} as const;
const TYPE_DEFAULT = "application/octet-stream";

/** An append that finds others quicker so often gives up. */
const TRIES_MAX = 50;
const MARKS_BYTES = 256 * 1024;
/** A search from the end reads 1 record, then in each step this many times more. */
const STEP_GROWTH = 16;

export class LogStreams implements StreamStore {
  readonly #calls: LogCalls;
  readonly #known: KnownStreams;

  constructor(calls: LogCalls, known: KnownStreams) {
    this.#calls = calls;
    this.#known = known;
  }

  async create(name: string, settings: StreamSettings, first: Append) {
    const isNew = await this.#make(name, settings);
    const { messages, closes } = first;
    if (isNew && (messages.length > 0 || closes)) {
      await this.append(name, first);
    }
    const stream = await this.find(name, "look");
    if (stream === undefined) throw goneMeanwhile(name);
    return { kind: isNew ? "created" as const : "exists" as const, stream };
  }

  /** Whether it was not there. A log that was no stream is one from now on. */
  async #make(name: string, settings: StreamSettings): Promise<boolean> {
    const labels = toLabels(settings);
    const log = await this.#describe(name, "look");
    if (log !== undefined) {
      if (typeOf(log) !== undefined) return false;
      const from = { [LABELS.from]: `${log.nextOffset}` };
      await this.#label(log, { ...labels, ...from });
      return false;
    }
    return await this.#createLog(name, labels);
  }

  async acquire(
    name: string,
    settings: StreamSettings,
    { generation, timeoutMs }: StreamOwner,
  ): Promise<string | undefined> {
    const labels = {
      ...toLabels(settings),
      [LABELS.generation]: generation,
      [LABELS.writerTimeoutMs]: `${timeoutMs}`,
    };
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const log = await this.#describe(name, "look");
      if (log !== undefined) {
        return typeOf(log) === undefined ? undefined : findGeneration(log);
      }
      if (await this.#createLog(name, labels)) return generation;
    }
    throw new ProglogError(
      "overloaded",
      `Cannot create "${name}": other requests keep creating and deleting it`,
      { outcome: "not_done" },
    );
  }

  /** Creates a log. Returns false if the name is taken. */
  async #createLog(
    name: string,
    labels: Record<string, string>,
  ): Promise<boolean> {
    try {
      await this.#calls.create({
        name,
        settings: { labels },
      });
      return true;
    } catch (error) {
      if (isProglogError(error, "already_exists")) return false;
      throw error;
    }
  }

  async find(
    name: string,
    purpose: "look" | "use",
  ): Promise<StreamInfo | undefined> {
    const log = await this.#describe(name, purpose);
    return log && infoOf(log, await this.#marksOf(name, log));
  }

  append(name: string, append: Append): Promise<AppendResult> {
    const work = new AppendWork(append);
    return this.#known.inTurn(name, async () => {
      for (let tries = 0; tries < TRIES_MAX; tries++) {
        const result = await this.#tryAppend(name, work);
        if (result !== undefined) return result;
      }
      throw new ProglogError(
        "overloaded",
        `Cannot append to "${name}" now: too many others do`,
        { outcome: "not_done" },
      );
    });
  }

  /** Undefined: others were quicker, or nobody knows what became of it. */
  async #tryAppend(
    name: string,
    work: AppendWork,
  ): Promise<AppendResult | undefined> {
    const { append, token } = work;
    const log = await this.#describe(name, "look");
    if (log === undefined) return { kind: "not_found" };
    if (!isWritable(log, append)) return { kind: "wrong_generation" };
    if (typeOf(log) === undefined) throw noStream(name);
    const marks = await this.#marksOf(name, log);
    const producerSequence = append.producer?.sequence;
    if (await this.#isThere(name, work)) {
      await this.#noteClosed(log, marks);
      const stream = infoOf(log, marks);
      return { kind: "appended", when: "now", stream, producerSequence };
    }
    const nextOffset = log.nextOffset;
    const decision = decide(marks, append, nextOffset);
    if (decision.kind === "closed") {
      return { kind: "closed", stream: infoOf(log, marks) };
    }
    if (decision.kind === "before") {
      await this.#noteClosed(log, marks);
      const stream = infoOf(log, marks);
      return { ...decision, kind: "appended", when: "before", stream };
    }
    if (decision.kind !== "append") return decision;
    const after = { ...decision.marks, token };
    const end = nextOffset + Math.max(append.messages.length, 1);
    try {
      await this.#produce(log, recordsOf(append, after));
    } catch (error) {
      if (isProglogError(error, "conflict")) return undefined;
      if (isProglogError(error, "not_found")) return { kind: "not_found" };
      if (!isProglogError(error, "outcome_unknown")) throw error;
      work.triedAt = end - 1;
      return undefined;
    }
    this.#known.learn(name, { id: log.id, end, marks: after });
    const grown = { ...log, nextOffset: end };
    await this.#noteClosed(grown, after);
    const stream = infoOf(grown, after);
    return { kind: "appended", when: "now", stream, producerSequence };
  }

  /** Whether a try whose end nobody knew was in time. */
  async #isThere(name: string, { triedAt, token }: AppendWork) {
    if (triedAt === undefined) return false;
    const records = await this.#consume(name, triedAt, 1);
    return lastMarksIn(records)?.token === token;
  }

  async read(
    name: string,
    { from, bytesMax, id }: ReadRange,
  ): Promise<readonly Uint8Array[]> {
    const logId = id === undefined ? undefined : Number(id);
    const records = await this.#consume(name, from, bytesMax, logId);
    const closedAt = lastMarksIn(records)?.closedAt ?? Infinity;
    const count = Math.max(closedAt - from, 0);
    return decodeRecords(records).slice(0, count).map(({ value }) => value);
  }

  changed(name: string, nextOffset: number, signal: AbortSignal) {
    return this.#calls.waitForRecord(name, nextOffset, signal);
  }

  async exists(name: string, id: string): Promise<boolean> {
    return (await this.#describe(name, "look"))?.id === Number(id);
  }

  async delete(name: string, id?: string): Promise<"deleted" | "not_found"> {
    const log = await this.#describe(name, "look");
    if (log === undefined) return "not_found";
    if (id !== undefined && log.id !== Number(id)) return "not_found";
    try {
      await this.#calls.delete({
        name,
        expectLogId: log.id,
      });
      return "deleted";
    } catch (error) {
      if (isProglogError(error, "not_found")) return "not_found";
      throw error;
    }
  }

  /** As of its last record: what was learnt is good until there are more. */
  async #marksOf(name: string, log: LogInfo): Promise<StreamMarks> {
    if (typeOf(log) === undefined) return NO_MARKS;
    const end = log.nextOffset;
    const known = this.#known.get(name, log.id);
    if (known?.end === end) return known.marks;
    const closedAt = numberIn(log, LABELS.closed);
    const from = Math.max(
      log.lowestOffset,
      numberIn(log, LABELS.from) ?? 0,
      known?.end ?? 0,
    );
    const marks = await this.#lastMarks(name, { from, end }) ?? known?.marks ??
      { ...NO_MARKS, closedAt };
    this.#known.learn(name, { id: log.id, end, marks });
    return marks;
  }

  /** Mostly in the last record; others may have written behind it by gRPC. */
  async #lastMarks(
    name: string,
    { from, end }: { readonly from: number; readonly end: number },
  ): Promise<StreamMarks | undefined> {
    let stepEnd = end;
    for (let step = 1; stepEnd > from; step *= STEP_GROWTH) {
      const stepStart = Math.max(from, stepEnd - step);
      let last: StreamMarks | undefined;
      for (let at = stepStart; at < stepEnd;) {
        const records = await this.#consume(name, at, MARKS_BYTES);
        // The log was trimmed or replaced since it was described.
        if (records.length === 0) break;
        last = lastMarksIn(records) ?? last;
        at += decodeRecords(records).length;
      }
      if (last !== undefined) return last;
      stepEnd = stepStart;
    }
    return undefined;
  }

  /** Empty at the end. */
  async #consume(
    log: string,
    offset: number,
    batchBytesMax: number,
    logId?: number,
  ): Promise<Uint8Array> {
    const request = {
      log,
      logId,
      offset,
      batchBytesMax,
      stopsAtEnd: true,
      start: "offset",
      consistency: "linearizable",
    } as const;
    try {
      return batchRecords((await this.#calls.fetch(request)).batch);
    } catch (error) {
      if (isProglogError(error, "offset_out_of_range")) {
        return new Uint8Array(0);
      }
      throw error;
    }
  }

  /** Appends records only if the log still has the id and the end in `log`. */
  async #produce(log: LogInfo, records: Uint8Array): Promise<void> {
    await this.#calls.produce({
      log: log.name,
      records,
      producerId: 0n,
      sequence: 0,
      expectNextOffset: log.nextOffset,
      expectLogId: log.id,
    });
  }

  async #describe(
    name: string,
    purpose: "look" | "use",
  ): Promise<LogInfo | undefined> {
    try {
      const use = purpose === "use";
      return await this.#calls.describe({ name, use });
    } catch (error) {
      if (isProglogError(error, "not_found")) return undefined;
      throw error;
    }
  }

  /** It stays closed when its last record has gone. */
  async #noteClosed(log: LogInfo, { closedAt }: StreamMarks) {
    if (closedAt === undefined || log.settings?.labels[LABELS.closed]) return;
    try {
      await this.#label(log, { [LABELS.closed]: `${closedAt}` });
    } catch (error) {
      // The append has succeeded, even if the log was deleted right after it.
      if (!isProglogError(error, "not_found")) throw error;
    }
  }

  async #label(log: LogInfo, labels: Record<string, string>): Promise<void> {
    await this.#calls.alter({
      name: log.name,
      expectLogId: log.id,
      settings: { labels },
    });
  }
}

/** An append until its end is known. */
class AppendWork {
  readonly append: Append;
  readonly token = crypto.randomUUID().slice(-12);
  /** Where its last record is, if a try succeeded whose answer was lost. */
  triedAt: number | undefined;

  constructor(append: Append) {
    this.append = append;
  }
}

/** Returns the labels that store the settings of a stream. */
function toLabels(settings: StreamSettings): Record<string, string> {
  const { contentType, ttlSeconds, expiresAt } = settings;
  return {
    [LABELS.type]: contentType,
    ...(ttlSeconds !== undefined && { [LABELS.ttl]: `${ttlSeconds}` }),
    ...(expiresAt !== undefined && {
      [LABELS.expiresAt]: expiresAt,
      [LABELS.expiresAtMs]: `${Date.parse(expiresAt)}`,
    }),
  };
}

function findOwner(log: LogInfo): StreamOwner | undefined {
  const generation = log.settings?.labels[LABELS.generation] ?? "";
  if (!isGeneration(generation)) return undefined;
  return { generation, timeoutMs: numberIn(log, LABELS.writerTimeoutMs) ?? 0 };
}

function findGeneration(log: LogInfo): string {
  return findOwner(log)?.generation ?? `log${log.id}`;
}

/** Reports whether an append names the generation that the stream requires. */
function isWritable(log: LogInfo, { generation }: Append): boolean {
  return generation === undefined
    ? findOwner(log) === undefined
    : generation === findGeneration(log);
}

/** Undefined: the log is no stream. */
function typeOf({ settings }: LogInfo): string | undefined {
  return settings?.labels[LABELS.type];
}

/**
 * Any caller that may create a log can write these labels, and they become header
 * fields: a value that cannot be one counts as missing.
 */
function infoOf(log: LogInfo, { closedAt, outcome }: StreamMarks): StreamInfo {
  const type = typeOf(log) ?? "";
  const expiresAt = log.settings?.labels[LABELS.expiresAt] ?? "";
  return {
    id: `${log.id}`,
    contentType: type !== "" && isFieldValue(type) ? type : TYPE_DEFAULT,
    ttlSeconds: numberIn(log, LABELS.ttl),
    expiresAt: isTime(expiresAt) ? expiresAt : undefined,
    lowestOffset: log.lowestOffset,
    nextOffset: closedAt ?? log.nextOffset,
    isClosed: closedAt !== undefined,
    isStream: typeOf(log) !== undefined,
    generation: findGeneration(log),
    owner: findOwner(log),
    outcome,
    writtenMs: Math.max(log.createdMs, log.appendedMs),
  };
}

function numberIn(log: LogInfo, label: string): number | undefined {
  const text = log.settings?.labels[label] ?? "";
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function noStream(name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `The log "${name}" is no stream yet: PUT makes it one, with a Content-Type`,
  );
}

function goneMeanwhile(name: string): ProglogError {
  return new ProglogError(
    "not_found",
    `The log "${name}" was deleted meanwhile`,
  );
}
