/**
 * Processes the records of a cursor exactly once: each transaction stores the output
 * of a batch and advances the cursor from that batch's start. Whenever the cursor's
 * position is in doubt, the transform subscribes again and continues from there.
 * A batch that exceeds a limit is processed again in smaller batches.
 */
import { concatBytes } from "../../core/bytes/bytes.ts";
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  ATOMIC_WRITE_BYTES_MAX,
  ATOMIC_WRITE_PARTS_MAX,
} from "../../core/limits.ts";
import {
  callback,
  invalidArgumentError,
  listOf,
  optional,
  type OptionChecks,
  readOptions,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { sleep } from "../../core/timing/time.ts";
import { emitWarning } from "../os/options.ts";
import type { NewJob } from "./new_jobs.ts";
import {
  isStoppedDuringOutage,
  type OutageOptions,
  outageWarning,
  retryDuringOutage,
  throttleWarnings,
  type WarningListener,
} from "./outages.ts";
import type { EncodedRecords, LogRecord } from "./records.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import type { RunningReaders } from "./running_readers.ts";
import {
  type CursorLease,
  LEASE_DEFAULT_MS,
  type SubscribeOptions,
  type TransformHooks,
} from "./subscription.ts";
import type { TopicSubscribeOptions } from "./topic_subscription.ts";
import {
  checkAppend,
  CONDITIONS,
  encodeAppend,
  type Transact,
  type TransactionAppend,
  type TransactionCommit,
} from "./transact.ts";
import { CURSOR_RESULTS } from "./cursors.ts";

/** The size of the keys, values and headers at which a batch is full. */
const BATCH_BYTES_TARGET = 512 * 1024;
/** The delay before a transform subscribes again. */
const RESUBSCRIBE_DELAY_MS = 100;

/** The options of `ProglogClient.transform`. */
export interface TransformOptions extends SubscribeOptions {
  /** Maximum number of records per call of the handler, up to the default of 1,000. */
  readonly recordsMax?: WholeNumber;
  /** Called with the number of input records when the commit of a batch is confirmed. */
  readonly onCommit?: (recordCount: number) => void;
  /**
   * Called on an outage, for deleted unread records, and when a batch must be
   * processed again, at most once a minute for each cause. By default these are emitted
   * as process warnings.
   */
  readonly onWarning?: (warning: ProglogError) => void;
}

/** The options of `TopicClient.transform`. */
export interface TopicTransformOptions extends TopicSubscribeOptions {
  /** Maximum number of records per call of the handler, up to the default of 1,000. */
  readonly recordsMax?: WholeNumber;
  /** Called with the number of input records when the commit of a batch is confirmed. */
  readonly onCommit?: (recordCount: number) => void;
  /**
   * Called on an outage, for deleted unread records, and when a batch must be
   * processed again, at most once a minute for each cause. By default these are emitted
   * as process warnings.
   */
  readonly onWarning?: (warning: ProglogError) => void;
}

/** A function that returns the appends for a batch of records, or [] for none. */
export type TransformHandler<Input = LogRecord> = (
  records: Input[],
) => readonly TransactionAppend[] | Promise<readonly TransactionAppend[]>;

type PartitionRecord = LogRecord & { readonly partition?: number };

/** The dependencies of a transform, and the timeouts of its client. */
interface TransformEnvironment extends RetryEnvironment {
  readonly transact: Transact;
  readonly readers: RunningReaders;
  readonly timeoutMs: number;
  readonly reconnectTimeoutMs?: number;
}

/** A function that starts a subscription, which replaces the previous one. */
type Subscribe<Input> = (hooks: TransformHooks) => AsyncIterable<Input>;

/** The settings and the state that all subscriptions of a transform share. */
interface TransformTask<Input> extends TransformEnvironment {
  readonly subscribe: Subscribe<Input>;
  readonly handler: TransformHandler<Input>;
  readonly limit: BatchLimit;
  readonly leaseMs: number;
  readonly onCommit: ((recordCount: number) => void) | undefined;
  readonly onWarning: WarningListener;
  /** Aborted by the caller's signal, and when the client closes. */
  readonly signal: AbortSignal;
}

/**
 * Runs a transform until its signal is aborted or its client closes. `prepare` creates
 * the subscription.
 * @internal
 */
export async function transform<
  Input extends PartitionRecord,
  Options extends TransformOptions | TopicTransformOptions,
>(
  env: TransformEnvironment,
  { options, handler, subscribeChecks }: {
    options: Options;
    handler: TransformHandler<Input>;
    subscribeChecks: OptionChecks;
  },
  prepare: (
    options: Omit<Options, "recordsMax" | "onCommit">,
  ) => Subscribe<Input>,
): Promise<void> {
  readOptions(
    options,
    {
      ...subscribeChecks,
      recordsMax: checkRecordsMax,
      onCommit: optional(callback()),
    },
    { call: "transform()", results: CURSOR_RESULTS },
  );
  const { recordsMax, onCommit, ...subscribeOptions } = Object(
    options,
  ) as Options;
  const onWarning = throttleWarnings(
    env.clock,
    optional(callback<WarningListener>())(options?.onWarning, "onWarning") ??
      (({ message }) => emitWarning(message, "PROGLOG_TRANSFORM")),
  );
  const subscribe = prepare({ ...subscribeOptions, onWarning });
  callback()(handler, "handler");
  const closing = new AbortController();
  const signal = options.signal
    ? AbortSignal.any([options.signal, closing.signal])
    : closing.signal;
  const task: TransformTask<Input> = {
    ...env,
    subscribe,
    handler,
    limit: new BatchLimit(checkRecordsMax(recordsMax)),
    leaseMs: Number(options.leaseMs || LEASE_DEFAULT_MS),
    reconnectTimeoutMs: Number(
      options.reconnectTimeoutMs ?? env.reconnectTimeoutMs ?? env.timeoutMs,
    ),
    onCommit,
    onWarning,
    signal,
  };
  const finished = runSessions(task);
  const unregister = env.readers.add(() => {
    closing.abort();
    return new RetryState(env, env.timeoutMs).withDeadline(finished);
  });
  try {
    await finished;
  } catch (error) {
    // The client has not waited for the batch, which the next transform processes again.
    const isCutOff = closing.signal.aborted && isProglogError(error) &&
      error.details["kind"] === "client_closed";
    if (!isCutOff) throw error;
  } finally {
    unregister();
  }
}

async function runSessions<Input extends PartitionRecord>(
  task: TransformTask<Input>,
): Promise<void> {
  while (!task.signal.aborted) {
    await new Session(task).run();
    await sleep(task.scheduler, RESUBSCRIBE_DELAY_MS, task.signal);
  }
}

function checkRecordsMax(value: unknown): number {
  const recordsMax = optional(wholeNumber)(value, "recordsMax") ??
    ATOMIC_WRITE_PARTS_MAX;
  if (recordsMax >= 1 && recordsMax <= ATOMIC_WRITE_PARTS_MAX) {
    return recordsMax;
  }
  throw invalidArgumentError("recordsMax", {
    actual: `${recordsMax}`,
    expected: `a number from 1 to ${ATOMIC_WRITE_PARTS_MAX}`,
  });
}

/** One subscription of a transform. It reads the next batch during a transaction. */
class Session<Input extends PartitionRecord> {
  readonly #task: TransformTask<Input>;
  readonly #outageOptions: OutageOptions;
  /** The leases by partition. */
  readonly #leases = new Map<number, CursorLease>();
  /** Aborted when no further batch or retry may start. */
  readonly #stopping = new AbortController();
  /** Aborted to release the leases. */
  readonly #ended = new AbortController();
  #batch: Input[] = [];
  #batchBytes = 0;
  #changed = Promise.withResolvers<void>();

  constructor(task: TransformTask<Input>) {
    this.#task = task;
    this.#outageOptions = {
      ...task,
      signal: this.#stopping.signal,
      onWait: (error) => task.onWarning(outageWarning(error)),
    };
  }

  /** Resolves when the transform is stopped or must subscribe again. */
  async run(): Promise<void> {
    const { signal } = this.#task;
    const stop = (): void => this.#stop();
    signal.addEventListener("abort", stop);
    const results = await Promise.allSettled(
      [this.#process(), this.#read()].map((loop) =>
        loop.finally(() => this.#end())
      ),
    );
    signal.removeEventListener("abort", stop);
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
        this.#batchBytes += getSizeBytes(record);
        if (this.#batch.push(record) === 1) this.#notify();
        while (this.#isFull && !signal.aborted) await this.#changed.promise;
        if (signal.aborted) return;
      }
    } catch (error) {
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  async #process(): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      if (this.#batch.length === 0) await this.#changed.promise;
      else await this.#processBuffered();
    }
  }

  /** Processes the buffered records, in several batches if the limit shrinks. */
  async #processBuffered(): Promise<void> {
    const { limit, onCommit } = this.#task;
    const records = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    this.#notify();
    while (records.length > 0 && !this.#stopping.signal.aborted) {
      const batch = records.slice(0, limit.recordsMax);
      if (!await this.#processBatch(batch)) continue;
      records.splice(0, batch.length);
      limit.recordCommit(batch.length);
      onCommit?.(batch.length);
    }
  }

  /** Runs the handler and the transaction of a batch. Reports whether it committed. */
  async #processBatch(records: readonly Input[]): Promise<boolean> {
    const { clock, handler } = this.#task;
    const count = records.length;
    const nextOffsets = new Map(
      records.map(({ partition = 0, offset }) => [partition, offset + 1]),
    );
    const startMs = clock.monotonicMs();
    let appends: TransactionAppend[];
    try {
      const output = await retryDuringOutage(
        async () => await handler([...records]),
        this.#outageOptions,
      );
      appends = mergeAppends(output, clock);
    } catch (error) {
      if (isProglogError(error, "too_large") && count > 1) {
        this.#shrink(count / 2, error);
      } else if (!this.#wasInterrupted(error)) throw error;
      return false;
    }
    const handlerMs = clock.monotonicMs() - startMs;
    try {
      await this.#commit(appends, nextOffsets, count);
      return true;
    } catch (error) {
      if (!(error instanceof ProglogError)) throw error;
      this.#handleCommitError(error, { count, handlerMs });
      return false;
    }
  }

  /** Stores the output of `count` records, and advances the cursors of their partitions. */
  async #commit(
    appends: readonly TransactionAppend[],
    nextOffsets: ReadonlyMap<number, number>,
    count: number,
  ): Promise<void> {
    const commits = [...nextOffsets].map(
      ([partition, nextOffset]): TransactionCommit => {
        const { log, cursor, epoch, from } = this.#leases.get(partition)!;
        return { ...(log && { log }), cursor, epoch, from, nextOffset };
      },
    );
    // One timeout suggests a failed leader. Repeated ones may be due to the batch's size.
    let timeoutCount = 0;
    const shouldRetry = ({ code }: ProglogError): boolean =>
      code !== "deadline_exceeded" || count === 1 || ++timeoutCount === 1;
    await this.#task.transact(
      { appends, commits },
      (send) =>
        retryDuringOutage(send, { ...this.#outageOptions, shouldRetry }),
    );
    for (const [partition, from] of nextOffsets) {
      this.#leases.set(partition, { ...this.#leases.get(partition)!, from });
    }
  }

  /** Prepares another attempt at a batch, or throws `error` if none can succeed. */
  #handleCommitError(
    error: ProglogError,
    { count, handlerMs }: { count: number; handlerMs: number },
  ): void {
    if (this.#wasInterrupted(error)) return;
    if (isBatchRejected(error) && count > 1) {
      return this.#shrink(count / 2, error);
    }
    if (error.code === "deadline_exceeded") this.#shrink(count / 2, error);
    else if (!isLeaseLost(error)) throw error;
    else {
      // A handler that blocks the event loop must return in time for a heartbeat.
      const heartbeatCount = handlerMs / (this.#task.leaseMs / 3);
      if (heartbeatCount < 2) this.#warn("Subscribing again", error);
      else if (count > 1) this.#shrink(count / heartbeatCount, error);
      else {
        this.#warn(
          `Subscribing again after one record took ${
            Math.round(handlerMs)
          } ms, which may need a longer lease`,
          error,
        );
      }
    }
    this.#end();
  }

  /** Reports whether `error` means that the session stopped during an outage. */
  #wasInterrupted(error: unknown): boolean {
    return this.#stopping.signal.aborted && isStoppedDuringOutage(error);
  }

  #shrink(recordCount: number, cause: ProglogError): void {
    this.#task.limit.shrinkTo(recordCount);
    this.#warn("Retrying with smaller batches", cause);
  }

  #warn(action: string, cause: ProglogError): void {
    this.#task.onWarning(
      new ProglogError(cause.code, `${action}: ${cause.message}`, {
        details: { kind: "batch_retried" },
        cause,
      }),
    );
  }

  get #isFull(): boolean {
    return this.#batch.length >= this.#task.limit.recordsMax ||
      this.#batchBytes >= BATCH_BYTES_TARGET;
  }

  #end(): void {
    this.#ended.abort();
    this.#stop();
  }

  #stop(): void {
    this.#stopping.abort();
    this.#notify();
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

function getSizeBytes({ key, value, headers }: LogRecord): number {
  return headers.reduce(
    (sum, header) => sum + header.name.length + header.value.length,
    key.length + value.length,
  );
}

/**
 * Reports whether a smaller batch may avoid an error: the transaction is too large, or
 * has parts that cannot be combined, such as two conditional appends to one log.
 */
function isBatchRejected({ code, details }: ProglogError): boolean {
  return code === "too_large" ||
    (code === "invalid_argument" && details["kind"] === undefined);
}

/** Reports whether a transaction failed because a cursor has moved or has a new holder. */
function isLeaseLost({ code, details }: ProglogError): boolean {
  return (code === "fenced" || code === "conflict") &&
    `${details["part"]}`.startsWith("commits");
}

/** The range of the number of full batches that must commit before the limit grows. */
const GROWTH_INTERVAL_MIN = 16;
const GROWTH_INTERVAL_MAX = 1_024;

/**
 * The maximum number of records in a batch. It shrinks when a batch cannot commit, and
 * doubles after a series of commits. Each failed increase wastes a call of the handler,
 * so increases back off exponentially.
 */
export class BatchLimit {
  readonly #ceiling: number;
  #recordsMax: number;
  #growthInterval = GROWTH_INTERVAL_MIN;
  #commitCount = 0;
  /** Whether the last change was an increase. */
  #hasGrown = false;

  constructor(ceiling: number) {
    this.#ceiling = this.#recordsMax = ceiling;
  }

  /** The current limit, which is at least 1. */
  get recordsMax(): number {
    return this.#recordsMax;
  }

  /** Lowers the limit to `recordCount`, rounded down. */
  shrinkTo(recordCount: number): void {
    this.#recordsMax = Math.max(1, Math.floor(recordCount));
    if (this.#hasGrown) {
      this.#growthInterval = Math.min(
        2 * this.#growthInterval,
        GROWTH_INTERVAL_MAX,
      );
    }
    this.#hasGrown = false;
    this.#commitCount = 0;
  }

  /** Records the commit of a batch. */
  recordCommit(recordCount: number): void {
    if (recordCount < this.#recordsMax) return;
    if (++this.#commitCount < this.#growthInterval) return;
    if (this.#hasGrown) this.#growthInterval = GROWTH_INTERVAL_MIN;
    this.#recordsMax = Math.min(2 * this.#recordsMax, this.#ceiling);
    this.#hasGrown = true;
    this.#commitCount = 0;
  }
}

/** The appends to one log or topic. */
interface AppendGroup {
  /** The target and the conditions of the first append. */
  readonly fields: TransactionAppend;
  readonly batches: EncodedRecords[];
  readonly newJobs: NewJob[];
}

/**
 * Validates and encodes appends, and merges those to the same log or topic in order.
 * An append with a condition is not merged into an earlier one, because the condition
 * would ignore the earlier records. Throws `invalid_argument` or `too_large`.
 */
function mergeAppends(
  appends: readonly TransactionAppend[],
  clock: Clock,
): TransactionAppend[] {
  const groups: AppendGroup[] = [];
  const groupsByTarget = new Map<string, AppendGroup>();
  let sizeBytes = 0;
  // A handler that lacks a return statement must not discard its input.
  const list = listOf((append) => append)(appends, "result of the handler");
  for (const [position, append] of list.entries()) {
    const checked = checkAppend(append, `appends[${position}]`);
    const batch = encodeAppend(checked, clock);
    sizeBytes += batch.records.length;
    if (sizeBytes > ATOMIC_WRITE_BYTES_MAX) throw outputTooLargeError();
    const target = JSON.stringify([checked.log, checked.topic]);
    const fields = selectFields(Object(append));
    const { newJobs = [] }: TransactionAppend = Object(append);
    const earlier = groupsByTarget.get(target);
    if (earlier !== undefined && !CONDITIONS.some((name) => name in fields)) {
      earlier.batches.push(batch);
      earlier.newJobs.push(...newJobs);
    } else {
      const group = { fields, batches: [batch], newJobs: [...newJobs] };
      groups.push(group);
      groupsByTarget.set(target, group);
    }
  }
  return groups.map(({ fields, batches, newJobs }) => ({
    ...fields,
    ...(newJobs.length > 0 && { newJobs }),
    records: {
      records: concatBytes(batches.map(({ records }) => records)),
      count: batches.reduce((sum, { count }) => sum + count, 0),
    },
  }));
}

/** Returns the target and the conditions of a valid append. */
function selectFields(append: Record<string, unknown>): TransactionAppend {
  return Object.fromEntries(
    ["log", "topic", ...CONDITIONS]
      .filter((name) => append[name] !== undefined)
      .map((name) => [name, append[name]]),
  );
}

function outputTooLargeError(): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot store the output: it exceeds a transaction's limit of ${ATOMIC_WRITE_BYTES_MAX} bytes of records`,
  );
}
