/**
 * The idempotent producers of a Durable Stream. A state header either lists them all,
 * or is a delta that lists those of its batch. A full state and the deltas after it
 * form a chain, which no other records interrupt. If a trim deletes the start of the
 * last chain, stream_bases.ts keeps the producers of the deleted part.
 */
import { offsetAfter } from "../../log/record/batch_offsets.ts";
import {
  backwardSteps,
  listStateHeaders,
  type OffsetRange,
  type RecordReader,
  visitStateHeaders,
} from "./state_headers.ts";

/** Maximum number of producers remembered. An evicted producer must start a new epoch. */
const PRODUCERS_MAX = 100;
/** The number of producers below which a delta would save little. */
const CHAIN_PRODUCERS_MIN = 4;
/** Maximum size of the producers in a chain, which must fit in one command. */
const CHAIN_STATE_BYTES_MAX = 32 * 1024;
/** Maximum size of the records that follow a full state, in sizes of that state. */
const CHAIN_SIZE_FACTOR = 4;
/** The size of the reads that search for the end of a chain. */
const SEARCH_READ_BYTES = 16 * 1024;

/** The ID, epoch and sequence number of an idempotent producer's append. */
export interface ProducerSequence {
  readonly id: string;
  readonly epoch: number;
  readonly sequence: number;
}

/** The latest append of each producer, least recently used first. */
export type StreamProducers = readonly ProducerSequence[];

/** The producers in a state header. */
export interface ProducerState {
  readonly producers: StreamProducers;
  /** Whether `producers` lists only the changes since the previous state. */
  readonly isDelta?: boolean;
}

/** The JSON fields of a state header that hold its producers. They are permanent. */
export interface ProducerFields {
  readonly producers?:
    | [id: string, epoch: number, sequence: number][]
    | undefined;
  readonly delta?: true | undefined;
}

/** A range of a stream, and the producers at its start. */
export interface BasedRange extends OffsetRange {
  readonly base: StreamProducers;
}

/** Returns the JSON fields that store the producers of a state. */
export function toProducerFields(
  { producers, isDelta }: ProducerState,
): ProducerFields {
  return {
    producers: producers.length === 0
      ? undefined
      : producers.map(({ id, epoch, sequence }) => [id, epoch, sequence]),
    delta: isDelta || undefined,
  };
}

/** Reverses `toProducerFields`. Throws a `TypeError` if the fields are malformed. */
export function fromProducerFields(
  { producers = [], delta }: ProducerFields,
): ProducerState {
  return {
    producers: producers.map((producer) => ({
      id: String(producer[0]),
      epoch: Number(producer[1]),
      sequence: Number(producer[2]),
    })),
    ...(delta === true && { isDelta: true }),
  };
}

/** Encodes a full state that has only producers. */
export function encodeProducers(producers: StreamProducers): Uint8Array {
  return new TextEncoder().encode(
    JSON.stringify(toProducerFields({ producers })),
  );
}

/** Parses the producers of a state. Returns undefined if it is malformed. */
export function decodeProducers(value: Uint8Array): ProducerState | undefined {
  try {
    return fromProducerFields(JSON.parse(new TextDecoder().decode(value)));
  } catch {
    return undefined;
  }
}

/** Returns the producers after further appends, which may repeat a producer. */
export function mergeProducers(
  earlier: StreamProducers,
  later: readonly ProducerSequence[],
): StreamProducers {
  const latest = new Map(later.map((producer) => [producer.id, producer]));
  return [
    ...earlier.filter(({ id }) => !latest.has(id)),
    ...later.filter((producer) => latest.get(producer.id) === producer),
  ].slice(-PRODUCERS_MAX);
}

/** Combines two consecutive states. The result is a delta if both are. */
export function combineStates(
  earlier: ProducerState,
  later: ProducerState,
): ProducerState {
  if (!later.isDelta) return later;
  return {
    ...earlier,
    producers: mergeProducers(earlier.producers, later.producers),
  };
}

/** The delta that changes nothing. */
export const EMPTY_DELTA: ProducerState = { producers: [], isDelta: true };

/**
 * Returns the maximum size of the records that follow the full state of a chain, or 0
 * if the state cannot be part of a chain. `stateBytes` is its encoded size.
 */
export function getChainBytesMax(
  producers: StreamProducers,
  stateBytes: number,
): number {
  return producers.length < CHAIN_PRODUCERS_MIN ||
      stateBytes > CHAIN_STATE_BYTES_MAX
    ? 0
    : CHAIN_SIZE_FACTOR * stateBytes;
}

/**
 * Returns the producers at the end of a range. The result is invalid if the range is
 * trimmed during the call.
 */
export async function readProducers(
  read: RecordReader,
  range: BasedRange,
): Promise<StreamProducers> {
  let state = EMPTY_DELTA;
  for (const step of backwardSteps(range)) {
    const values: Uint8Array[] = [];
    await visitStateHeaders(
      read,
      step,
      ({ value }) => values.push(value.slice()),
    );
    for (const value of values.reverse()) {
      state = combineStates(decodeProducers(value) ?? EMPTY_DELTA, state);
      if (!state.isDelta) return state.producers;
    }
  }
  return mergeProducers(range.base, state.producers);
}

/**
 * Returns the encoded producers that must be saved before a stream is trimmed to
 * `startOffset`, or undefined if no remaining or future delta can depend on them.
 */
export async function computeBase(
  read: RecordReader,
  stream: BasedRange,
  startOffset: number,
): Promise<Uint8Array | undefined> {
  if (!await splitsLastChain(read, { from: startOffset, end: stream.end })) {
    return undefined;
  }
  const producers = await readProducers(read, { ...stream, end: startOffset });
  const bytes = encodeProducers(producers);
  return getChainBytesMax(producers, bytes.length) > 0 ? bytes : undefined;
}

/**
 * Reports whether the retained part of a stream may continue a chain, and starts no
 * other. This includes an empty part, because a delta may be in flight.
 */
async function splitsLastChain(
  read: RecordReader,
  retained: OffsetRange,
): Promise<boolean> {
  const { end } = retained;
  let hasState = false;
  let remainingBytes = CHAIN_SIZE_FACTOR * CHAIN_STATE_BYTES_MAX;
  for (
    let from = Math.min(retained.from, end - 1);
    from < end && remainingBytes > 0;
  ) {
    const batch = await read({ from, end, bytesMax: SEARCH_READ_BYTES });
    if (batch === undefined) break;
    for (const { value, offset } of listStateHeaders(batch)) {
      const state = decodeProducers(value);
      if (state === undefined) continue;
      if (!state.isDelta && offset >= retained.from) return false;
      hasState = true;
    }
    remainingBytes -= batch.records.length;
    from = offsetAfter(batch);
  }
  return hasState;
}
