/**
 * Accepts or rejects each append in a batch for one stream, and encodes the
 * accepted ones as one proposal. A proposal is atomic, so only its last record
 * needs the header with the append state, which can be several kilobytes if the
 * stream has many producers.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  getChainBytesMax,
  mergeProducers,
} from "../../../core/cluster/streams/producers.ts";
import { ProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import {
  checkRecords,
  decodeRecords,
  skipRecords,
} from "../../../core/log/record/record_walk.ts";
import type { LogInfo } from "../logs/log_info.ts";
import {
  type AppendDecision,
  type AppendState,
  type CountedAppend,
  decideAppend,
  encodeState,
  parseOutcome,
} from "./append_state.ts";
import {
  findContentType,
  isSameMediaType,
  isWritable,
  LABELS,
  parseNumericLabel,
  servedContentType,
} from "./stream_labels.ts";
import type {
  LogPosition,
  StreamAppendRequest,
  StreamAppendResponse,
} from "./types.ts";

/** The response for a stream that does not exist. */
export const NOT_FOUND: StreamAppendResponse = {
  result: "not_found",
  logId: 0,
  nextOffset: 0,
};

/**
 * The placeholder record for an append without messages. If the append closes
 * the stream, the record lies beyond the stream's end.
 */
const EMPTY_RECORD = encodeRecords([{ value: new Uint8Array(0) }]);

/** A request that has passed validation. */
export type ValidAppend = StreamAppendRequest & CountedAppend;

/** Validates a request. Throws `invalid_argument` or `too_large`. */
export function validateAppend(
  request: StreamAppendRequest,
  recordBytesMax: number,
): ValidAppend {
  const check = checkRecords(request.records);
  if (!check.ok) {
    throw invalidAppendError(
      `its records are damaged at byte ${check.position} (${check.reason})`,
    );
  }
  if (check.longestBytes > recordBytesMax) {
    throw recordTooLargeError(check.longestBytes, recordBytesMax);
  }
  if (!/^[0-9A-Za-z]{12}$/.test(request.token)) {
    throw invalidAppendError("its token must have 12 letters or digits");
  }
  const outcome = parseOutcome(request.outcome);
  if (outcome === undefined && request.outcome !== undefined) {
    throw invalidAppendError(
      'the status of its outcome must be "done" or "error"',
    );
  }
  return { ...request, outcome, messageCount: check.count };
}

/** Returns the approximate size of a request's records and strings. */
export function appendRequestBytes(request: StreamAppendRequest): number {
  const { records, contentType, writerSequence, generation } = request;
  const { producer, outcome } = request;
  return [
    contentType,
    writerSequence,
    generation,
    producer?.id,
    outcome?.message,
  ]
    .reduce((sum, text) => sum + (text?.length ?? 0), records.length);
}

function invalidAppendError(reason: string): ProglogError {
  return new ProglogError("invalid_argument", `Invalid append: ${reason}`);
}

/** Returns the error for a record that exceeds the limit of the agent. */
export function recordTooLargeError(
  bytes: number,
  bytesMax: number,
): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot append a record of ${bytes} bytes: the limit is ${bytesMax}; raise --record-bytes-max on the agents`,
  );
}

/**
 * The committed state of a stream, against which the appends of a batch are
 * checked.
 */
export interface StreamSnapshot {
  readonly log: LogInfo;
  /** The append state at `log.nextOffset`. */
  readonly state: AppendState;
  /** The lowest offset that `findEnd` covers. */
  readonly tokensFrom: number;
  /**
   * Returns the offset after the append with this idempotency token, or
   * undefined if it is not in the log.
   */
  readonly findEnd: (token: string) => number | undefined;
}

/** A full state and the deltas that follow it. */
export interface Chain {
  /** The offset of the record with the full state. */
  readonly startOffset: number;
  /** The size of the records that may still be added. */
  readonly remainingBytes: number;
}

/** The records of a batch, and the state after them. */
export interface EncodedBatch {
  readonly records: Uint8Array;
  readonly count: number;
  /** The size of the last record with a full state, which a copy may give it. */
  readonly lastRecordBytes: number;
  /** The chain that ends with the batch. */
  readonly chain: Chain;
  readonly state: AppendState;
}

/**
 * A batch of appends to one stream. Each is checked against the state that
 * results from the earlier ones. The responses are valid only once the records
 * are committed at the end of the snapshot or, if there are no records, once
 * the snapshot is known to be current.
 */
export class AppendBatch {
  readonly #snapshot: StreamSnapshot;
  readonly #accepted: ValidAppend[] = [];
  /** The end offset of each accepted append, by token. */
  readonly #ends = new Map<string, number>();
  #state: AppendState;
  #endOffset: number;

  constructor(snapshot: StreamSnapshot) {
    this.#snapshot = snapshot;
    this.#state = snapshot.state;
    this.#endOffset = snapshot.log.nextOffset;
  }

  /** Checks an append, and adds its records to the batch if it is accepted. */
  add(append: ValidAppend): StreamAppendResponse {
    if (append.since?.logId !== this.#snapshot.log.id) {
      return this.#toResponse({ result: "stale" });
    }
    const { token } = append;
    const end = this.#snapshot.findEnd(token) ?? this.#ends.get(token);
    if (end !== undefined) return this.#repeatResponse(append, end);
    const decision = this.#decide(append, append.since);
    if (decision.result !== "accepted") return this.#toResponse(decision);
    this.#accepted.push(append);
    this.#state = decision.state;
    this.#endOffset += Math.max(append.messageCount, 1);
    this.#ends.set(token, this.#endOffset);
    return this.#toResponse({ result: "appended" });
  }

  /**
   * Returns the response that an earlier attempt of an append had. With the end
   * of the log instead, a writer that reads on from there would skip messages.
   */
  #repeatResponse(append: ValidAppend, end: number): StreamAppendResponse {
    const response = this.#toResponse({ result: "appended" });
    const closedAt = append.closesStream ? response.closedAt : undefined;
    return { ...response, nextOffset: end, closedAt };
  }

  #decide(append: ValidAppend, since: LogPosition): AppendDecision {
    const { log, tokensFrom } = this.#snapshot;
    const { contentType } = append;
    // Another attempt may be stored among the records that were not searched.
    if (since.offset < tokensFrom) return { result: "stale" };
    const hasOtherType = contentType !== undefined &&
      !isSameMediaType(contentType, servedContentType(log));
    if (hasOtherType) return { result: "wrong_type" };
    if (!isWritable(log, append.generation)) {
      return { result: "wrong_generation" };
    }
    if (findContentType(log) === undefined) return { result: "not_a_stream" };
    const decision = decideAppend(this.#state, append, this.#endOffset);
    return decision.result === "accepted" && this.#followsWithheld(append)
      ? { result: "wrong_offset" }
      : decision;
  }

  /**
   * Reports whether the condition of an append lies after withheld messages. Records
   * from before the log became a stream do not count.
   */
  #followsWithheld({ expectNextOffset = 0 }: ValidAppend): boolean {
    const { log } = this.#snapshot;
    return expectNextOffset > (log.stableOffset ?? Infinity) &&
      expectNextOffset !== parseNumericLabel(log, LABELS.from);
  }

  #toResponse(
    decision: Exclude<AppendDecision, { readonly result: "accepted" }>,
  ): StreamAppendResponse {
    const { log } = this.#snapshot;
    return {
      ...decision,
      logId: log.id,
      nextOffset: this.#endOffset,
      closedAt: this.#state.closedAt,
      hasClosedLabel: Boolean(log.settings?.labels[LABELS.closed]),
      contentType: decision.result === "wrong_type"
        ? servedContentType(log)
        : "",
    };
  }

  /**
   * Returns the records of the accepted appends, or undefined if there are none.
   * They store a delta if they fit in `chain`, and otherwise a full state.
   */
  encode(chain?: Chain): EncodedBatch | undefined {
    const parts = this.#accepted.map(({ records, messageCount }) =>
      messageCount === 0 ? EMPTY_RECORD : records
    );
    const lastPart = parts.pop();
    if (lastPart === undefined) return undefined;
    const { messageCount } = this.#accepted.at(-1)!;
    const lastStart = skipRecords(lastPart, 0, Math.max(messageCount - 1, 0));
    const { value } = decodeRecords(lastPart.subarray(lastStart))[0]!;
    const tokens = [...this.#ends].map(([token, end]) => ({
      token,
      laterCount: this.#endOffset - end,
    }));
    const state = { ...this.#state, tokens };
    const count = this.#endOffset - this.#snapshot.log.nextOffset;
    const header = encodeState(state);
    const last = encodeRecords([{ value, headers: [header] }]);
    const batch = { count, lastRecordBytes: last.length, state };
    const chainBytesMax = getChainBytesMax(
      state.producers,
      header.value.length,
    );
    parts.push(lastPart.subarray(0, lastStart));
    if (chain !== undefined && chainBytesMax > 0) {
      const delta = [...parts, this.#encodeDelta(value, state)];
      const remainingBytes = delta.reduce(
        (rest, { length }) => rest - length,
        chain.remainingBytes,
      );
      if (remainingBytes >= 0) {
        return {
          ...batch,
          records: concatBytes(delta),
          chain: { ...chain, remainingBytes },
        };
      }
    }
    return {
      ...batch,
      records: concatBytes([...parts, last]),
      chain: {
        startOffset: this.#endOffset - 1,
        remainingBytes: chainBytesMax,
      },
    };
  }

  /** Encodes the last record with a state that lists only the producers of this batch. */
  #encodeDelta(value: Uint8Array, state: AppendState): Uint8Array {
    const changes = this.#accepted.flatMap(({ producer }) => producer ?? []);
    const producers = mergeProducers([], changes);
    const header = encodeState({ ...state, producers, isDelta: true });
    return encodeRecords([{ value, headers: [header] }]);
  }
}
