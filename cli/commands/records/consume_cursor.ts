/**
 * `proglog consume --cursor` and `--group`: resumes from a stored cursor, and
 * acknowledges records only after they were printed or their --exec command
 * succeeded. If another consumer holds the cursor's lease, this one waits until
 * the lease is released.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { recordOffset } from "../../../core/log/record/batch_offsets.ts";
import { isOutage } from "../../../core/outcomes.ts";
import type {
  ProglogClient,
  SubscribeOptions,
  TopicSubscribeOptions,
} from "../../../net/client/mod.ts";
import { createScheduler } from "../../../net/os/clock.ts";
import { getHostName } from "../../../net/os/process.ts";
import { withClient } from "../../shared/connection.ts";
import {
  type OutageReporter,
  retryAtStartup,
  retryUntilStopped,
} from "../../shared/outages.ts";
import { execForBatch, type ExecOptions } from "./consume_exec.ts";
import { transformUntilStopped } from "./consume_transform.ts";
import { translateBatch, type TranslateOptions } from "./consume_translate.ts";
import { findOutputTarget, withEncoder } from "./exec_output.ts";
import type { ClientOptions } from "../../options/options.ts";
import { withTopicWarning } from "../../shared/topic_option.ts";
import { printNotice } from "../../terminal/output.ts";
import type { EncodingOptions } from "./record_encoder.ts";
import type { PrintableBatch, Printer } from "./record_printer.ts";
import { listenForShutdown } from "../../shared/shutdown.ts";
import {
  formatRecordCount,
  type Parsed,
  parseDurationMs,
  parseWholeNumber,
} from "../../text/units.ts";
import { describeCursor } from "../../../core/text/vocabulary.ts";
import { quoteName } from "../../../core/names.ts";
import { Subscription } from "../../../net/client/subscription.ts";

/**
 * How often to acknowledge: after a number of records, or after an interval.
 */
export type AckEvery =
  | { readonly records: number }
  | { readonly ms: number };

/**
 * Parses --ack-every: a record count such as "100", or a duration such as "5s".
 */
export function parseAckEvery(text: string): Parsed<AckEvery> {
  const count = parseWholeNumber(text, { min: 1, max: 2 ** 53 - 1 });
  if (count.ok) return { ok: true, value: { records: count.value } };
  const duration = parseDurationMs(text);
  if (duration.ok) return { ok: true, value: { ms: duration.value } };
  return {
    ok: false,
    message:
      `Invalid interval "${text}": use a number of records or a duration such as 5s`,
  };
}

/** The options of `proglog consume` that apply with --cursor. */
interface CursorOptions {
  readonly log: string;
  /** The topic to read instead of the log. */
  readonly topic: string | undefined;
  /** Whether the user has chosen `log` as a partition. */
  readonly isPartition: boolean;
  readonly cursor: string;
  /** The consumer group whose offsets the cursor stores. */
  readonly group: string | undefined;
  readonly translate: string | undefined;
  /** Where a new cursor starts. */
  readonly from: Pick<SubscribeOptions, "start" | "offset">;
  readonly count: number | undefined;
  readonly exec: string | undefined;
  readonly execBatch: number | undefined;
  /** The log or topic that receives the output of the command. */
  readonly to: string | undefined;
  /** The registry and the schemas that encode that output. */
  readonly encoding: EncodingOptions;
  readonly ackEvery: AckEvery | undefined;
  readonly reconnectTimeoutMs: number;
}

/**
 * Consumes from a cursor until a signal arrives, --count is reached or a
 * command fails.
 */
export async function consumeFromCursor(
  clientOptions: ClientOptions,
  options: CursorOptions,
  printer: Printer,
): Promise<void> {
  const { log, topic, cursor, group } = options;
  using shutdown = listenForShutdown({
    signals: ["SIGINT", "SIGTERM"],
    runsCommands: (options.exec ?? options.translate) !== undefined,
  });
  const task: Omit<ConsumeTask, "onWait"> = {
    options,
    printer,
    countMax: options.count ?? Infinity,
    execution: options.exec === undefined ? undefined : {
      command: options.exec,
      batchCountMax: options.execBatch,
      printer,
      shutdown,
    },
    translation: options.translate === undefined
      ? undefined
      : { command: options.translate, printer, shutdown },
    ackEvery: options.ackEvery ?? { records: 1 },
    stop: shutdown.stop,
  };
  const subscribeOptions = {
    ...options.from,
    ...(group !== undefined && { consumerGroup: group }),
    cursor,
    reconnectTimeoutMs: options.reconnectTimeoutMs,
    clientId: `${getHostName()}-${crypto.randomUUID().slice(0, 8)}`,
    onWaiting: (holder: string) =>
      printNotice(
        `${holder} holds ${
          describeCursor(cursor)
        }: waiting for it to be released`,
      ),
    onLease: reportLostRecords,
  };
  const advice = {
    log: topic === undefined && !options.isPartition ? log : undefined,
    command: `proglog consume --topic ${log} ${
      group === undefined ? `--cursor ${cursor}` : `--group ${group}`
    }`,
  };
  await withClient(
    clientOptions,
    (client, onWait) =>
      withTopicWarning(
        client,
        advice,
        () => runTask(client, subscribeOptions, { ...task, onWait }),
      ),
  );
}

/** Runs a task as a subscription or, with --to, as a transform. */
async function runTask(
  client: ProglogClient,
  subscribeOptions: SubscribeOptions & TopicSubscribeOptions,
  task: ConsumeTask,
): Promise<void> {
  const {
    options: { log, topic, to, cursor, reconnectTimeoutMs },
    onWait,
    printer: { appendTimes },
    execution,
    countMax,
    stop,
  } = task;
  const source = topic === undefined ? client : client.topic(topic);
  const options = {
    ...subscribeOptions,
    onWarning: (warning: ProglogError) => {
      // `reportLostRecords` has reported a loss.
      if (warning.details["kind"] !== "deleted_records") onWait(warning);
    },
    ...(topic === undefined && { log, appendTimes }),
  };
  if (to === undefined || execution === undefined) {
    return await consumeUntilStopped(source.subscribe(options), task).catch(
      (error) => {
        throw stop.aborted && isOutage(error)
          ? uncommittedError(cursor, error)
          : error;
      },
    );
  }
  const found = await retryAtStartup(
    client,
    () =>
      findOutputTarget(client, to, topic === undefined ? { log } : { topic }),
    { signal: stop, onWait, reconnectTimeoutMs },
  );
  if (found === undefined) return;
  const target = await withEncoder(client, found, task.options.encoding);
  try {
    await transformUntilStopped(
      (limits, handler) => source.transform({ ...options, ...limits }, handler),
      { ...execution, target, countMax, stop },
    );
  } catch (error) {
    // A shutdown may have terminated the command.
    if (!stop.aborted || !isProglogError(error, "cancelled")) throw error;
  }
}

function uncommittedError(cursor: string, cause: ProglogError): ProglogError {
  return new ProglogError(
    cause.code,
    `Cannot commit ${
      describeCursor(cursor, quoteName)
    }, so the next reader may repeat the last records: ${cause.message}`,
    { details: cause.details, cause },
  );
}

function reportLostRecords(
  { partition, lostRecords }: {
    readonly partition?: number;
    readonly lostRecords: number;
  },
): void {
  if (lostRecords === 0) return;
  const place = partition === undefined ? "" : ` of partition ${partition}`;
  printNotice(
    `a trim or retention deleted ${
      formatRecordCount(lostRecords)
    }${place} before they were read`,
  );
}

/** A subscription to a log or to a topic. */
interface Source extends AsyncDisposable {
  readonly epoch: number;
  batches(): AsyncIterator<PrintableBatch>;
  ack(nextOffset: number, partition: number): void;
  flush(): Promise<void>;
  createSuccessor(): Source;
}

interface ConsumeTask {
  readonly options: CursorOptions;
  readonly printer: Printer;
  readonly countMax: number;
  readonly execution: ExecOptions | undefined;
  readonly translation: TranslateOptions | undefined;
  readonly ackEvery: AckEvery;
  readonly stop: AbortSignal;
  readonly onWait: OutageReporter;
}

/**
 * Consumes until stopped. If another consumer takes over the cursor, waits for
 * the lease again and resumes from the stored position.
 */
async function consumeUntilStopped(
  first: Source,
  task: ConsumeTask,
): Promise<void> {
  const progress = { remaining: task.countMax };
  for (
    let nextSubscription = first;;
    nextSubscription = nextSubscription.createSuccessor()
  ) {
    await using subscription = nextSubscription;
    try {
      await processRecords(subscription, task, progress);
    } catch (error) {
      if (task.stop.aborted) return;
      const isNotFoundWithoutReason = isProglogError(error, "not_found") &&
        error.details["reason"] === undefined;
      if (subscription.epoch > 0 && isNotFoundWithoutReason) {
        throw cursorDeletedError(task.options);
      }
      if (!isProglogError(error, "fenced")) throw error;
      printNotice(error.message);
      continue;
    }
    // Disposal commits too, but waits for only one timeout.
    const { stop: signal, onWait, options } = task;
    if (signal.aborted || options.reconnectTimeoutMs !== Infinity) return;
    return await retryUntilStopped(
      () => subscription.flush().catch(ignoreUnlessOutage),
      { signal, onWait },
    );
  }
}

/** Leaves a permanent failure of a commit for the subscription's disposal to report. */
function ignoreUnlessOutage(error: unknown): void {
  if (isOutage(error)) throw error;
}

function cursorDeletedError(
  { log, topic, cursor }: CursorOptions,
): ProglogError {
  const source = `topic "${topic ?? log}"`;
  return new ProglogError(
    "not_found",
    `Cannot continue with ${
      describeCursor(cursor, quoteName)
    }: its position or ${source} was deleted`,
    { details: { kind: "deleted_cursor" } },
  );
}

/** Prints the records or runs the command for them, and acknowledges them. */
async function processRecords(
  subscription: Source,
  task: ConsumeTask,
  progress: { remaining: number },
): Promise<void> {
  using acks = new AckBatcher(subscription, task.ackEvery);
  for await (const batch of untilAborted(subscription.batches(), task.stop)) {
    const count = Math.min(progress.remaining, batch.count);
    const { partition = 0 } = batch;
    const results = task.execution
      ? execForBatch({ ...batch, count }, task.execution)
      : task.translation &&
        translateBatch({ ...batch, count }, task.translation);
    if (results === undefined) {
      await task.printer.print(batch);
      const nextOffset = recordOffset(batch, count - 1) + 1;
      acks.markProcessed({ partition, nextOffset, count });
    } else {
      for await (const { failure, ...processed } of results) {
        if (failure === undefined) {
          acks.markProcessed({ ...processed, partition });
        } else {
          acks.flush();
          throw failure;
        }
        if (task.stop.aborted) break;
      }
    }
    progress.remaining -= count;
    if (progress.remaining === 0 || task.stop.aborted) break;
  }
  acks.flush();
}

/**
 * Yields items until `stop` is aborted. An abort interrupts only the wait for
 * the next item, so the current one is still processed and acknowledged before
 * the lease is released.
 */
async function* untilAborted<T>(
  items: AsyncIterator<T>,
  stop: AbortSignal,
): AsyncGenerator<T> {
  while (!stop.aborted) {
    const next = Promise.withResolvers<IteratorResult<T> | undefined>();
    const onAbort = () => next.resolve(undefined);
    stop.addEventListener("abort", onAbort, { once: true });
    items.next().then(next.resolve, next.reject);
    const item = await next.promise;
    stop.removeEventListener("abort", onAbort);
    if (item === undefined || item.done) return;
    yield item.value;
  }
}

/** Batches acknowledgements according to --ack-every. */
class AckBatcher implements Disposable {
  readonly #subscription: Source;
  readonly #every: AckEvery;
  /** The offset after the last processed record, by partition, until it is acknowledged. */
  readonly #nextOffsets = new Map<number, number>();
  #unackedCount = 0;
  #lastAckMs = performance.now();
  #cancelTimer: (() => void) | undefined;

  constructor(subscription: Source, every: AckEvery) {
    this.#subscription = subscription;
    this.#every = every;
  }

  /**
   * Marks the `count` records before `nextOffset` as processed, and sends an
   * acknowledgement if one is due.
   */
  markProcessed(
    { partition, nextOffset, count }: {
      readonly partition: number;
      readonly nextOffset: number;
      readonly count: number;
    },
  ): void {
    this.#nextOffsets.set(partition, nextOffset);
    this.#unackedCount += count;
    if ("records" in this.#every) {
      if (this.#unackedCount >= this.#every.records) this.flush();
      return;
    }
    // A backlog can delay the timer, so check the clock as well.
    const delayMs = this.#lastAckMs + this.#every.ms - performance.now();
    if (delayMs <= 0) return this.flush();
    this.#cancelTimer ??= createScheduler().after(delayMs, () => this.flush());
  }

  /** Cancels the next acknowledgement. */
  [Symbol.dispose](): void {
    this.#cancelTimer?.();
  }

  flush(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    for (const [partition, nextOffset] of this.#nextOffsets) {
      const source = this.#subscription;
      if (source instanceof Subscription) source.ack(nextOffset);
      else source.ack(nextOffset, partition);
    }
    this.#nextOffsets.clear();
    this.#unackedCount = 0;
    this.#lastAckMs = performance.now();
  }
}
