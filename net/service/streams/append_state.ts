/**
 * The append state of a stream, and the rules that accept or reject an append.
 * Each batch of appends stores the new state in a header of its last record, so
 * the state is as durable as the records and is the same on every node and
 * after every restart. A header may omit the producers that have not changed.
 */
import {
  fromProducerFields,
  mergeProducers,
  type ProducerState,
  toProducerFields,
} from "../../../core/cluster/streams/producers.ts";
import { STATE_HEADER } from "../../../core/cluster/streams/state_headers.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import type { RecordHeader } from "../../../core/log/record/record.ts";
import type {
  AppendConditions,
  ProducerSequence,
  StreamAppendResponse,
  StreamOutcome,
} from "./types.ts";

/** The idempotency token of an append, and its position in its batch. */
export interface AppendToken {
  readonly token: string;
  /** The number of records that follow the append in its batch. */
  readonly laterCount: number;
}

/** The state that the next append to a stream is checked against. */
export interface AppendState extends ProducerState {
  /**
   * The idempotency tokens of the appends that stored this state. They identify
   * a retry after a lost response.
   */
  readonly tokens?: readonly AppendToken[];
  /** The offset after the last message, if the stream is closed. */
  readonly closedAt?: number | undefined;
  /**
   * The final status that the stream's writer reported. Set only together with
   * `closedAt`.
   */
  readonly outcome?: StreamOutcome | undefined;
  /** The latest Stream-Seq header. */
  readonly writerSequence?: string | undefined;
}

/** The state of a stream without appends. */
export const INITIAL_STATE: AppendState = { producers: [] };

/**
 * Returns the last append state in these records, or undefined if there is
 * none.
 */
export function findLastState(records: Uint8Array): AppendState | undefined {
  for (const { headers } of decodeRecords(records).reverse()) {
    const state = findState(headers);
    if (state !== undefined) return state;
  }
  return undefined;
}

/** Returns the append state in the headers of a record, if there is one. */
function findState(
  headers: readonly RecordHeader[],
): AppendState | undefined {
  const header = headers.find(({ name }) => name === STATE_HEADER);
  return header && decodeState(header.value);
}

/**
 * Parses a state header. Any producer can write one, so a malformed header is
 * ignored.
 */
export function decodeState(value: Uint8Array): AppendState | undefined {
  try {
    const fields = JSON.parse(new TextDecoder().decode(value));
    const { token, earlier, later, closed, outcome, seq } = fields;
    return {
      tokens: [earlier, token].flat()
        .filter((item) => typeof item === "string")
        .map((token, at) => ({ token, laterCount: parseCount(later?.[at]) })),
      closedAt: Number.isSafeInteger(closed) ? closed : undefined,
      outcome: parseOutcome(outcome),
      writerSequence: typeof seq === "string" ? seq : undefined,
      ...fromProducerFields(fields),
    };
  } catch {
    return undefined;
  }
}

/** Parses a number of records. It is 0 if the value is missing or invalid. */
function parseCount(value: unknown): number {
  return Number.isSafeInteger(value) ? Math.max(0, Number(value)) : 0;
}

/** Parses an outcome. Returns undefined if the value is not a valid one. */
export function parseOutcome(
  value: { readonly status?: unknown; readonly message?: unknown } | undefined,
): StreamOutcome | undefined {
  if (value?.status === "done") return { status: "done" };
  if (value?.status !== "error") return undefined;
  return { status: "error", message: String(value.message) };
}

/**
 * Returns the header that stores a state. `token` is that of the batch's last append,
 * and `earlier` has those of the others. In a stored header without `later`, all
 * appends appear to end with the batch.
 */
export function encodeState(state: AppendState): RecordHeader {
  const { tokens = [], closedAt, outcome, writerSequence } = state;
  const earlier = tokens.length > 1 ? tokens.slice(0, -1) : undefined;
  const text = JSON.stringify({
    token: tokens.at(-1)?.token,
    earlier: earlier?.map(({ token }) => token),
    later: earlier?.map(({ laterCount }) => laterCount),
    closed: closedAt,
    outcome,
    seq: writerSequence,
    ...toProducerFields(state),
  });
  return { name: STATE_HEADER, value: new TextEncoder().encode(text) };
}

/**
 * The decision on an append: the resulting state if it is accepted, or else the
 * reason why nothing is stored.
 */
export type AppendDecision =
  | { readonly result: "accepted"; readonly state: AppendState }
  | Pick<StreamAppendResponse, "result" | "producerEpoch" | "producerSequence">;

/** The conditions of an append, and its number of messages. */
export interface CountedAppend extends AppendConditions {
  readonly messageCount: number;
}

/**
 * Checks an append that would start at `endOffset` against the stream's state.
 */
export function decideAppend(
  state: AppendState,
  append: CountedAppend,
  endOffset: number,
): AppendDecision {
  const { producer, writerSequence, messageCount, closesStream } = append;
  const isClosed = state.closedAt !== undefined;
  const rejection = producer && checkProducer(state, producer, isClosed);
  if (rejection !== undefined) return rejection;
  if (isClosed) {
    // Closing twice is harmless, unless it would replace an outcome.
    return closesStream && messageCount === 0 && append.outcome === undefined
      ? { result: "duplicate" }
      : { result: "closed" };
  }
  if ((append.expectNextOffset ?? endOffset) !== endOffset) {
    return { result: "wrong_offset" };
  }
  const lastWriterSequence = state.writerSequence ?? "";
  if (writerSequence !== undefined && writerSequence <= lastWriterSequence) {
    return { result: "old_writer_sequence" };
  }
  return {
    result: "accepted",
    state: {
      closedAt: closesStream ? endOffset + messageCount : undefined,
      outcome: closesStream ? append.outcome : undefined,
      writerSequence: writerSequence ?? state.writerSequence,
      producers: mergeProducers(state.producers, producer ? [producer] : []),
    },
  };
}

/**
 * Checks a producer's epoch and sequence number. Returns undefined if the
 * append may proceed.
 */
function checkProducer(
  { producers }: AppendState,
  { id, epoch, sequence }: ProducerSequence,
  isClosed: boolean,
): AppendDecision | undefined {
  const previous = producers.find((producer) => producer.id === id);
  if (previous !== undefined && epoch < previous.epoch) {
    return { result: "old_epoch", producerEpoch: previous.epoch };
  }
  const lastSequence = previous?.epoch === epoch ? previous.sequence : -1;
  if (sequence <= lastSequence) {
    return { result: "duplicate", producerSequence: lastSequence };
  }
  if (isClosed) return { result: "closed" };
  if (previous !== undefined && lastSequence === -1 && sequence > 0) {
    return { result: "epoch_begins_late" };
  }
  return sequence > lastSequence + 1
    ? { result: "gap", producerSequence: lastSequence + 1 }
    : undefined;
}
