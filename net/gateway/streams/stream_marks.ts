/**
 * What the next append to a stream depends on, as its last append left it. It is
 * a header of that append's last record: so it is durable with the records, and
 * the same for every node and after every restart. Pure.
 */
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { encodeRecords, type RecordHeader } from "../../../core/log/record.ts";
import type {
  Append,
  AppendRefusal,
  ProducerMark,
  StreamOutcome,
} from "./store.ts";

export interface StreamMarks {
  /** Identifies an append, for a client that did not get its answer. */
  readonly token?: string | undefined;
  /** The offset behind the last message; nothing follows it. */
  readonly closedAt?: number | undefined;
  /** How a resumable answer ended; set only together with `closedAt`. */
  readonly outcome?: StreamOutcome | undefined;
  readonly writerSequence?: string | undefined;
  /** The last ones, those that were used longest ago first. */
  readonly producers: readonly ProducerMark[];
}

export const NO_MARKS: StreamMarks = { producers: [] };

const HEADER = "durable-stream";
/** A producer that was silent while as many others wrote begins a new epoch. */
const PRODUCERS_MAX = 100;

/** The last marks in these records; undefined where none has any. */
export function lastMarksIn(records: Uint8Array): StreamMarks | undefined {
  for (const { headers } of decodeRecords(records).reverse()) {
    const header = headers.find(({ name }) => name === HEADER);
    const marks = header === undefined ? undefined : parse(header.value);
    if (marks !== undefined) return marks;
  }
  return undefined;
}

/** Anybody may write headers: what cannot be read says nothing. */
function parse(value: Uint8Array): StreamMarks | undefined {
  try {
    const { token, closed, outcome, seq, producers = [] } = JSON.parse(
      new TextDecoder().decode(value),
    );
    return {
      token: typeof token === "string" ? token : undefined,
      closedAt: Number.isSafeInteger(closed) ? closed : undefined,
      outcome: parseOutcome(outcome),
      writerSequence: typeof seq === "string" ? seq : undefined,
      producers: producers.map((one: [string, number, number]) => ({
        id: String(one[0]),
        epoch: Number(one[1]),
        sequence: Number(one[2]),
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

function headerOf(marks: StreamMarks): RecordHeader {
  const { token, closedAt, outcome, writerSequence, producers } = marks;
  const text = JSON.stringify({
    token,
    closed: closedAt,
    outcome,
    seq: writerSequence,
    producers: producers.length === 0
      ? undefined
      : producers.map(({ id, epoch, sequence }) => [id, epoch, sequence]),
  });
  return { name: HEADER, value: new TextEncoder().encode(text) };
}

/**
 * The messages as records. To close without a message takes a record too, behind
 * the end, which is no message of the stream.
 */
export function recordsOf(
  { messages }: Append,
  marks: StreamMarks,
): Uint8Array {
  const values = messages.length === 0 ? [new Uint8Array(0)] : messages;
  return encodeRecords(
    values.map((value, index) =>
      index === values.length - 1
        ? { value, headers: [headerOf(marks)] }
        : { value }
    ),
  );
}

export type Decision =
  | { readonly kind: "append"; readonly marks: StreamMarks }
  | { readonly kind: "before"; readonly producerSequence: number | undefined }
  | Exclude<AppendRefusal, { readonly kind: "closed" | "not_found" }>
  | { readonly kind: "closed" };

/** What becomes of an append that would begin at `nextOffset`. */
export function decide(
  marks: StreamMarks,
  append: Append,
  nextOffset: number,
): Decision {
  const { producer, writerSequence, messages, closes } = append;
  const isClosed = marks.closedAt !== undefined;
  const refusal = producer && ofProducer(marks, producer, isClosed);
  if (refusal !== undefined) return refusal;
  if (isClosed) {
    // Closing twice is harmless, unless it would replace an outcome.
    return closes && messages.length === 0 && append.outcome === undefined
      ? { kind: "before", producerSequence: undefined }
      : { kind: "closed" };
  }
  if ((append.expectNextOffset ?? nextOffset) !== nextOffset) {
    return { kind: "wrong_offset" };
  }
  const last = marks.writerSequence ?? "";
  if (writerSequence !== undefined && writerSequence <= last) {
    return { kind: "old_writer_sequence" };
  }
  const others = marks.producers.filter(({ id }) => id !== producer?.id);
  return {
    kind: "append",
    marks: {
      closedAt: closes ? nextOffset + messages.length : undefined,
      outcome: closes ? append.outcome : undefined,
      writerSequence: writerSequence ?? marks.writerSequence,
      producers: [...others, ...(producer === undefined ? [] : [producer])]
        .slice(-PRODUCERS_MAX),
    },
  };
}

function ofProducer(
  { producers }: StreamMarks,
  { id, epoch, sequence }: ProducerMark,
  isClosed: boolean,
): Decision | undefined {
  const known = producers.find((one) => one.id === id);
  if (known !== undefined && epoch < known.epoch) {
    return { kind: "old_epoch", epoch: known.epoch };
  }
  const last = known?.epoch === epoch ? known.sequence : -1;
  if (sequence <= last) return { kind: "before", producerSequence: last };
  if (isClosed) return { kind: "closed" };
  if (known !== undefined && last === -1 && sequence > 0) {
    return { kind: "epoch_begins_late" };
  }
  return sequence > last + 1 ? { kind: "gap", expected: last + 1 } : undefined;
}
