/**
 * The model of one log that clients of all protocols share. It knows only what
 * they sent and what they were told, and fails as soon as those contradict.
 */
import { fail } from "../../world/fail.ts";
import { HistoryChecker } from "../../world/history_checker.ts";
import type { Transaction } from "./transaction.ts";

/** An upper bound on the headers that an adapter adds to a record. */
const HEADER_BYTES_MAX = 100;
/** The size of a producer in a stream's state header, without its ID. */
const PRODUCER_OVERHEAD_BYTES = 9;

/** A batch that a client has sent. */
export interface Write {
  readonly log: LogModel;
  readonly values: readonly string[];
  /** The end of the acknowledged records when the batch was first sent. */
  readonly floor: number;
  readonly sentMs: number;
  /** Whether the log's deletion was acknowledged before the batch was sent. */
  readonly isAfterDeletion: boolean;
  /** The batch that the same Kafka connection sent to this log before it. */
  previous?: Write | undefined;
  /** The batches that the same client had given up on when it sent this one. */
  abandonedBefore?: readonly Write[];
  /** Whether the batch was refused for a reason that may end without a fault. */
  isRefused?: boolean;
  acknowledgedMs?: number;
  /** The transaction that decides whether readers may receive the batch. */
  transaction?: Transaction;
  /** The key of all records of the batch. */
  key?: string;
  /** The offset that the client has made a condition of the append. */
  expectedOffset?: number;
}

/** The bytes that an HTTP stream returned for a range of offsets. */
interface StreamRead {
  readonly from: number;
  readonly end: number;
  readonly text: string;
}

/** A partition of a topic. The default log is a topic with one partition. */
export class LogModel {
  readonly topic: string;
  readonly partition: number;
  readonly history: HistoryChecker;
  readonly writes: Write[] = [];
  /** The progress of the deletion of the topic. */
  deletion: "none" | "requested" | "acknowledged" = "none";
  /** Whether a PUT has made the log a stream, to which HTTP clients can append. */
  isStream = false;
  /** The number of PUT requests that were sent, each of which creates a missing log. */
  putCount = 0;
  /** The number of those that a client is still waiting for. */
  putsInFlight = 0;
  readonly #clock: { readonly nowMs: number };
  /** Whether workloads outside the model also write to the log. */
  readonly #hasOtherWriters: boolean;
  /** The size of all HTTP producers in a state header. */
  #producerBytes = 0;
  readonly #writesByValue = new Map<string, Write>();
  readonly #streamReads: StreamRead[] = [];
  /** The batches of each client that have failed with an unknown outcome. */
  readonly #abandoned = new Map<object, readonly Write[]>();

  constructor({ topic, partition, clock, history }: {
    readonly topic: string;
    readonly partition: number;
    readonly clock: { readonly nowMs: number };
    readonly history?: HistoryChecker;
  }) {
    this.topic = topic;
    this.partition = partition;
    this.#clock = clock;
    this.#hasOtherWriters = history !== undefined;
    this.history = history ?? new HistoryChecker();
  }

  /** The name of the log in every protocol but Kafka's. */
  get name(): string {
    return this.partition === 0
      ? this.topic
      : `${this.topic}/${this.partition}`;
  }

  /** Records a new batch of `count` unique values. */
  beginWrite(writer: string, count = 1, padding = ""): Write {
    const id = `${writer}-${this.name}-${this.writes.length}`;
    const values = Array.from(
      { length: count },
      (_, n) => `${id}.${n}${padding}`,
    );
    return this.beginWriteOf(values);
  }

  /** Records a new batch of values, which must be unique. */
  beginWriteOf(values: readonly string[]): Write {
    this.history.deletions.recordProduce(values, HEADER_BYTES_MAX);
    const write = {
      log: this,
      values,
      floor: this.history.acknowledgedEnd,
      sentMs: this.#clock.nowMs,
      isAfterDeletion: this.deletion === "acknowledged",
    };
    this.writes.push(write);
    for (const value of values) this.#writesByValue.set(value, write);
    return write;
  }

  /** Records an HTTP append, whose state header may list all earlier ones as producers. */
  beginHttpWrite(writer: string): Write {
    const value = `${writer}-${this.name}-${this.writes.length}`;
    this.#producerBytes += value.length + PRODUCER_OVERHEAD_BYTES;
    // Concurrent appends may precede this one.
    this.history.deletions.recordProduce(
      [value],
      2 * HEADER_BYTES_MAX + this.#producerBytes,
    );
    return this.beginWriteOf([value]);
  }

  /** Returns the batch in which a value was sent. */
  findWrite(value: string): Write | undefined {
    return this.#writesByValue.get(value);
  }

  /** Records that a batch was acknowledged with the offset of its first record. */
  acknowledge(write: Write, offset: number): void {
    const { values, floor, isAfterDeletion } = write;
    if (isAfterDeletion) fail(`Deletion: a deleted log accepted ${values[0]}`);
    write.acknowledgedMs ??= this.#clock.nowMs;
    const accepted = { offset, count: values.length };
    this.history.recordAcknowledgement(values, accepted, floor);
  }

  /** Records that a client has given up on a batch, whose outcome is unknown. */
  abandon(write: Write, client: object): void {
    this.#abandoned.set(client, [...this.listAbandoned(client), write]);
  }

  /** Returns the batches that a client has given up on so far. */
  listAbandoned(client: object): readonly Write[] {
    return this.#abandoned.get(client) ?? [];
  }

  /** Records that a batch was certainly not appended. */
  reject({ values }: Write): void {
    for (const value of values) this.history.recordRejection(value);
  }

  /** Records a record that `reader` has received. */
  recordRead(record: { offset: number; value: string }, reader: string): void {
    this.recordValue(record.value, reader);
    this.history.recordRead(record, reader);
  }

  /** Like `recordRead`, for a record whose transaction may still be open. */
  recordUncommittedRead(
    record: { offset: number; value: string },
    reader: string,
  ): void {
    this.#checkSent(record.value, reader);
    this.history.recordRead(record, reader);
  }

  /** Records a value that `reader` has received, so its transaction has committed. */
  recordValue(value: string, reader: string): void {
    this.#checkSent(value, reader);
    this.findWrite(value)?.transaction?.recordCommit(`${reader} read ${value}`);
  }

  /** Records a response of an HTTP stream, which joins its records. */
  recordStreamRead(read: StreamRead): void {
    this.#streamReads.push(read);
  }

  /** Checks a response which says that the log does not exist. */
  checkMissing(client: string): void {
    if (this.deletion !== "none") return;
    fail(`Logs: ${client} was told that ${this.name} does not exist`);
  }

  /** Checks a response which says that the records before `start` are deleted. */
  checkStart(start: number, client: string): void {
    // Retention counts the records of unknown outcome too.
    const end = Math.max(this.history.knownEnd, this.#writesByValue.size);
    this.history.deletions.checkStart(start, { end, node: client });
  }

  /** Runs the checks that need the whole history. Call it after the last read. */
  checkHistory(): void {
    for (const value of this.history.getValuesBefore(Infinity)) {
      this.#checkSent(value, "a node");
    }
    for (const write of this.writes) this.#checkOrder(write);
    for (const write of this.writes) this.#checkFence(write);
    for (const read of this.#streamReads) this.#checkStreamRead(read);
  }

  #checkSent(value: string, reader: string): void {
    if (this.#hasOtherWriters || this.#writesByValue.has(value)) return;
    fail(`Logs: ${reader} read ${value}, which was not sent to ${this.name}`);
  }

  /** Fails if a batch was stored before or without the previous one of its connection. */
  #checkOrder({ values: [value], previous }: Write): void {
    const { history } = this;
    const offset = history.findOffset(value);
    if (offset === undefined || previous === undefined) return;
    const [previousValue] = previous.values;
    const previousOffset = history.findOffset(previousValue);
    if (previousOffset !== undefined) {
      if (previousOffset < offset) return;
      fail(`Order: ${value} is stored before ${previousValue}`);
    }
    if (previous.isRefused) return;
    for (let at = previous.floor; at < offset; at++) {
      // Exemption: the batch may have been deleted before any client read it.
      if (history.findValue(at) === undefined) return;
    }
    fail(`Order: ${value} is stored, but ${previousValue} was dropped`);
  }

  /** Fails if an abandoned batch was stored after a later one of its client. */
  #checkFence({ values: [value], abandonedBefore = [] }: Write): void {
    const offset = this.history.findOffset(value) ?? Infinity;
    for (const { values: [earlier] } of abandonedBefore) {
      if ((this.history.findOffset(earlier) ?? -1) <= offset) continue;
      fail(`Order: the abandoned ${earlier} is stored after ${value}`);
    }
  }

  #checkStreamRead({ from, end, text }: StreamRead): void {
    const values = Array.from(
      { length: end - from },
      (_, n) => this.history.findValue(from + n),
    );
    // Exemption: no other client may have read a record before its deletion.
    if (values.includes(undefined) || values.join("") === text) return;
    fail(
      `Streams: offsets ${from} to ${end} of ${this.name} hold ${values}, but a reader received ${text}`,
    );
  }
}
