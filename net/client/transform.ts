/**
 * Processes the records of a cursor exactly once: each transaction stores the output
 * of a batch and advances the cursor from that batch's start. Whenever the cursor's
 * position is in doubt, the transform subscribes again and continues from there.
 */
import { isProglogError } from "../../core/errors.ts";
import { ATOMIC_WRITE_PARTS_MAX } from "../../core/limits.ts";
import { isRetriable } from "../../core/outcomes.ts";
import {
  callback,
  invalidArgumentError,
  listOf,
  optional,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { deferred } from "../../core/timing/deferred.ts";
import type { LogRecord } from "./records.ts";
import type {
  CursorLease,
  SubscribeOptions,
  TransformHooks,
} from "./subscription.ts";
import type { TopicSubscribeOptions } from "./topic_subscription.ts";
import type { Transact, TransactionAppend } from "./transact.ts";

/** The size of the keys and values at which a batch is full. */
const BATCH_BYTES_TARGET = 512 * 1024;

/** The options of `ProglogClient.transform`. */
export interface TransformOptions extends SubscribeOptions {
  /** Maximum number of records per call of the handler, up to the default of 1,000. */
  readonly recordsMax?: WholeNumber;
  /** Called with the number of input records when the commit of a batch is confirmed. */
  readonly onCommit?: (recordCount: number) => void;
}

/** The options of `TopicClient.transform`. */
export interface TopicTransformOptions extends TopicSubscribeOptions {
  /** Maximum number of records per call of the handler, up to the default of 1,000. */
  readonly recordsMax?: WholeNumber;
  /** Called with the number of input records when the commit of a batch is confirmed. */
  readonly onCommit?: (recordCount: number) => void;
}

/** A function that returns the appends for a batch of records, or [] for none. */
export type TransformHandler<Input = LogRecord> = (
  records: Input[],
) => readonly TransactionAppend[] | Promise<readonly TransactionAppend[]>;

type PartitionRecord = LogRecord & { readonly partition?: number };

/**
 * The arguments of `transform`.
 * @internal
 */
export interface TransformTask<Input> {
  /** Starts a subscription that replaces the previous one. */
  readonly subscribe: (hooks: TransformHooks) => AsyncIterable<Input>;
  readonly transact: Transact;
  readonly handler: TransformHandler<Input>;
  readonly recordsMax: WholeNumber | undefined;
  readonly onCommit: ((recordCount: number) => void) | undefined;
  readonly signal: AbortSignal | undefined;
}

/**
 * Runs a transform until its signal is aborted.
 * @internal
 */
export async function transform<Input extends PartitionRecord>(
  task: TransformTask<Input>,
): Promise<void> {
  callback()(task.handler, "handler");
  optional(callback())(task.onCommit, "onCommit");
  const recordsMax = optional(wholeNumber)(task.recordsMax, "recordsMax") ??
    ATOMIC_WRITE_PARTS_MAX;
  if (recordsMax < 1 || recordsMax > ATOMIC_WRITE_PARTS_MAX) {
    throw invalidArgumentError("recordsMax", {
      actual: `${recordsMax}`,
      expected: `a number from 1 to ${ATOMIC_WRITE_PARTS_MAX}`,
    });
  }
  while (!task.signal?.aborted) await new Session(task, recordsMax).run();
}

/** One subscription of a transform. It reads the next batch during a transaction. */
class Session<Input extends PartitionRecord> {
  readonly #task: TransformTask<Input>;
  readonly #recordsMax: number;
  /** The leases by partition. */
  readonly #leases = new Map<number, CursorLease>();
  readonly #ended = new AbortController();
  #batch: Input[] = [];
  #batchBytes = 0;
  #changed = deferred<void>();

  constructor(task: TransformTask<Input>, recordsMax: number) {
    this.#task = task;
    this.#recordsMax = recordsMax;
  }

  /** Resolves when the transform is stopped or must subscribe again. */
  async run(): Promise<void> {
    const { signal } = this.#task;
    const notify = (): void => this.#notify();
    signal?.addEventListener("abort", notify);
    const results = await Promise.allSettled(
      [this.#process(), this.#read()].map((loop) =>
        loop.finally(() => this.#end())
      ),
    );
    signal?.removeEventListener("abort", notify);
    for (const result of results) {
      if (result.status === "rejected") throw result.reason;
    }
  }

  async #read(): Promise<void> {
    const { signal } = this.#ended;
    const onLease = (lease: CursorLease): void => {
      // The cursor may have moved between two leases.
      if (this.#leases.has(lease.partition)) this.#end();
      else this.#leases.set(lease.partition, lease);
    };
    try {
      for await (const record of this.#task.subscribe({ signal, onLease })) {
        this.#batchBytes += record.key.length + record.value.length;
        if (this.#batch.push(record) === 1) this.#notify();
        while (this.#isFull && !signal.aborted) await this.#changed.promise;
        if (signal.aborted) return;
      }
    } catch (error) {
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  async #process(): Promise<void> {
    while (!this.#ended.signal.aborted && !this.#task.signal?.aborted) {
      if (this.#batch.length === 0) await this.#changed.promise;
      else await this.#processBatch();
    }
  }

  async #processBatch(): Promise<void> {
    const records = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    this.#notify();
    const nextOffsets = new Map(
      records.map(({ partition = 0, offset }) => [partition, offset + 1]),
    );
    const commits = [...nextOffsets].map(([partition, nextOffset]) => {
      const lease = this.#leases.get(partition)!;
      this.#leases.set(partition, { ...lease, from: nextOffset });
      const { log, cursor, epoch, from } = lease;
      return { ...(log && { log }), cursor, epoch, from, nextOffset };
    });
    const appends = await this.#task.handler(records);
    // A handler that lacks a return statement must not discard its input.
    listOf((append) => append)(appends, "result of the handler");
    try {
      await this.#task.transact({ appends, commits });
    } catch (error) {
      if (!canResume(error)) throw error;
      return this.#end();
    }
    this.#task.onCommit?.(records.length);
  }

  get #isFull(): boolean {
    return this.#batch.length >= this.#recordsMax ||
      this.#batchBytes >= BATCH_BYTES_TARGET;
  }

  #end(): void {
    this.#ended.abort();
    this.#notify();
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = deferred();
  }
}

/** Reports whether a transaction failed because of an outage or a lost lease. */
function canResume(error: unknown): boolean {
  if (!isProglogError(error)) return false;
  const { code, details } = error;
  if (code === "fenced" || code === "conflict") {
    return `${details["part"]}`.startsWith("commits");
  }
  return code === "deadline_exceeded" ||
    (isRetriable(error, "node") && details["kind"] !== "client_closed");
}
