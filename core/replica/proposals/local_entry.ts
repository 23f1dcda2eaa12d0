/**
 * The kinds of entry that this node proposes: batches of client records, and
 * commands. Each entry also holds the requests that wait for its outcome.
 */
import { assert } from "../../assert.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { encodeCommand } from "../../cluster/command_codec.ts";
import type { Accepted, Proposal } from "../../cluster/proposal.ts";
import { encodeMarks } from "../../cluster/producers/producer_table.ts";
import type {
  Command,
  CommandResult,
  ProducerMark,
} from "../../cluster/replicated_state.ts";
import type { ProglogError } from "../../errors.ts";
import {
  LOG_START,
  type LogId,
  type LogIndex,
  type LogPoint,
  NO_LOG,
  type Offset,
  offset,
  type Term,
} from "../../ids.ts";
import { BATCH_BYTES_TARGET } from "../../limits.ts";
import { type Codec, ENTRY_HEADER_BYTES } from "../../log/entry.ts";
import { encodeGapMarker } from "../../log/record/gap_marker.ts";
import { encodeImportMarker } from "../../log/record/import_marker.ts";
import { rejectedError } from "../errors.ts";
import type { EntryWaiter, PendingEntry } from "../stored/entries.ts";
import type { TracedRequest } from "./entry_traces.ts";

/** The object that accounts for an entry's memory and requests. */
export interface EntryOwner {
  /** Called when all requests of the entry have completed. */
  onSettled(entry: LocalEntry, outcome: "committed" | "failed"): void;
}

const NO_MARKS: readonly ProducerMark[] = [];
const NO_TRACED_REQUESTS: readonly TracedRequest[] = [];
/**
 * The initial buffer size of a batch. It is small because many logs may have
 * one each.
 */
const INITIAL_CAPACITY_BYTES = 512;
/**
 * The size beyond which a buffer grows only as needed: the batch target plus
 * one typical request.
 */
const TARGET_CAPACITY_BYTES = BATCH_BYTES_TARGET + 64 * 1024;
/**
 * The approximate encoded size of one producer mark, which records the producer
 * ID and sequence number of a request.
 */
const MARK_BYTES = 16;

/**
 * An entry proposed on this node. It notifies its requests when it is committed
 * or fails.
 */
export abstract class LocalEntry implements PendingEntry, EntryWaiter {
  abstract readonly kind: "data" | "control";
  /** The key of the entry's queue: its log ID, or a value that no log has. */
  abstract readonly queueKey: LogId;
  /** The size in bytes of the entry's records or command. */
  abstract readonly payloadBytes: number;
  /** The number of requests that wait for the entry. */
  abstract readonly requestCount: number;
  abstract readonly logId: LogId;
  abstract readonly baseOffset: Offset;
  abstract readonly recordCount: number;
  /** A proposed entry holds new records, never copies of earlier ones. */
  readonly isCarried = false;
  abstract readonly codec: Codec;
  /** The size of the entry in the log. It is an estimate until `seal`. */
  abstract readonly sizeBytes: number;
  /** The producer IDs and sequence numbers of the entry's requests. */
  abstract readonly marks: readonly ProducerMark[];
  abstract readonly command: Command | undefined;
  /** The encoded producer marks or command. */
  abstract readonly meta: Uint8Array;
  abstract readonly records: Uint8Array;
  /** The append time to keep, if the records were first appended earlier. */
  protected abstract readonly originalTimeMs: number | undefined;
  readonly configuration = undefined;
  /** The number of offsets that the entry skips before its first record. */
  skipCount = 0;
  imported: Proposal["imported"];
  /**
   * The object to notify of the outcome. It is the entry itself until
   * `PendingEntries` starts tracking the waiter by log index, for example after
   * a truncation, and undefined from then on.
   */
  waiter: EntryWaiter | undefined = this;
  #point: LogPoint = LOG_START;
  #proposedMs = 0;
  #appendTimeMs = 0;

  /** The entry's index, or 0 until `seal`. */
  get index(): LogIndex {
    return this.#point.index;
  }

  /** The entry's term, or 0 until `seal`. */
  get term(): Term {
    return this.#point.term;
  }

  /** The monotonic time at which Raft accepted the entry. */
  get proposedMs(): number {
    return this.#proposedMs;
  }

  /** The wall-clock time that is stored with the entry. */
  get appendTimeMs(): number {
    return this.#appendTimeMs;
  }

  /**
   * Fixes the entry's index, term and time once Raft has accepted it. Nothing
   * may be added afterwards.
   */
  seal(point: LogPoint, monotonicMs: number, wallMs: number): void {
    assert(this.index === 0, "An entry was proposed twice");
    this.#point = point;
    this.#proposedMs = monotonicMs;
    this.#appendTimeMs = this.originalTimeMs ?? wallMs;
  }

  /** Reverses `seal`, so that the object can be reused for another entry. */
  protected unseal(): void {
    this.#point = LOG_START;
    this.waiter = this;
  }

  /** Completes the requests after the entry was committed and applied. */
  abstract committed(result: CommandResult | undefined): void;
  /** Rejects the requests with `reason`. */
  abstract failed(reason: ProglogError): void;
}

/** One request in a batch. */
interface BatchedRequest {
  readonly relativeOffset: number;
  readonly count: number;
  readonly resolve: (accepted: Accepted) => void;
  readonly reject: (reason: Error) => void;
}

/**
 * Requests to one log that are combined into one entry (group commit). Batches
 * are pooled and reused.
 */
export class Batch extends LocalEntry {
  readonly kind = "data";
  readonly command = undefined;
  /** See `Proposal.expansionBytes`. */
  #expansionBytes: number | undefined;
  #owner: EntryOwner | undefined;
  #logId = NO_LOG;
  #originalTimeMs: number | undefined;
  #baseOffset = offset(0);
  /** The reusable buffer into which records are copied. */
  #buffer = new Uint8Array(INITIAL_CAPACITY_BYTES);
  #payloadBytes = 0;
  #recordCount = 0;
  /** The requests, in the order of their records. */
  #requests: BatchedRequest[] = [];
  #marks: ProducerMark[] = [];
  #traced = NO_TRACED_REQUESTS;
  /** The encoded marks, or undefined until `seal`. */
  #meta: Uint8Array | undefined;
  #records: Uint8Array = EMPTY_BYTES;

  get codec(): Codec {
    return this.#expansionBytes === undefined ? "none" : "kafka";
  }

  get expansionBytes(): number {
    return this.#expansionBytes ?? 0;
  }

  get queueKey(): LogId {
    return this.#logId;
  }

  get logId(): LogId {
    return this.#logId;
  }

  get payloadBytes(): number {
    return this.#payloadBytes;
  }

  get requestCount(): number {
    return this.#requests.length;
  }

  get baseOffset(): Offset {
    return this.#baseOffset;
  }

  get recordCount(): number {
    return this.#recordCount;
  }

  get sizeBytes(): number {
    return ENTRY_HEADER_BYTES + this.#payloadBytes +
      (this.#meta?.length ?? this.#marks.length * MARK_BYTES);
  }

  get marks(): readonly ProducerMark[] {
    return this.#marks;
  }

  get meta(): Uint8Array {
    return this.#meta ?? EMPTY_BYTES;
  }

  get records(): Uint8Array {
    return this.#records;
  }

  protected get originalTimeMs(): number | undefined {
    return this.#originalTimeMs;
  }

  /** The traced requests in the batch. */
  get traced(): readonly TracedRequest[] {
    return this.#traced;
  }

  /** The size of the reusable buffer. */
  get capacityBytes(): number {
    return this.#buffer.length;
  }

  /**
   * Assigns an empty batch to a log. `originalTimeMs` is set if the records come
   * from a backup.
   */
  open({ owner, logId, originalTimeMs }: {
    readonly owner: EntryOwner;
    readonly logId: LogId;
    readonly originalTimeMs?: number | undefined;
  }): void {
    this.#owner = owner;
    this.#logId = logId;
    this.#originalTimeMs = originalTimeMs;
  }

  /**
   * Reports whether a proposal fits in the batch and shares its append time. A
   * gap must precede all records of an entry, and its marker takes the place of
   * the producer marks. A Kafka batch takes an entry of its own.
   */
  canAdd(proposal: Proposal): boolean {
    const { appendTimeMs, records, skipCount, producer } = proposal;
    if (proposal.expansionBytes !== undefined || this.codec === "kafka") {
      return false;
    }
    if (skipCount || (this.skipCount > 0 && producer !== undefined)) {
      return false;
    }
    const { imported } = proposal;
    if (imported?.isPlaceholder || this.imported?.isPlaceholder) return false;
    return appendTimeMs === this.#originalTimeMs &&
      imported?.originalTimeMs === this.imported?.originalTimeMs &&
      this.#payloadBytes + records.length <= BATCH_BYTES_TARGET;
  }

  /**
   * Copies a proposal's records into the batch. Resolves when they are
   * committed.
   */
  add(proposal: Proposal): Promise<Accepted> {
    assert(this.index === 0, "A request was added to a sealed batch");
    const relativeOffset = this.#recordCount;
    const { count, producer, trace, records } = proposal;
    if (relativeOffset === 0) this.skipCount = proposal.skipCount ?? 0;
    this.imported = proposal.imported;
    if (trace !== undefined) {
      const queue = trace.begin("queue");
      this.#traced = [...this.#traced, { request: trace, queue }];
    }
    const newSize = this.#payloadBytes + records.length;
    this.#expansionBytes = proposal.expansionBytes;
    const isAlone = this.codec === "kafka" ||
      records.length > BATCH_BYTES_TARGET;
    if (proposal.isImmutable && isAlone) {
      // No other request fits in the batch, so the records need no copy.
      assert(this.#payloadBytes === 0, "A batch exceeds its target size");
      this.#records = records;
    } else {
      if (newSize > this.#buffer.length) this.#growTo(newSize);
      this.#buffer.set(records, this.#payloadBytes);
    }
    this.#payloadBytes = newSize;
    this.#recordCount += count;
    if (producer !== undefined) {
      const { id: producerId, epoch = 0, sequence } = producer;
      this.#marks.push({ producerId, epoch, sequence, relativeOffset, count });
    }
    return new Promise((resolve, reject) => {
      const request = { relativeOffset, count, resolve, reject };
      // With many logs, most batches hold one request. An array literal
      // allocates no spare capacity.
      if (this.#requests.length === 0) this.#requests = [request];
      else this.#requests.push(request);
    });
  }

  #growTo(size: number): void {
    const grownCapacity = Math.min(
      this.#buffer.length * 4,
      TARGET_CAPACITY_BYTES,
    );
    const newBuffer = new Uint8Array(Math.max(size, grownCapacity));
    newBuffer.set(this.#buffer.subarray(0, this.#payloadBytes));
    this.#buffer = newBuffer;
  }

  override seal(point: LogPoint, monotonicMs: number, wallMs: number): void {
    super.seal(point, monotonicMs, wallMs);
    if (this.#records === EMPTY_BYTES) {
      this.#records = this.#buffer.subarray(0, this.#payloadBytes);
    }
    const { imported, skipCount } = this;
    if (imported) this.#meta = encodeImportMarker({ ...imported, skipCount });
    else if (skipCount > 0) this.#meta = encodeGapMarker(skipCount);
    else if (this.#marks.length === 0) this.#meta = EMPTY_BYTES;
    else this.#meta = encodeMarks(this.#marks);
  }

  /** Assigns consecutive offsets to the records, given the log's next offset. */
  assignOffsets(nextOffset: Offset): void {
    this.#baseOffset = offset(nextOffset + this.skipCount);
  }

  /**
   * Completes all requests in order. They are rejected if the state machine
   * rejected the entry.
   */
  committed(result: CommandResult | undefined): void {
    assert(this.index > 0, "A batch was acknowledged before it was proposed");
    if (result?.ok === false) this.#reject(rejectedError(result));
    else {
      for (const { relativeOffset, count, resolve } of this.#requests) {
        resolve({ offset: this.#baseOffset + relativeOffset, count });
      }
    }
    this.#owner?.onSettled(this, "committed");
  }

  /** Rejects all requests. */
  failed(reason: ProglogError): void {
    this.#reject(reason);
    this.#owner?.onSettled(this, "failed");
  }

  #reject(reason: ProglogError): void {
    for (const { queue } of this.#traced) queue.end(reason.message);
    for (const request of this.#requests) request.reject(reason);
  }

  /** Resets an applied batch for reuse, keeping its buffer. */
  clear(): void {
    this.unseal();
    this.#records = EMPTY_BYTES;
    this.#payloadBytes = 0;
    this.#expansionBytes = undefined;
    this.#meta = undefined;
    this.#recordCount = 0;
    this.#requests = [];
    this.#marks = [];
    this.#traced = NO_TRACED_REQUESTS;
  }
}

/** An entry that holds exactly one request. */
abstract class SingleRequestEntry<T> extends LocalEntry {
  readonly requestCount = 1;
  readonly marks = NO_MARKS;
  /** The outcome of the request. */
  readonly result: Promise<T>;
  readonly #resolve: (result: T) => void;
  readonly #reject: (reason: Error) => void;
  readonly #owner: EntryOwner;

  constructor(owner: EntryOwner) {
    super();
    this.#owner = owner;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    this.result = promise;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  get sizeBytes(): number {
    return ENTRY_HEADER_BYTES + this.meta.length + this.records.length;
  }

  /** Resolves the request. */
  protected settle(result: T): void {
    this.#resolve(result);
    this.#owner.onSettled(this, "committed");
  }

  failed(reason: ProglogError): void {
    this.#reject(reason);
    this.#owner.onSettled(this, "failed");
  }
}

/** An entry that holds a command for the replicated state machine. */
export class CommandEntry extends SingleRequestEntry<CommandResult> {
  readonly kind = "control";
  readonly queueKey: LogId = NO_LOG;
  readonly logId = NO_LOG;
  readonly baseOffset = offset(0);
  readonly recordCount = 0;
  readonly codec = "none";
  readonly records = EMPTY_BYTES;
  protected readonly originalTimeMs = undefined;
  readonly command: Command;
  readonly meta: Uint8Array;

  /** Creates the entry with a copy of the command's bytes. */
  constructor({ section, bytes }: Command, owner: EntryOwner) {
    super(owner);
    this.command = { section, bytes: bytes.slice() };
    this.meta = encodeCommand(this.command);
  }

  get payloadBytes(): number {
    return this.command.bytes.length;
  }

  committed(result: CommandResult | undefined): void {
    assert(result !== undefined, "A command was applied without a result");
    this.settle(result);
  }
}

/**
 * The command of an atomic write. These commands have a queue of their own, because
 * they carry records and are throttled like batches.
 */
export class AtomicEntry extends CommandEntry {
  override readonly queueKey = -1 as LogId;
  /** The logs that the write appends to or has a condition on. */
  readonly logIds: readonly LogId[];
  /** The topics in which the write has a condition on a key, as in `KeyWatch`. */
  readonly topicIds: readonly LogId[];

  constructor(
    command: Command,
    owner: EntryOwner,
    { logIds, topicIds }: Pick<AtomicEntry, "logIds" | "topicIds">,
  ) {
    super(command, owner);
    this.logIds = logIds;
    this.topicIds = topicIds;
  }
}
