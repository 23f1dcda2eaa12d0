/**
 * The entries proposed on this node, and the queue in which they wait for Raft.
 */
import { assert } from "../../assert.ts";
import { encodeCommand } from "../../cluster/command_codec.ts";
import type { Accepted, Proposal } from "../../cluster/proposal.ts";
import { encodeMarks } from "../../cluster/producer_table.ts";
import type {
  Command,
  CommandResult,
  ProducerMark,
} from "../../cluster/replicated_state.ts";
import { deferred } from "../../deferred.ts";
import type { ProglogError } from "../../errors.ts";
import {
  type LogId,
  type LogIndex,
  type LogPoint,
  NO_LOG,
  type Offset,
  offset,
  type Term,
} from "../../ids.ts";
import { BATCH_BYTES_TARGET } from "../../limits.ts";
import {
  type Codec,
  ENTRY_HEADER_BYTES,
  type NewEntry,
} from "../../log/entry.ts";
import { rejectedError } from "../errors.ts";
import type { EntryWaiter, PendingEntry } from "../stored/entries.ts";
import type { TracedRequest } from "./entry_traces.ts";

/**
 * A fair queue of entries. Each log has its own queue, as do commands and
 * relocated records. The queues are served round-robin, so a busy log delays
 * another by at most one entry.
 */
export class EntryQueue {
  /** The non-empty queues, in the order in which they are served. */
  readonly #queues = new Map<LogId, LocalEntry[]>();
  /** The entry to submit next. */
  first: LocalEntry | undefined;

  /** Returns the queued entries of a log, in order. */
  forLog(logId: LogId): readonly LocalEntry[] {
    return this.#queues.get(logId) ?? [];
  }

  /** Adds an entry to the end of its queue. */
  add(entry: LocalEntry): void {
    const queue = this.#queues.get(entry.queue);
    // With many logs, most queues hold one entry. An array literal allocates no
    // spare capacity.
    if (queue === undefined) this.#queues.set(entry.queue, [entry]);
    else queue.push(entry);
    this.first ??= entry;
  }

  /** Removes and returns the next entry, and moves its queue to the back. */
  shift(): LocalEntry | undefined {
    const { first } = this;
    if (first === undefined) return undefined;
    const queue = this.#queues.get(first.queue)!;
    queue.shift();
    this.#queues.delete(first.queue);
    if (queue.length > 0) this.#queues.set(first.queue, queue);
    this.first = this.#queues.values().next().value?.[0];
    return first;
  }

  /** Removes and returns all entries. */
  takeAll(): LocalEntry[] {
    const all: LocalEntry[] = [];
    for (let entry = this.shift(); entry; entry = this.shift()) all.push(entry);
    return all;
  }
}

/** The object that accounts for an entry's memory and requests. */
export interface EntryOwner {
  /** Called when all requests of the entry have completed. */
  settled(entry: LocalEntry, outcome: "committed" | "failed"): void;
}

const NO_BYTES = new Uint8Array(0);
const NOT_TRACED: readonly TracedRequest[] = [];
/**
 * The initial buffer size of a batch. It is small because many logs may have
 * one each.
 */
const CAPACITY_MIN = 512;
/**
 * The size beyond which a buffer grows only as needed: the batch target plus
 * one typical request.
 */
const CAPACITY_TARGET = BATCH_BYTES_TARGET + 64 * 1024;
/** The approximate encoded size of one producer mark. */
const MARK_BYTES = 16;

/**
 * An entry proposed on this node. It notifies its requests when it is committed
 * or fails.
 */
export abstract class LocalEntry implements PendingEntry, EntryWaiter {
  /** The key of the entry's queue: its log ID, or a value that no log has. */
  queue: LogId = NO_LOG;
  /** The size in bytes of the entry's records or command. */
  size = 0;
  requestCount = 0;
  proposedMs = 0;

  /** The entry's index and term. Both are 0 until `seal`. */
  index: LogIndex = 0 as LogIndex;
  term: Term = 0 as Term;
  abstract readonly kind: "data" | "control";
  logId: LogId = NO_LOG;
  baseOffset: Offset = offset(0);
  recordCount = 0;
  isCarried = false;
  codec: Codec = "none";
  appendTimeMs = 0;
  /** The size of the entry in the log. It is an estimate until `seal`. */
  sizeBytes = ENTRY_HEADER_BYTES;
  marks: ProducerMark[] = [];
  command: Command | undefined = undefined;
  readonly configuration = undefined;
  meta: Uint8Array = NO_BYTES;
  records: Uint8Array = NO_BYTES;
  waiter: EntryWaiter | undefined = this;

  /**
   * Fixes the entry's index, term and time once Raft has accepted it. Nothing
   * may be added afterwards.
   */
  seal({ index, term }: LogPoint, nowMs: number): void {
    this.index = index;
    this.term = term;
    if (!this.isCarried) this.appendTimeMs = nowMs;
  }

  abstract committed(result: CommandResult | undefined): void;
  abstract failed(reason: ProglogError): void;
}

interface Request {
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
  owner: EntryOwner | undefined;
  /** The original append time, if the records come from a backup. */
  restoredMs: number | undefined;
  /** The reusable buffer that holds the records. */
  bytes: Uint8Array = new Uint8Array(CAPACITY_MIN);
  /** The requests, in the order of their records. */
  #requests: Request[] = [];
  traced = NOT_TRACED;

  /**
   * Copies a proposal's records into the batch. Resolves when they are
   * committed.
   */
  add(proposal: Proposal): Promise<Accepted> {
    const relativeOffset = this.recordCount;
    const { count, producer, trace, records } = proposal;
    if (trace !== undefined) {
      const queue = trace.begin("queue");
      this.traced = [...this.traced, { request: trace, queue }];
    }
    const end = this.size + records.length;
    if (end > this.bytes.length) this.#growTo(end);
    this.bytes.set(records, this.size);
    this.size = end;
    this.sizeBytes += records.length;
    this.recordCount += count;
    this.requestCount += 1;
    if (producer !== undefined) {
      const { id: producerId, epoch = 0, sequence } = producer;
      this.marks.push({ producerId, epoch, sequence, relativeOffset, count });
      this.sizeBytes += MARK_BYTES;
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
    const grown = Math.min(this.bytes.length * 4, CAPACITY_TARGET);
    const larger = new Uint8Array(Math.max(size, grown));
    larger.set(this.bytes.subarray(0, this.size));
    this.bytes = larger;
  }

  override seal({ index, term }: LogPoint, nowMs: number): void {
    this.index = index;
    this.term = term;
    this.appendTimeMs = this.restoredMs ?? nowMs;
    this.records = this.bytes.subarray(0, this.size);
    this.meta = this.marks.length === 0 ? NO_BYTES : encodeMarks(this.marks);
    this.sizeBytes = ENTRY_HEADER_BYTES + this.meta.length + this.size;
  }

  /**
   * Completes all requests in order. They are rejected if the state machine
   * rejected the entry.
   */
  committed(result: CommandResult | undefined): void {
    if (result?.ok === false) this.#reject(rejectedError(result));
    else {
      for (const { relativeOffset, count, resolve } of this.#requests) {
        resolve({ offset: this.baseOffset + relativeOffset, count });
      }
    }
    this.owner?.settled(this, "committed");
  }

  /** Rejects all requests. */
  failed(reason: ProglogError): void {
    this.#reject(reason);
    this.owner?.settled(this, "failed");
  }

  #reject(reason: ProglogError): void {
    for (const { queue } of this.traced) queue.end(reason.message);
    for (const request of this.#requests) request.reject(reason);
  }

  /** Resets an applied batch for reuse, keeping its buffer. */
  clear(): void {
    this.index = 0 as LogIndex;
    this.size = 0;
    this.sizeBytes = ENTRY_HEADER_BYTES;
    this.recordCount = 0;
    this.#requests = [];
    this.requestCount = 0;
    this.marks = [];
    this.traced = NOT_TRACED;
    this.waiter = this;
  }
}

/** An entry that holds exactly one request. */
abstract class SingleEntry<T> extends LocalEntry {
  override readonly requestCount = 1;
  readonly result: Promise<T>;
  readonly #resolve: (result: T) => void;
  readonly #reject: (reason: Error) => void;
  readonly #owner: EntryOwner;

  constructor(owner: EntryOwner) {
    super();
    this.#owner = owner;
    const { promise, resolve, reject } = deferred<T>();
    this.result = promise;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  settle(result: T): void {
    this.#resolve(result);
    this.#owner.settled(this, "committed");
  }

  failed(reason: ProglogError): void {
    this.#reject(reason);
    this.#owner.settled(this, "failed");
  }
}

/** An entry that holds a command for a section of the replicated state. */
export class CommandEntry extends SingleEntry<CommandResult> {
  readonly kind = "control";

  /** Creates the entry with a copy of the command's bytes. */
  constructor({ section, bytes }: Command, owner: EntryOwner) {
    super(owner);
    this.command = { section, bytes: bytes.slice() };
    this.meta = encodeCommand(this.command);
    this.size = bytes.length;
    this.sizeBytes = ENTRY_HEADER_BYTES + this.meta.length;
  }

  committed(result: CommandResult | undefined): void {
    assert(result !== undefined, "A command was applied without a result");
    this.settle(result);
  }
}

/** The records and metadata of an entry that is carried forward. */
export type RecordCopy = Required<
  Pick<
    NewEntry,
    | "logId"
    | "baseOffset"
    | "recordCount"
    | "codec"
    | "appendTimeMs"
    | "records"
  >
>;

/** The queue key for entries that are carried forward. */
const COPIES = -1 as LogId;

/**
 * An entry that carries old records forward, preserving their offsets and
 * append time.
 */
export class CopiedEntry extends SingleEntry<void> {
  readonly kind = "data";

  constructor(copy: RecordCopy, owner: EntryOwner) {
    super(owner);
    Object.assign(this, copy);
    this.queue = COPIES;
    this.isCarried = true;
    this.size = copy.records.length;
    this.sizeBytes = ENTRY_HEADER_BYTES + this.size;
  }

  /**
   * Completes the request, even if the log has been deleted in the meantime.
   */
  committed(): void {
    this.settle();
  }
}
