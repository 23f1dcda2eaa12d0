/**
 * The append state of a stream, and the rules that decide an append. Each
 * append stores the new state in a header of its last record, so the state is
 * durable with the records and is the same on every node and after every
 * restart.
 */
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { encodeRecords, type RecordHeader } from "../../../core/log/record.ts";
import type {
  Append,
  AppendRejection,
  ProducerSequence,
  StreamOutcome,
} from "./store.ts";

/** The state that the next append to a stream is checked against. */
export interface AppendState {
  /**
   * The ID of the append that stored this state, to recognize it after a lost
   * response.
   */
  readonly token?: string | undefined;
  /** The offset after the last message, if the stream is closed. */
  readonly closedAt?: number | undefined;
  /** How a resumable answer ended; set only together with `closedAt`. */
  readonly outcome?: StreamOutcome | undefined;
  /** The latest Stream-Seq header. */
  readonly writerSequence?: string | undefined;
  /**
   * The latest sequence number of each recent producer, least recently used
   * first.
   */
  readonly producers: readonly ProducerSequence[];
}

/** The state of a stream without appends. */
export const INITIAL_STATE: AppendState = { producers: [] };

/** The name of the record header that holds the append state. */
const STATE_HEADER = "durable-stream";
/**
 * Maximum number of producers remembered. An evicted producer must start a new
 * epoch.
 */
const PRODUCERS_MAX = 100;

/**
 * Returns the last append state in these records, or undefined if there is
 * none.
 */
export function findLastState(records: Uint8Array): AppendState | undefined {
  for (const { headers } of decodeRecords(records).reverse()) {
    const header = headers.find(({ name }) => name === STATE_HEADER);
    const state = header === undefined ? undefined : decodeState(header.value);
    if (state !== undefined) return state;
  }
  return undefined;
}

/**
 * Parses a state header. Any producer can write one, so a malformed header is
 * ignored.
 */
function decodeState(value: Uint8Array): AppendState | undefined {
  try {
    const { token, closed, outcome, seq, producers = [] } = JSON.parse(
      new TextDecoder().decode(value),
    );
    return {
      token: typeof token === "string" ? token : undefined,
      closedAt: Number.isSafeInteger(closed) ? closed : undefined,
      outcome: parseOutcome(outcome),
      writerSequence: typeof seq === "string" ? seq : undefined,
      producers: producers.map((producer: [string, number, number]) => ({
        id: String(producer[0]),
        epoch: Number(producer[1]),
        sequence: Number(producer[2]),
      })),
    };
  } catch {
    return undefined;
  }
}

function parseOutcome(
  value: { readonly status?: unknown; readonly message?: unknown } | undefined,
): StreamOutcome | undefined {
  if (value?.status === "done") return { status: "done" };
  if (value?.status !== "error") return undefined;
  return { status: "error", message: String(value.message) };
}

function encodeState(state: AppendState): RecordHeader {
  const { token, closedAt, outcome, writerSequence, producers } = state;
  const text = JSON.stringify({
    token,
    closed: closedAt,
    outcome,
    seq: writerSequence,
    producers: producers.length === 0
      ? undefined
      : producers.map(({ id, epoch, sequence }) => [id, epoch, sequence]),
  });
  return { name: STATE_HEADER, value: new TextEncoder().encode(text) };
}

/**
 * Encodes an append as records, with `state` in the last one. Closing without a
 * message needs an empty record, which lies beyond the end of the stream.
 */
export function encodeAppend(
  { messages }: Append,
  state: AppendState,
): Uint8Array {
  const values = messages.length === 0 ? [new Uint8Array(0)] : messages;
  return encodeRecords(
    values.map((value, index) =>
      index === values.length - 1
        ? { value, headers: [encodeState(state)] }
        : { value }
    ),
  );
}

/**
 * The decision on an append: store it with a new state, acknowledge it without
 * storing it because it was applied earlier (the kind "before"), or reject it.
 */
export type AppendDecision =
  | { readonly kind: "append"; readonly state: AppendState }
  | { readonly kind: "before"; readonly producerSequence: number | undefined }
  | Exclude<AppendRejection, { readonly kind: "closed" | "not_found" }>
  | { readonly kind: "closed" };

/**
 * Checks an append that would start at `nextOffset` against the stream's state.
 */
export function decideAppend(
  state: AppendState,
  append: Append,
  nextOffset: number,
): AppendDecision {
  const { producer, writerSequence, messages, closesStream } = append;
  const isClosed = state.closedAt !== undefined;
  const rejection = producer && checkProducer(state, producer, isClosed);
  if (rejection !== undefined) return rejection;
  if (isClosed) {
    // Closing twice is harmless, unless it would replace an outcome.
    return closesStream && messages.length === 0 && append.outcome === undefined
      ? { kind: "before", producerSequence: undefined }
      : { kind: "closed" };
  }
  if ((append.expectNextOffset ?? nextOffset) !== nextOffset) {
    return { kind: "wrong_offset" };
  }
  const lastWriterSequence = state.writerSequence ?? "";
  if (writerSequence !== undefined && writerSequence <= lastWriterSequence) {
    return { kind: "old_writer_sequence" };
  }
  const otherProducers = state.producers.filter(({ id }) =>
    id !== producer?.id
  );
  return {
    kind: "append",
    state: {
      closedAt: closesStream ? nextOffset + messages.length : undefined,
      outcome: closesStream ? append.outcome : undefined,
      writerSequence: writerSequence ?? state.writerSequence,
      producers: [
        ...otherProducers,
        ...(producer === undefined ? [] : [producer]),
      ]
        .slice(-PRODUCERS_MAX),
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
    return { kind: "old_epoch", epoch: previous.epoch };
  }
  const lastSequence = previous?.epoch === epoch ? previous.sequence : -1;
  if (sequence <= lastSequence) {
    return { kind: "before", producerSequence: lastSequence };
  }
  if (isClosed) return { kind: "closed" };
  if (previous !== undefined && lastSequence === -1 && sequence > 0) {
    return { kind: "epoch_begins_late" };
  }
  return sequence > lastSequence + 1
    ? { kind: "gap", expected: lastSequence + 1 }
    : undefined;
}
