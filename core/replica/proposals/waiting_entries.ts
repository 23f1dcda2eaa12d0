/**
 * Entries before Raft takes them: a queue for each log, one for commands, and one for
 * copies. The queues take turns, so that a busy log delays the others by one entry at
 * most.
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
import { refused } from "../errors.ts";
import type { EntryWaiter, OpenEntry } from "../stored/entries.ts";
import type { TracedRequest } from "./entry_traces.ts";

export class WaitingEntries {
  /** In the order of their turns; none is empty. */
  readonly #queues = new Map<LogId, OwnEntry[]>();
  /** The next entry; to read. */
  first: OwnEntry | undefined;

  /** Those of a log, in order. */
  of(logId: LogId): readonly OwnEntry[] {
    return this.#queues.get(logId) ?? [];
  }

  add(entry: OwnEntry): void {
    const queue = this.#queues.get(entry.queue);
    // Most queues of many logs have one: a literal has no room for more.
    if (queue === undefined) this.#queues.set(entry.queue, [entry]);
    else queue.push(entry);
    this.first ??= entry;
  }

  /** Takes the first one; its queue has its next turn after all others. */
  shift(): OwnEntry | undefined {
    const { first } = this;
    if (first === undefined) return undefined;
    const queue = this.#queues.get(first.queue)!;
    queue.shift();
    this.#queues.delete(first.queue);
    if (queue.length > 0) this.#queues.set(first.queue, queue);
    this.first = this.#queues.values().next().value?.[0];
    return first;
  }

  takeAll(): OwnEntry[] {
    const all: OwnEntry[] = [];
    for (let one = this.shift(); one; one = this.shift()) all.push(one);
    return all;
  }
}

/** The owner of the accounts that an entry is in. */
export interface EntryOwner {
  /** All requests of the entry have their answer. */
  settled(entry: OwnEntry, outcome: "committed" | "failed"): void;
}

const NO_BYTES = new Uint8Array(0);
const NOT_TRACED: readonly TracedRequest[] = [];
/** Many logs may have a batch each. */
const CAPACITY_MIN = 512;
/** An entry is closed at its target: it has at most one request more. */
const CAPACITY_ENOUGH = BATCH_BYTES_TARGET + 64 * 1024;
/** About what one producer mark adds to an entry. */
const MARK_BYTES = 16;

/**
 * An entry of this node with the requests that wait for it: first until Raft takes it,
 * then until it is decided.
 */
export abstract class OwnEntry implements OpenEntry, EntryWaiter {
  /** The queue that it waits in: its log, or a number that no log has. */
  queue: LogId = NO_LOG;
  /** Bytes of its records, or of its command. */
  size = 0;
  requestCount = 0;
  proposedMs = 0;

  /** `seal` sets these two; 0 until then. */
  index: LogIndex = 0 as LogIndex;
  term: Term = 0 as Term;
  abstract readonly kind: "data" | "control";
  logId: LogId = NO_LOG;
  baseOffset: Offset = offset(0);
  recordCount = 0;
  isCarried = false;
  codec: Codec = "none";
  appendTimeMs = 0;
  /** Estimated until `seal`. */
  sizeBytes = ENTRY_HEADER_BYTES;
  marks: ProducerMark[] = [];
  command: Command | undefined = undefined;
  readonly configuration = undefined;
  meta: Uint8Array = NO_BYTES;
  records: Uint8Array = NO_BYTES;
  waiter: EntryWaiter | undefined = this;

  /** Raft took it at this point: nothing is added any more. */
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

/** The requests that become one entry of records (group commit). */
export class Batch extends OwnEntry {
  readonly kind = "data";
  owner: EntryOwner | undefined;
  /** When records of a backup were appended first; they keep that time. */
  restoredMs: number | undefined;
  /** The first `size` bytes are its records; the buffer is used again. */
  bytes: Uint8Array = new Uint8Array(CAPACITY_MIN);
  /** In the order of their records. */
  #requests: Request[] = [];
  traced = NOT_TRACED;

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
      // Most batches of many logs have one: a literal has no room for more.
      if (this.#requests.length === 0) this.#requests = [request];
      else this.#requests.push(request);
    });
  }

  #growTo(size: number): void {
    const grown = Math.min(this.bytes.length * 4, CAPACITY_ENOUGH);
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

  /** Answers all requests in the order of their records; `result` may refuse them. */
  committed(result: CommandResult | undefined): void {
    if (result?.ok === false) this.#reject(refused(result));
    else {
      for (const { relativeOffset, count, resolve } of this.#requests) {
        resolve({ offset: this.baseOffset + relativeOffset, count });
      }
    }
    this.owner?.settled(this, "committed");
  }

  failed(reason: ProglogError): void {
    this.#reject(reason);
    this.owner?.settled(this, "failed");
  }

  #reject(reason: ProglogError): void {
    for (const { queue } of this.traced) queue.end(reason.message);
    for (const request of this.#requests) request.reject(reason);
  }

  /** Makes an applied batch ready for the next entry; keeps the buffer. */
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

/** One request that becomes an entry of its own. */
abstract class SingleEntry<T> extends OwnEntry {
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

/** A command for a section of the replicated state. */
export class CommandEntry extends SingleEntry<CommandResult> {
  readonly kind = "control";

  /** Copies the bytes. */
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

/** The queue of all copies. */
const COPIES = -1 as LogId;

/**
 * Records that are carried forward: an old entry becomes a new one, with the same
 * offsets and time.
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

  /** Also where its log was deleted meanwhile. */
  committed(): void {
    this.settle();
  }
}
