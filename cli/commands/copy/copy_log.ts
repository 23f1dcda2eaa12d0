/**
 * Copies the records of one log to another log in any cluster, in order and
 * exactly once (see copy_target.ts). Reading overlaps with writing. A mirror is
 * a copy that keeps following its source.
 */
import { STREAM_TYPE_LABEL } from "../../../core/cluster/topics/compaction_rules.ts";
import {
  countWithheld,
  type LogEnds,
  toLogEnds,
} from "../../../core/cluster/logs/log_ends.ts";
import type { Clock } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isOutage } from "../../../core/outcomes.ts";
import { sleep } from "../../../core/timing/time.ts";
import type {
  ConsumeBatch,
  CursorPosition,
  LogInfo,
} from "../../../net/client/mod.ts";
import {
  type CopyClient,
  type CopySide,
  describeSameLog,
} from "./copy_side.ts";
import { type CopyTarget, halve, isWithheldError } from "./copy_target.ts";
import { openTarget, type TargetOrigin } from "./open_target.ts";
import { missedDeletionError } from "./missed_deletions.ts";
import { allowsGaps, isCopyOf, readRecord } from "./same_offsets.ts";
import { type OutageOptions, retryOutages } from "./outages.ts";
import { DeltaExpander, readSourceProducers } from "./stream_deltas.ts";
import { describeLogName } from "../../shared/partitions.ts";

/** The arguments of {@link copyLog}. */
export interface CopyOptions extends OutageOptions {
  readonly source: CopySide & {
    /** Returns the ID of the source cluster, once it has responded. */
    readonly clusterId: () => string | undefined;
  };
  readonly target: CopySide;
  /** Set if the target is a partition, which the copy of a log must not create. */
  readonly targetOrigin?: TargetOrigin;
  /** Where a new copy begins; by default at the oldest record. */
  readonly start?: CursorPosition | undefined;
  /**
   * Whether to keep waiting for new records, and to retry while a cluster is
   * unavailable.
   */
  readonly follow: boolean;
  readonly clock: Clock;
  /**
   * Returns the interval at which an idle mirror checks that both logs still
   * exist. The default is 5 s.
   */
  readonly getIdleCheckIntervalMs?: () => number;
  /** Called once, when the offset at which the copy starts is known. */
  readonly onBegin: (range: CopyRange) => void;
  readonly onCopied: (count: number, bytes: number) => void;
  /** Called at the end with the number of source offsets that were withheld, if any. */
  readonly onWithheld?: (source: string, count: number) => void;
  /** How long an append waits for an open transaction in the target. The default is no limit. */
  readonly targetWaitMaxMs?: number;
  /** Called with a warning for the user, such as one about lost records. */
  readonly onWarning?: (message: string) => void;
}

/** The range of source offsets that remains to be copied when a copy starts. */
export interface CopyRange {
  /** The first source offset that is not yet copied. */
  readonly next: number;
  /** The stable offset of the source when the copy began. */
  readonly end: number;
  /** The number of records that were deleted before they were copied. */
  readonly lostCount: number;
}

/**
 * Why a transfer has ended: there is nothing more to read, its time is up, or a trim
 * or a concurrent copy has changed the position, so that reading must restart there.
 */
type TransferEnd = "end" | "paused" | "position_changed";

/** The approximate size of one append. */
const APPEND_BYTES_TARGET = 512 * 1024;
/** How long a batch waits for more batches to share its append. */
const LINGER_MS = 2;
/** How often a busy copy saves its position in a label of the target log. */
const SAVE_INTERVAL_MS = 60_000;
/** The delay between attempts while a transaction is open in the target. */
const TARGET_RETRY_MS = 100;
/** The default interval between idle checks. */
export const IDLE_CHECK_INTERVAL_MS = 5_000;

/**
 * Copies a log and returns the first source offset that is not copied. Throws
 * `not_found` if either log is deleted or renamed meanwhile.
 */
export async function copyLog(options: CopyOptions): Promise<number> {
  const copy = new LogCopy(options);
  const warning = warnOfOmissions(options, options.source.log);
  try {
    await retryOutages(options, () => copy.run());
  } catch (error) {
    throw isProglogError(error, "wrong_cluster")
      ? clusterReplacedError(error)
      : error;
  }
  await warning;
  const { withheldCount } = copy;
  if (withheldCount > 0) {
    options.onWithheld?.(options.source.log, withheldCount);
  }
  return copy.nextSourceOffset;
}

/** Warns of the schedules and waiting jobs that a copy leaves behind. A failed lookup is ignored. */
export async function warnOfOmissions(
  { source: { client }, onWarning }: Pick<CopyOptions, "onWarning"> & {
    readonly source: Pick<CopyOptions["source"], "client">;
  },
  topic: string,
): Promise<void> {
  for (const describe of [describeSchedules, describeWaitingJobs]) {
    try {
      const omission = await describe(client, topic);
      if (omission !== undefined) onWarning?.(`${topic}: ${omission}`);
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }
}

async function describeSchedules(
  client: CopyClient,
  topic: string,
): Promise<string | undefined> {
  if ((await client.queues.schedules(topic)).length === 0) return undefined;
  return "its schedules, job IDs and results are not copied; declare the schedules again on the target";
}

/** Returns a warning if a queue may have open jobs whose records have left the topic. */
async function describeWaitingJobs(
  client: CopyClient,
  topic: string,
): Promise<string | undefined> {
  const { partitions } = await client.topics.describe(topic, {
    partitions: true,
  });
  for (const { log } of partitions) {
    for await (const { queue, open } of client.queues.list({ log })) {
      if (open === 0) continue;
      const info = await client.logs.describe(log);
      if (info.lowestOffset === 0 && !allowsGaps(info)) continue;
      return `queue "${queue}" has open jobs, and those whose records have left the topic are not copied; \`proglog backup restore --topic\` keeps them`;
    }
  }
  return undefined;
}

/** A copy of one log. It keeps its state across retries. */
export class LogCopy {
  readonly #options: CopyOptions;
  #sourceLogId: number | undefined;
  #target: CopyTarget | undefined;
  /** The ends of the source when reading started or, for a mirror, at its last check. */
  #sourceEnds: LogEnds = { stableOffset: 0, endOffset: 0 };
  #hasBegun = false;
  #hasReportedWait = false;
  /** Whether an attempt has failed, so that its last append may have succeeded. */
  #isPositionStale = false;

  constructor(options: CopyOptions) {
    this.#options = options;
  }

  /** The first source offset that is not copied. */
  get nextSourceOffset(): number {
    return this.#target?.nextSourceOffset ?? 0;
  }

  /** The number of source offsets that are not copied because they were withheld. */
  get withheldCount(): number {
    return countWithheld(this.#sourceEnds, this.nextSourceOffset);
  }

  /**
   * Copies until the source ends or the signal is aborted. May be called again
   * after an error.
   */
  async run(): Promise<void> {
    await this.catchUp(Infinity);
    await this.savePosition();
  }

  /**
   * Like `run`, but leaves saving the final position to the caller. Returns
   * "paused" after the first append that ends at or after `untilMs`, a time on the
   * monotonic clock.
   */
  async catchUp(untilMs: number): Promise<"end" | "paused"> {
    if (this.#isPositionStale) await this.#target?.refresh();
    this.#isPositionStale = true;
    const target = await this.open(this.#options.start);
    for (;;) {
      await this.#checkRange(target);
      const result = await this.#transfer(target, untilMs);
      if (result === "position_changed") continue;
      this.#isPositionStale = false;
      return result;
    }
  }

  /** Stores the position in a label of the target, if it has changed. */
  async savePosition(): Promise<void> {
    await this.#target?.savePosition();
  }

  /** Opens the target unless it is open. A new copy begins at `start`. */
  async open(start: CursorPosition | undefined): Promise<CopyTarget> {
    if (this.#target !== undefined) return this.#target;
    const { source, target, targetOrigin, onWarning } = this.#options;
    const info = await this.#describeSource();
    return this.#target = await openTarget({
      source: { ...source, info, clusterId: source.clusterId() },
      target,
      targetOrigin,
      start,
      onWarning: (message) => onWarning?.(message),
    });
  }

  async #describeSource(): Promise<LogInfo> {
    const { source } = this.#options;
    const id = this.#sourceLogId;
    const info = id === undefined
      ? await source.client.logs.describe(source.log)
      : await describeSameLog(source, { role: "source", id });
    this.#sourceLogId = info.id;
    if (this.#options.follow) this.#sourceEnds = toLogEnds(info);
    return info;
  }

  /** Verifies that the position is inside the source, and skips deleted records. */
  async #checkRange(target: CopyTarget): Promise<void> {
    const { source: { log }, onBegin, onWarning } = this.#options;
    const info = await this.#describeSource();
    const { lowestOffset } = info;
    const { stableOffset, endOffset } = this.#sourceEnds = toLogEnds(info);
    if (target.keepsOffsets) await this.#checkLastRecord(target, info);
    if (target.nextSourceOffset > endOffset) {
      throw sourceTooShortError(log, target.nextSourceOffset, endOffset);
    }
    const lostCount = Math.max(lowestOffset - target.nextSourceOffset, 0);
    if (lostCount > 0) {
      const records = lostCount === 1 ? "1 record" : `${lostCount} records`;
      onWarning?.(
        `retention or a trim deleted ${records} of ${
          describeLogName(log)
        } before the copy reached offset ${lowestOffset}`,
      );
      await target.skipTo(lowestOffset);
    }
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    const next = target.nextSourceOffset;
    onBegin({ next, end: Math.max(stableOffset, next), lostCount });
  }

  /**
   * Verifies that the last record of a target that keeps offsets came from the
   * source. A record of another writer would hide the source's record at the
   * same offset, even if it is open or aborted. The check passes if the source no
   * longer has that record.
   */
  async #checkLastRecord(target: CopyTarget, info: LogInfo): Promise<void> {
    const options = this.#options;
    const offset = target.endOffset - 1;
    const copy = await target.readLastRecord();
    if (copy === undefined && !await target.hasLastOffset()) return;
    const original = await readRecord({ ...options.source, info }, offset);
    const isCopy = original === undefined
      ? offset < toLogEnds(info).stableOffset
      // Compaction may have removed a tombstone from the target.
      : copy === undefined
      ? original.tombstone
      : isCopyOf(copy, original);
    if (isCopy) return;
    throw new ProglogError(
      "conflict",
      `Cannot continue the copy of ${options.source.log}: the record at offset ${offset} of ${options.target.log} is not from that source; the copy of a compacted topic must be the only writer of its target`,
    );
  }

  /** Copies records from the current position. */
  async #transfer(target: CopyTarget, untilMs: number): Promise<TransferEnd> {
    try {
      return await this.#appendAll(target, untilMs);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const { code } = error;
      if (isOutage(error)) throw error;
      // The error may be caused by a deleted or renamed log. If so, report that
      // instead.
      const { lowestOffset } = await this.#checkLogIds(target);
      const isTrimmed = code === "offset_out_of_range" &&
        lowestOffset > target.nextSourceOffset;
      if (isTrimmed) return "position_changed";
      if (error.details["kind"] === "missed_deletion") {
        throw missedDeletionError(
          this.#options.source.log,
          target.nextSourceOffset,
          error,
        );
      }
      throw error;
    }
  }

  /**
   * Appends batches from the source until it ends, and saves the position
   * periodically and when idle.
   */
  async #appendAll(target: CopyTarget, untilMs: number): Promise<TransferEnd> {
    const options = this.#options;
    const { source: { client, log }, follow, clock } = options;
    const offset = target.nextSourceOffset;
    const expander = new DeltaExpander(() =>
      readSourceProducers(options.source, offset)
    );
    const readController = new AbortController();
    const batches = client.consume({
      log,
      offset,
      cleanOffset: target.cleanOffset,
      follow,
      signal: AbortSignal.any([options.signal, readController.signal]),
      consistency: "linearizable",
      appendTimes: "all",
    });
    let lastSavedMs = clock.monotonicMs();
    try {
      for await (const group of groupBatches(batches, options)) {
        // Check after the read, to be sure that the name still referred to the
        // original source log when the records were read.
        const { labels } = await this.#checkLogIds(target);
        if (group.length > 0) {
          await target.saveCleanOffset(group.at(-1)!);
          const result = await this.#append(
            target,
            STREAM_TYPE_LABEL in labels ? await expander.expand(group) : group,
          );
          if (result !== "appended") return result;
          if (clock.monotonicMs() >= untilMs) return "paused";
          if (clock.monotonicMs() - lastSavedMs < SAVE_INTERVAL_MS) continue;
        }
        lastSavedMs = clock.monotonicMs();
        await target.savePosition();
      }
      return "end";
    } finally {
      readController.abort();
    }
  }

  /** Appends batches, in halves if they exceed a limit of the target. */
  async #append(
    target: CopyTarget,
    batches: readonly ConsumeBatch[],
  ): Promise<"appended" | TransferEnd> {
    const { onCopied, signal } = this.#options;
    const result = await this.#appendWhenStable(target, batches);
    if (result === "appended") {
      onCopied(countRecords(batches), countBytes(batches));
    }
    if (result !== "too_large") return result;
    for (const half of halve(batches)) {
      const result = signal.aborted ? "end" : await this.#append(target, half);
      if (result !== "appended") return result;
    }
    return "appended";
  }

  /**
   * Appends batches, and retries while a transaction is open in the target. Returns
   * "end" if the copy is stopped first.
   */
  async #appendWhenStable(
    target: CopyTarget,
    batches: readonly ConsumeBatch[],
  ): Promise<"appended" | "too_large" | TransferEnd> {
    const options = this.#options;
    const { clock, scheduler, signal, targetWaitMaxMs = Infinity } = options;
    const deadlineMs = clock.monotonicMs() + targetWaitMaxMs;
    for (;;) {
      try {
        return await target.append(batches, signal);
      } catch (error) {
        if (signal.aborted && error === signal.reason) return "end";
        if (!isWithheldError(error) || clock.monotonicMs() >= deadlineMs) {
          throw error;
        }
      }
      if (!this.#hasReportedWait) {
        options.onWarning?.(
          `waiting for an open transaction in ${options.target.log}`,
        );
      }
      this.#hasReportedWait = true;
      await sleep(scheduler, TARGET_RETRY_MS, signal);
      if (signal.aborted) return "end";
      // The name may refer to another log by now.
      await target.describe();
    }
  }

  /** Verifies that both names still refer to the same logs, and describes the source. */
  async #checkLogIds(target: CopyTarget): Promise<LogInfo> {
    const checks = [this.#describeSource(), target.describe()] as const;
    await Promise.allSettled(checks);
    const [source] = await Promise.all(checks);
    return source;
  }
}

/** Groups batches that arrive close together. Yields an empty group while idle. */
async function* groupBatches(
  batches: AsyncGenerator<ConsumeBatch>,
  { scheduler, getIdleCheckIntervalMs }: Pick<
    CopyOptions,
    "scheduler" | "getIdleCheckIntervalMs"
  >,
): AsyncGenerator<ConsumeBatch[], void, undefined> {
  let wake = (): void => undefined;
  let isReady = false;
  // Avoid Promise.race: each idle check would add a callback to the pending
  // read, which leaks memory.
  const startRead = (): Promise<IteratorResult<ConsumeBatch>> => {
    isReady = false;
    const result = batches.next();
    const onSettled = (): void => {
      isReady = true;
      wake();
    };
    result.then(onSettled, onSettled);
    return result;
  };
  const waitUntilReady = async (timeoutMs: number): Promise<boolean> => {
    if (isReady) return true;
    const { promise, resolve } = Promise.withResolvers<void>();
    wake = resolve;
    const cancel = scheduler.after(timeoutMs, resolve);
    await promise;
    cancel();
    return isReady;
  };
  for (let pendingRead = startRead();;) {
    const group: ConsumeBatch[] = [];
    let timeoutMs = getIdleCheckIntervalMs?.() ?? IDLE_CHECK_INTERVAL_MS;
    for (let bytes = 0; bytes < APPEND_BYTES_TARGET; timeoutMs = LINGER_MS) {
      if (!await waitUntilReady(timeoutMs)) break;
      const { done, value } = await pendingRead;
      if (done && group.length === 0) return;
      if (done) break;
      group.push(value);
      bytes += value.records.length;
      pendingRead = startRead();
    }
    yield group;
  }
}

function countRecords(group: readonly ConsumeBatch[]): number {
  return group.reduce((sum, { count }) => sum + count, 0);
}

function countBytes(group: readonly ConsumeBatch[]): number {
  return group.reduce((sum, { records }) => sum + records.length, 0);
}

function sourceTooShortError(
  log: string,
  next: number,
  end: number,
): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot continue the copy of ${log} at offset ${next}: it ends at ${end}`,
    { details: { kind: "copy" } },
  );
}

/**
 * Wraps a `wrong_cluster` error so that its hint explains how to resume after
 * the cluster was restored.
 */
export function clusterReplacedError(cause: ProglogError): ProglogError {
  return new ProglogError("wrong_cluster", cause.message, {
    details: { ...cause.details, kind: "copy_cluster" },
    cause,
  });
}
