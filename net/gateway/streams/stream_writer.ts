/**
 * Appends to a stream exactly once. The leader accepts or rejects each attempt
 * (net/service/streams/stream_appender.ts). Every append has a random token,
 * which is stored with its records. If a response is lost, the attempt is
 * repeated with the same token, and the leader searches the log for it to
 * detect a duplicate.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { LABELS } from "../../service/streams/stream_labels.ts";
import type {
  StreamAppendRequest,
  StreamAppendResponse,
} from "../../service/streams/types.ts";
import type { LogCalls } from "./log_calls.ts";
import type { Append, AppendResult } from "./store.ts";
import type { StateCache } from "../../service/streams/state_cache.ts";
import type { KnownState } from "../../service/streams/state_search.ts";

/**
 * The state of the streams that this node has served recently. Only `closedAt` and
 * `outcome` are reliable, which is all that a read needs.
 */
export type ReadStateCache = StateCache<KnownState>;

/** Maximum number of attempts of an append. */
const ATTEMPTS_MAX = 50;

/** Appends to streams on behalf of one caller. */
export class StreamWriter {
  readonly #calls: LogCalls;
  readonly #cache: ReadStateCache;

  constructor(calls: LogCalls, cache: ReadStateCache) {
    this.#calls = calls;
    this.#cache = cache;
  }

  /** Appends messages if all conditions hold. */
  async append(name: string, append: Append): Promise<AppendResult> {
    const { messages, ...conditions } = append;
    const response = await this.#sendUntilDecided({
      ...conditions,
      name,
      records: encodeRecords(messages.map((value) => ({ value }))),
      token: this.#calls.createToken(),
      since: this.#calls.localEnd(name),
      isRetry: false,
    });
    const { result, logId: id, nextOffset: end, closedAt } = response;
    if (
      result === "appended" && (append.closesStream || closedAt === undefined)
    ) {
      // Cache the state, so that the next read on this node need not fetch a
      // record to determine it.
      const outcome = append.closesStream ? append.outcome : undefined;
      const state = { closedAt, outcome, producers: [] };
      this.#cache.set(name, { id, end, state });
    }
    if (result === "appended" || result === "duplicate") {
      await this.#setClosedLabel(name, response);
    }
    return toResult(name, append, response);
  }

  /**
   * Retries a request until its result is known. A "stale" result means that
   * `since`, the position from which the leader searches for the token, is
   * unusable. The request is then resent with a newer position, unless an
   * earlier attempt may have been stored.
   */
  async #sendUntilDecided(
    first: StreamAppendRequest,
  ): Promise<StreamAppendResponse> {
    let request = first;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      let response;
      try {
        response = await this.#calls.append(request);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        if (error.code !== "outcome_unknown") {
          // This attempt failed, but an earlier one may have been stored.
          throw request.isRetry
            ? outcomeUnknownError(request, error.message)
            : error;
        }
        // The leader never stores an attempt that lacks `since`.
        request = { ...request, isRetry: request.since !== undefined };
        continue;
      }
      if (response.result !== "stale") return response;
      if (request.isRetry) {
        throw outcomeUnknownError(
          request,
          "the topic has since been trimmed or replaced, or has grown too much",
        );
      }
      const since = { logId: response.logId, offset: response.nextOffset };
      request = { ...request, since };
    }
    const reason = `${ATTEMPTS_MAX} attempts had no result`;
    if (request.isRetry) throw outcomeUnknownError(request, reason);
    throw new ProglogError(
      "overloaded",
      `Cannot append to "${request.name}" now: ${reason}`,
      { outcome: "not_done" },
    );
  }

  /**
   * Records in a label that a stream is closed, so that it stays closed after its last
   * record is deleted.
   */
  async #setClosedLabel(
    name: string,
    { logId, closedAt, hasClosedLabel }: StreamAppendResponse,
  ): Promise<void> {
    if (closedAt === undefined || hasClosedLabel) return;
    try {
      await this.#calls.alter({
        name,
        expectLogId: logId,
        settings: { labels: { [LABELS.closed]: `${closedAt}` } },
      });
    } catch (error) {
      // The append has succeeded, even if the log was deleted right after it.
      if (!isProglogError(error, "not_found")) throw error;
    }
  }
}

function toResult(
  name: string,
  { producer }: Append,
  response: StreamAppendResponse,
): AppendResult {
  const { result, closedAt, producerSequence } = response;
  const stream = {
    nextOffset: closedAt ?? response.nextOffset,
    isClosed: closedAt !== undefined,
  };
  switch (result) {
    case "appended":
      return {
        kind: result,
        when: "now",
        stream,
        producerSequence: producer?.sequence,
      };
    case "duplicate":
      return { kind: "appended", when: "before", stream, producerSequence };
    case "closed":
      return { kind: result, stream };
    case "wrong_type":
      return {
        kind: result,
        stream: { ...stream, contentType: response.contentType ?? "" },
      };
    case "old_epoch":
      return { kind: result, epoch: response.producerEpoch ?? 0 };
    case "gap":
      return { kind: result, expected: producerSequence ?? 0 };
    case "not_found":
    case "wrong_generation":
    case "wrong_offset":
    case "old_writer_sequence":
    case "epoch_begins_late":
      return { kind: result };
    case "not_a_stream":
      throw new ProglogError(
        "invalid_argument",
        `The topic "${name}" is not a stream yet: PUT makes it one, with a Content-Type`,
      );
    default:
      throw outcomeUnknownError(
        { name },
        `the leader responded with the unknown result "${result}"`,
      );
  }
}

function outcomeUnknownError(
  { name }: Pick<StreamAppendRequest, "name">,
  reason: string,
): ProglogError {
  return new ProglogError(
    "outcome_unknown",
    `Cannot tell whether the append to "${name}" was stored: ${reason}`,
    { outcome: "unknown" },
  );
}
