/**
 * Stores streams in logs, through the same operations that clients use. Any
 * node can therefore serve a stream, with the caller's permissions.
 * stream_writer.ts implements the appends.
 */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import {
  countWithheld,
  formatWithheld,
  toLogEnds,
} from "../../../core/cluster/logs/log_ends.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  Append,
  AppendResult,
  FollowRange,
  MessagePage,
  ReadRange,
  StreamInfo,
  StreamOwner,
  StreamSettings,
  StreamStore,
} from "./store.ts";
import { VIEW_ACTIONS } from "../../service/logs/log_access.ts";
import type { LogInfo } from "../../service/logs/log_info.ts";
import {
  type AppendState,
  findLastState,
} from "../../service/streams/append_state.ts";
import { readState } from "../../service/streams/state_search.ts";
import {
  findContentType,
  findGeneration,
  findOwner,
  LABELS,
  parseNumericLabel,
  servedContentType,
} from "../../service/streams/stream_labels.ts";
import type { FetchResponse, Sink } from "../../service/types.ts";
import { extractMessages } from "./bodies.ts";
import { isRfc3339Time } from "./headers.ts";
import {
  createRecordReader,
  findLog,
  type LogCalls,
  readRecords,
} from "./log_calls.ts";
import { type ReadStateCache, StreamWriter } from "./stream_writer.ts";

/**
 * Maximum number of attempts to create a stream that other requests
 * concurrently create and delete.
 */
const ATTEMPTS_MAX = 50;

/** A `StreamStore` for one caller. */
export class LogStreamStore implements StreamStore {
  readonly #calls: LogCalls;
  readonly #cache: ReadStateCache;

  constructor(calls: LogCalls, cache: ReadStateCache) {
    this.#calls = calls;
    this.#cache = cache;
  }

  async create(name: string, settings: StreamSettings, firstAppend: Append) {
    const identity = identifyFirstAppend(settings, firstAppend);
    if (identity === undefined && !this.#mayView(name)) {
      return await this.#createWithoutLookup(name, settings);
    }
    const { isNew, labels, endOffset } = await this.#ensureStream(name, {
      ...toLabels(settings),
      ...(identity && { [LABELS.firstAppend]: identity }),
    });
    if (identity !== undefined && labels[LABELS.firstAppend] === identity) {
      const from = Number(labels[LABELS.from] ?? 0);
      await this.#appendFirst(name, firstAppend, { from, endOffset });
    }
    const stream = await this.find(name, "inspect");
    if (stream === undefined) throw deletedError(name);
    return { kind: isNew ? "created" as const : "exists" as const, stream };
  }

  #mayView(name: string): boolean {
    return VIEW_ACTIONS.some((action) => {
      try {
        this.#calls.authorize(name, action);
        return true;
      } catch (error) {
        if (isProglogError(error, "permission_denied")) return false;
        throw error;
      }
    });
  }

  /**
   * Creates an empty stream for a caller that may not look it up. Throws
   * `already_exists`, because a comparison would reveal the existing settings.
   */
  async #createWithoutLookup(
    name: string,
    settings: StreamSettings,
  ): Promise<{ kind: "created"; stream: StreamInfo }> {
    const labels = toLabels(settings);
    const log = await this.#calls.create({ name, settings: { labels } });
    const state = { closedAt: undefined, outcome: undefined };
    return { kind: "created", stream: toStreamInfo(log, state) };
  }

  /** Creates a stream with these labels, or turns an existing log into one. */
  async #ensureStream(
    name: string,
    labels: Record<string, string>,
  ): Promise<EnsuredStream> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const log = await this.#describe(name, "inspect");
      const isStream = log !== undefined && findContentType(log) !== undefined;
      if (!isStream && LABELS.firstAppend in labels) {
        // The request goes on to append and to read the stream's state. If it were
        // denied then, it would leave a stream behind.
        this.#calls.authorize(name, "produce");
        this.#calls.authorize(name, "consume");
      }
      if (log === undefined) {
        if (!await this.#createLog(name, labels)) continue;
        return { isNew: true, labels, endOffset: 0 };
      }
      const { nextOffset: endOffset, settings } = log;
      if (isStream) {
        return { isNew: false, labels: settings?.labels ?? {}, endOffset };
      }
      const adopted = { ...labels, [LABELS.from]: `${endOffset}` };
      await this.#setLabels(log, adopted);
      return { isNew: false, labels: adopted, endOffset };
    }
    throw contendedError(name);
  }

  /**
   * Appends at `from`, the start of a stream, unless an earlier attempt has. Throws
   * `conflict` if other messages have taken that place.
   */
  async #appendFirst(
    name: string,
    append: Append,
    { from, endOffset }: {
      readonly from: number;
      readonly endOffset: number;
    },
  ): Promise<void> {
    if (endOffset === from) {
      const { kind } = await this.append(name, {
        ...append,
        expectNextOffset: from,
      });
      if (kind === "appended") return;
      if (kind === "not_found") throw deletedError(name);
    }
    const { messages } = append;
    const stream = await this.find(name, "inspect");
    // Once the start has been deleted, it cannot be compared.
    if (stream === undefined || stream.lowestOffset > from) return;
    const withheldCount = countWithheld(stream);
    if (withheldCount > 0 && stream.stableOffset < from + messages.length) {
      throw new ProglogError(
        "unavailable",
        `Cannot compare the body with the start of "${name}": ${
          formatWithheld(withheldCount)
        }`,
      );
    }
    const bytesMax = messages.reduce((sum, { length }) => sum + length, 1);
    const stored = await this.read(name, { from, bytesMax, id: stream.id });
    const isStored = stream.stableOffset >= from + messages.length &&
      stored.messages.slice(0, messages.length)
        .every((message, n) => equalBytes(message, messages[n]!));
    if (isStored) return;
    throw new ProglogError(
      "conflict",
      `Cannot store the body as the start of "${name}": another request has written to the stream first; append the body with POST`,
      { outcome: "not_done" },
    );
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
    throw contendedError(name);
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
    purpose: "inspect" | "read" | "use",
  ): Promise<StreamInfo | undefined> {
    // The state may come from the cache, without a read that would check this.
    if (purpose !== "inspect") this.#calls.authorize(name, "consume");
    const log = await this.#describe(name, purpose);
    return log && toStreamInfo(log, await this.#readState(name, log));
  }

  append(name: string, append: Append): Promise<AppendResult> {
    return new StreamWriter(this.#calls, this.#cache).append(name, append);
  }

  async read(
    name: string,
    { from, end = Infinity, bytesMax, id }: ReadRange,
  ): Promise<MessagePage> {
    const logId = id === undefined ? undefined : Number(id);
    const batch = await readRecords(this.#calls, {
      log: name,
      logId,
      offset: from,
      batchBytesMax: bytesMax,
    });
    if (batch === undefined) return { messages: [], nextOffset: from };
    const closedAt = findLastState(batch.records)?.closedAt ?? Infinity;
    return extractMessages(batch, batch.records, Math.min(end, closedAt));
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
   * Returns the closing offset and the outcome of a stream. The result is
   * cached until the log grows.
   */
  async #readState(name: string, log: LogInfo): Promise<ClosingState> {
    const cached = this.#cache.get(name, log.id);
    const end = toLogEnds(log).stableOffset;
    const state = await readState(
      { ...log, nextOffset: end },
      createRecordReader(this.#calls, name),
      cached,
    );
    this.#cache.set(name, { id: log.id, end, state });
    // Readers must not stop before the messages that a transaction withholds.
    const isWithheld = (state.closedAt ?? 0) > (log.stableOffset ?? Infinity);
    return isWithheld ? { closedAt: undefined, outcome: undefined } : state;
  }

  #describe(
    name: string,
    purpose: "inspect" | "read" | "use",
  ): Promise<LogInfo | undefined> {
    return findLog(this.#calls, { name, use: purpose === "use" });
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

/** A stream as `create` has found or made it. */
interface EnsuredStream {
  /** Whether the request has created its log. */
  readonly isNew: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly endOffset: number;
}

/** The part of the append state that readers need. */
type ClosingState = Pick<AppendState, "closedAt" | "outcome">;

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

/**
 * Converts a `LogInfo` to a `StreamInfo`. Any caller that may create a log can
 * write its labels, so a label that is not a valid header value is ignored.
 */
function toStreamInfo(
  log: LogInfo,
  { closedAt, outcome }: ClosingState,
): StreamInfo {
  const expiresAt = log.settings?.labels[LABELS.expiresAt] ?? "";
  return {
    id: `${log.id}`,
    contentType: servedContentType(log),
    ttlSeconds: parseNumericLabel(log, LABELS.ttl),
    expiresAt: isRfc3339Time(expiresAt) ? expiresAt : undefined,
    lowestOffset: log.lowestOffset,
    stableOffset: closedAt ?? toLogEnds(log).stableOffset,
    endOffset: closedAt ?? log.nextOffset,
    isClosed: closedAt !== undefined,
    isStream: findContentType(log) !== undefined,
    generation: findGeneration(log),
    owner: findOwner(log),
    outcome,
    lastWriteMs: Math.max(log.createdMs, log.appendedMs),
  };
}

function contendedError(name: string): ProglogError {
  return new ProglogError(
    "overloaded",
    `Cannot create "${name}": other requests keep creating and deleting it`,
    { outcome: "not_done" },
  );
}

function deletedError(name: string): ProglogError {
  return new ProglogError(
    "not_found",
    `The topic "${name}" was deleted during the request`,
  );
}

/**
 * Returns the value of `LABELS.firstAppend` for a request, or undefined if the
 * request appends nothing.
 *
 * The append with which a PUT request starts its stream follows the creation as a
 * second step, which may fail. The label identifies the request, so that a retry
 * can complete it.
 */
function identifyFirstAppend(
  { contentType, ttlSeconds, expiresAt }: StreamSettings,
  { messages, closesStream }: Append,
): string | undefined {
  if (messages.length === 0 && !closesStream) return undefined;
  const lengths = messages.map(({ length }) => length);
  const head = [contentType, ttlSeconds, expiresAt, closesStream, lengths];
  const checksum = messages.reduce(
    (sum, message) => message.length === 0 ? sum : crc32(message, sum),
    crc32(JSON.stringify(head)),
  );
  return checksum.toString(36);
}
