/**
 * Stores streams in logs, through the same operations that clients use. Any
 * node can therefore serve a stream, with the caller's permissions. Appends use
 * optimistic concurrency: each names the offset that it expects, and retries
 * after a conflict.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { LIFETIME_LABELS } from "../../../core/cluster/log_lifetime.ts";
import type {
  Append,
  AppendResult,
  FollowRange,
  ReadRange,
  StreamInfo,
  StreamOwner,
  StreamSettings,
  StreamStore,
} from "./store.ts";
import {
  type AppendState,
  decideAppend,
  encodeAppend,
  findLastState,
  INITIAL_STATE,
} from "./append_state.ts";
import { isFieldValue } from "../../../core/field_text.ts";
import { isGeneration, isRfc3339Time } from "./headers.ts";
import type { LogInfo } from "../../service/logs/log_info.ts";
import { batchRecords } from "../../service/records/record_batch.ts";
import type { FetchResponse, Sink } from "../../service/types.ts";
import type { LogCalls } from "./log_calls.ts";
import type { StreamCache } from "./stream_cache.ts";

/** The labels of a log that hold the settings and state of its stream. */
const LABELS = {
  ...LIFETIME_LABELS,
  type: "stream.type",
  /** The expiry time exactly as the client sent it. */
  expiresAt: "stream.expires-at",
  /**
   * The offset after the last message of a closed stream. It outlives the
   * closing record.
   */
  closed: "stream.closed",
  /** The offset at which an existing log became a stream. */
  from: "stream.from",
  /** The fields of `StreamOwner`. */
  generation: "stream.generation",
  writerTimeoutMs: "stream.writer-timeout-ms",
} as const;
const DEFAULT_CONTENT_TYPE = "application/octet-stream";

/** Maximum number of attempts of an append or creation after conflicts. */
const ATTEMPTS_MAX = 50;
/** The size of one read in the search for the append state. */
const SEARCH_READ_BYTES = 256 * 1024;
/**
 * The factor by which each step of the backward search grows. The first step
 * reads one record.
 */
const STEP_GROWTH = 16;

/** A `StreamStore` for one caller. */
export class LogStreamStore implements StreamStore {
  readonly #calls: LogCalls;
  readonly #cache: StreamCache;

  constructor(calls: LogCalls, cache: StreamCache) {
    this.#calls = calls;
    this.#cache = cache;
  }

  async create(name: string, settings: StreamSettings, firstAppend: Append) {
    const isNew = await this.#ensureStream(name, settings);
    const { messages, closesStream } = firstAppend;
    if (isNew && (messages.length > 0 || closesStream)) {
      await this.append(name, firstAppend);
    }
    const stream = await this.find(name, "inspect");
    if (stream === undefined) throw deletedError(name);
    return { kind: isNew ? "created" as const : "exists" as const, stream };
  }

  /**
   * Creates a stream, or turns an existing log into one. Returns true if it
   * created a log.
   */
  async #ensureStream(
    name: string,
    settings: StreamSettings,
  ): Promise<boolean> {
    const labels = toLabels(settings);
    const log = await this.#describe(name, "inspect");
    if (log !== undefined) {
      if (findContentType(log) !== undefined) return false;
      const startLabel = { [LABELS.from]: `${log.nextOffset}` };
      await this.#setLabels(log, { ...labels, ...startLabel });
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
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const log = await this.#describe(name, "inspect");
      if (log !== undefined) {
        return findContentType(log) === undefined
          ? undefined
          : findGeneration(log);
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
    purpose: "inspect" | "use",
  ): Promise<StreamInfo | undefined> {
    const log = await this.#describe(name, purpose);
    return log && toStreamInfo(log, await this.#readState(name, log));
  }

  append(name: string, append: Append): Promise<AppendResult> {
    const pending = new PendingAppend(append);
    return this.#cache.runExclusive(name, async () => {
      for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        const result = await this.#tryAppend(name, pending);
        if (result !== undefined) return result;
      }
      throw new ProglogError(
        "overloaded",
        `Cannot append to "${name}": too many concurrent appends`,
        { outcome: "not_done" },
      );
    });
  }

  /**
   * Makes one attempt. Returns undefined after a conflict or an unknown
   * outcome, which need a retry.
   */
  async #tryAppend(
    name: string,
    pending: PendingAppend,
  ): Promise<AppendResult | undefined> {
    const { append, token } = pending;
    const log = await this.#describe(name, "inspect");
    if (log === undefined) return { kind: "not_found" };
    if (!isWritable(log, append)) return { kind: "wrong_generation" };
    if (findContentType(log) === undefined) throw notAStreamError(name);
    const state = await this.#readState(name, log);
    const producerSequence = append.producer?.sequence;
    if (await this.#wasAppended(name, pending)) {
      await this.#setClosedLabel(log, state);
      const stream = toStreamInfo(log, state);
      return { kind: "appended", when: "now", stream, producerSequence };
    }
    const nextOffset = log.nextOffset;
    const decision = decideAppend(state, append, nextOffset);
    if (decision.kind === "closed") {
      return { kind: "closed", stream: toStreamInfo(log, state) };
    }
    if (decision.kind === "before") {
      await this.#setClosedLabel(log, state);
      const stream = toStreamInfo(log, state);
      return { ...decision, kind: "appended", when: "before", stream };
    }
    if (decision.kind !== "append") return decision;
    const newState = { ...decision.state, token };
    const endOffset = nextOffset + Math.max(append.messages.length, 1);
    try {
      await this.#produce(log, encodeAppend(append, newState));
    } catch (error) {
      if (isProglogError(error, "conflict")) return undefined;
      if (isProglogError(error, "not_found")) return { kind: "not_found" };
      if (!isProglogError(error, "outcome_unknown")) throw error;
      pending.unconfirmedOffset = endOffset - 1;
      return undefined;
    }
    this.#cache.set(name, { id: log.id, endOffset, state: newState });
    const updatedLog = { ...log, nextOffset: endOffset };
    await this.#setClosedLabel(updatedLog, newState);
    const stream = toStreamInfo(updatedLog, newState);
    return { kind: "appended", when: "now", stream, producerSequence };
  }

  /**
   * Reports whether an earlier attempt with an unknown outcome has succeeded.
   */
  async #wasAppended(
    name: string,
    { unconfirmedOffset, token }: PendingAppend,
  ) {
    if (unconfirmedOffset === undefined) return false;
    const records = await this.#fetchRecords(name, unconfirmedOffset, 1);
    return findLastState(records)?.token === token;
  }

  async read(
    name: string,
    { from, bytesMax, id }: ReadRange,
  ): Promise<readonly Uint8Array[]> {
    const logId = id === undefined ? undefined : Number(id);
    const records = await this.#fetchRecords(name, from, bytesMax, logId);
    const closedAt = findLastState(records)?.closedAt ?? Infinity;
    const count = Math.max(closedAt - from, 0);
    return decodeRecords(records).slice(0, count).map(({ value }) => value);
  }

  waitForChange(name: string, nextOffset: number, signal: AbortSignal) {
    return this.#calls.waitForRecord(name, nextOffset, signal);
  }

  follow(name: string, range: FollowRange, sink: Sink<FetchResponse>) {
    const request = { log: name, logId: Number(range.id), offset: range.from };
    return this.#calls.follow(request, sink, range.signal);
  }

  async exists(name: string, id: string): Promise<boolean> {
    return (await this.#describe(name, "inspect"))?.id === Number(id);
  }

  async delete(name: string, id?: string): Promise<"deleted" | "not_found"> {
    const log = await this.#describe(name, "inspect");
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

  /**
   * Returns the append state of a stream. A cached state is valid until the log
   * grows.
   */
  async #readState(name: string, log: LogInfo): Promise<AppendState> {
    if (findContentType(log) === undefined) return INITIAL_STATE;
    const endOffset = log.nextOffset;
    const cached = this.#cache.get(name, log.id);
    if (cached?.endOffset === endOffset) return cached.state;
    const closedAt = parseNumericLabel(log, LABELS.closed);
    const from = Math.max(
      log.lowestOffset,
      parseNumericLabel(log, LABELS.from) ?? 0,
      cached?.endOffset ?? 0,
    );
    const state = await this.#findLastState(name, { from, endOffset }) ??
      cached?.state ??
      { ...INITIAL_STATE, closedAt };
    this.#cache.set(name, { id: log.id, endOffset, state });
    return state;
  }

  /**
   * Searches backward for the latest append state. It is in the last record
   * unless a gRPC client has appended since.
   */
  async #findLastState(
    name: string,
    { from, endOffset }: { readonly from: number; readonly endOffset: number },
  ): Promise<AppendState | undefined> {
    let stepEnd = endOffset;
    for (let step = 1; stepEnd > from; step *= STEP_GROWTH) {
      const stepStart = Math.max(from, stepEnd - step);
      let lastState: AppendState | undefined;
      for (let offset = stepStart; offset < stepEnd;) {
        const records = await this.#fetchRecords(
          name,
          offset,
          SEARCH_READ_BYTES,
        );
        // The log was trimmed or replaced since it was described.
        if (records.length === 0) break;
        lastState = findLastState(records) ?? lastState;
        offset += decodeRecords(records).length;
      }
      if (lastState !== undefined) return lastState;
      stepEnd = stepStart;
    }
    return undefined;
  }

  /**
   * Reads encoded records. The result is empty if the offset is out of range.
   */
  async #fetchRecords(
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

  /**
   * Appends records only if the log still has the ID and the next offset in
   * `log`.
   */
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
    purpose: "inspect" | "use",
  ): Promise<LogInfo | undefined> {
    try {
      const use = purpose === "use";
      return await this.#calls.describe({ name, use });
    } catch (error) {
      if (isProglogError(error, "not_found")) return undefined;
      throw error;
    }
  }

  /**
   * Records in a label that a stream is closed, so that it stays closed after
   * its last record is deleted.
   */
  async #setClosedLabel(log: LogInfo, { closedAt }: AppendState) {
    if (closedAt === undefined || log.settings?.labels[LABELS.closed]) return;
    try {
      await this.#setLabels(log, { [LABELS.closed]: `${closedAt}` });
    } catch (error) {
      // The append has succeeded, even if the log was deleted right after it.
      if (!isProglogError(error, "not_found")) throw error;
    }
  }

  async #setLabels(
    log: LogInfo,
    labels: Record<string, string>,
  ): Promise<void> {
    await this.#calls.alter({
      name: log.name,
      expectLogId: log.id,
      settings: { labels },
    });
  }
}

/** An append in progress, across its attempts. */
class PendingAppend {
  readonly append: Append;
  /**
   * A random ID that is stored with the records, to recognize them after a lost
   * response.
   */
  readonly token = crypto.randomUUID().slice(-12);
  /**
   * The offset that the last record has if an attempt with an unknown outcome
   * succeeded.
   */
  unconfirmedOffset: number | undefined;

  constructor(append: Append) {
    this.append = append;
  }
}

/** Returns the log labels that store the settings of a stream. */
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
  return {
    generation,
    timeoutMs: parseNumericLabel(log, LABELS.writerTimeoutMs) ?? 0,
  };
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

/**
 * Returns the content type of a stream, or undefined if the log is not a
 * stream.
 */
function findContentType({ settings }: LogInfo): string | undefined {
  return settings?.labels[LABELS.type];
}

/**
 * Describes a log as a stream. Any caller that may create a log can write its
 * labels, so one that is not a valid header value is ignored.
 */
function toStreamInfo(
  log: LogInfo,
  { closedAt, outcome }: AppendState,
): StreamInfo {
  const type = findContentType(log) ?? "";
  const expiresAt = log.settings?.labels[LABELS.expiresAt] ?? "";
  return {
    id: `${log.id}`,
    contentType: type !== "" && isFieldValue(type)
      ? type
      : DEFAULT_CONTENT_TYPE,
    ttlSeconds: parseNumericLabel(log, LABELS.ttl),
    expiresAt: isRfc3339Time(expiresAt) ? expiresAt : undefined,
    lowestOffset: log.lowestOffset,
    nextOffset: closedAt ?? log.nextOffset,
    isClosed: closedAt !== undefined,
    isStream: findContentType(log) !== undefined,
    generation: findGeneration(log),
    owner: findOwner(log),
    outcome,
    lastWriteMs: Math.max(log.createdMs, log.appendedMs),
  };
}

function parseNumericLabel(log: LogInfo, label: string): number | undefined {
  const text = log.settings?.labels[label] ?? "";
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function notAStreamError(name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `The log "${name}" is not a stream yet: PUT makes it one, with a Content-Type`,
  );
}

function deletedError(name: string): ProglogError {
  return new ProglogError(
    "not_found",
    `The log "${name}" was deleted during the request`,
  );
}
