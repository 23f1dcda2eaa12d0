/**
 * Enforces retention by advancing the start offsets of a group's logs. Only the
 * leader does so, through replicated commands, so that all nodes agree. A new
 * start offset comes from an operator's trim or from the retention limits
 * (core/cluster/retention/retention.ts), never from the contents of the local disk.
 * segment_reclaimer.ts frees the space.
 */
import type { CursorState } from "../../cluster/cursors/cursors.ts";
import {
  encodeLogCommand,
  type LogCommand,
} from "../../cluster/logs/log_commands.ts";
import { hasExpired, mayExpire } from "../../cluster/logs/log_lifetime.ts";
import type { LogState, LogSummary } from "../../cluster/logs/logs.ts";
import { checkTrim } from "../../cluster/retention/plan_records.ts";
import {
  computeStartOffset,
  effectiveLimits,
  type RetentionLimits,
} from "../../cluster/retention/retention.ts";
import {
  isRetentionPaused,
  PAUSE_LABEL,
} from "../../cluster/logs/retention_pause.ts";
import type { Sections } from "../../cluster/sections.ts";
import { type Cold, isCold, whenWarm } from "../../cold_read.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { type LogId, logIndex, type Offset, offset } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import type { ReadRequest } from "../../log/read/record_run.ts";
import { filterInSteps, groupInSteps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { isDamageError, notLeaderError, stoppingError } from "../errors.ts";
import type { ExpiryClock } from "./expiry_clock.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { Proposals } from "../proposals/proposals.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import { RestoredLogs } from "./restored_logs.ts";
import type { SegmentReclaimer } from "./segment_reclaimer.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import { StreamBaseWriter } from "./stream_base_writer.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ExpiredRecords, ReplicaOptions } from "../types.ts";
import { LOGS } from "../../cluster/section_tags.ts";

/** The default interval between retention checks. */
const CHECK_INTERVAL_DEFAULT_MS = 5_000;
/** Maximum number of trim commands in flight. */
const TRIMS_IN_FLIGHT_MAX = 256;
/**
 * The interval between age checks of a log, as a fraction of its maximum age.
 */
const AGE_CHECK_INTERVAL_FRACTION = 0.001;
/** Maximum relative error of a log's estimated size before it is corrected. */
const SIZE_ESTIMATE_TOLERANCE = 0.01;

/** The dependencies of `Retention`. */
export interface RetentionParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly sections: Sections;
  readonly pendingEntries: PendingEntries;
  readonly loop: ReplicaLoop;
  readonly proposals: Proposals;
  readonly commands: TaskCommands;
  readonly reader: ReplicaReader;
  readonly missing: MissingRecords;
  readonly manifests: ManifestStore;
  readonly reclaimer: SegmentReclaimer;
  readonly expiryClock: ExpiryClock;
  readonly tasks: TaskScheduler;
}

/** Returns the interval between retention checks. */
export function getRetentionIntervalMs(options: ReplicaOptions): number {
  return options.retentionIntervalMs ?? CHECK_INTERVAL_DEFAULT_MS;
}

/** A new start offset for a log, computed from its limits. */
interface Expiry {
  readonly id: LogId;
  readonly startOffset: Offset;
}

/**
 * The executor of a command. That of the periodic checks has a deadline, and
 * rejects all commands while one is overdue. An operator's trim must not be
 * rejected for that reason.
 */
type Executor = Pick<Proposals, "execute">;

/** Periodically deletes expired records, and executes trims. */
export class Retention {
  readonly restoredLogs: RestoredLogs;
  readonly #parts: RetentionParts;
  readonly #slicer: TimeSlicer;
  readonly #limits: RetentionLimits;
  readonly #task: Task;
  readonly #streamBases: StreamBaseWriter;
  /** The number of logs that the checks have examined. */
  #examinedCount = 0;
  /** The monotonic time of the last age check of each log. */
  readonly #lastAgeCheckMs = new Map<LogId, number>();
  /**
   * The bytes by which each log exceeded its size limit when a check found nothing
   * to delete. A log keeps whole entries, so an idle one stays above its limit.
   */
  readonly #keptExcessBytes = new Map<LogId, number>();
  /** The monotonic time at which the current check started. */
  #checkStartedMs = 0;
  #isStopped = false;

  constructor(parts: RetentionParts) {
    const { options } = parts;
    const { bytesMax = Infinity, ageMaxMs = Infinity } = options.retention;
    this.#parts = parts;
    this.#limits = { bytesMax, ageMaxMs };
    this.restoredLogs = new RestoredLogs(parts);
    this.#streamBases = new StreamBaseWriter(parts);
    this.#slicer = options.timeSlicer;
    this.#task = parts.tasks.add({
      name: "retention",
      run: () => this.#check(),
      getIntervalMs: () => getRetentionIntervalMs(options),
      getProgress: () => this.#examinedCount,
    });
  }

  /** Restarts the expiry clock. It must be called before a new leader appends. */
  handleLeadershipGain(): void {
    this.#parts.expiryClock.restart();
  }

  /** Cancels the periodic checks. */
  stop(): void {
    this.#isStopped = true;
    this.#task.stop();
  }

  /**
   * Deletes the records before offset `before` on all nodes, and resolves to
   * the number of bytes freed on this node.
   */
  async trim(logId: LogId, before: Offset): Promise<number> {
    const { sections, loop: { leadership }, reclaimer, proposals } =
      this.#parts;
    for (;;) {
      if (this.#isStopped) throw stoppingError();
      const log = sections.logs.get(logId);
      // Only the leader knows the end of the log. On other nodes the proposal
      // fails anyway.
      if (leadership.role === "leader" && log !== undefined) {
        checkTrim(sections, log, before);
        if (this.#streamBases.appliesTo(logId)) {
          await this.#streamBases.save(proposals, logId, before);
        }
      }
      const applied = this.#proposeTrim(proposals, {
        id: logId,
        startOffset: before,
      });
      await (isCold(applied) ? applied.cold : applied);
      if (!isCold(applied)) break;
    }
    const bytes = await reclaimer.reclaimAfterTrim();
    await this.#correctSize(logId).catch(ignoreRejection);
    return bytes;
  }

  /**
   * Whether this node knows the current retention limits: it is the leader, it
   * has applied all entries of earlier terms, and no damaged entry can hide a
   * change.
   */
  get #knowsLimits(): boolean {
    const { loop, pendingEntries } = this.#parts;
    return loop.isWritableLeader && !pendingEntries.mayHaveMissedLimits &&
      !this.#isStopped;
  }

  /** Whether this node can measure its logs: it lacks no record and no command. */
  get #knowsSizes(): boolean {
    const { sections, missing } = this.#parts;
    return !missing.mayExist && !sections.isSuspended;
  }

  async #check(): Promise<void> {
    this.#checkStartedMs = this.#parts.options.clock.monotonicMs();
    this.#parts.expiryClock.update();
    if (this.#knowsLimits) await this.restoredLogs.check();
    if (this.#knowsLimits) await this.#applyLimits().catch(ignoreRejection);
    this.#parts.reclaimer.wake();
  }

  async #applyLimits(): Promise<void> {
    const { proposals, sections, loop: { leadership } } = this.#parts;
    const { term } = leadership;
    const changedLogs = proposals.limitChanges.watch();
    // Limits may change, on this or another leader, while the start offsets are
    // computed.
    const isCurrent = (id: LogId) => {
      if (isRetentionPaused(sections.logs, id)) return false;
      // A command that changes a whole topic names only its first log.
      const firstId = sections.topics.findByLog(id)?.topic.logIds[0] ?? id;
      return this.#knowsLimits && leadership.term === term &&
        !changedLogs.has(id) && !changedLogs.has(firstId);
    };
    if (!sections.isSuspended) await this.#deleteExpiredLogs(isCurrent);
    await this.#trimExpired(await this.#findExpiries(), isCurrent);
    await this.#streamBases.releaseUnused(this.#parts.commands);
  }

  /** Deletes the logs whose lifetime has expired. */
  async #deleteExpiredLogs(isCurrent: (id: LogId) => boolean): Promise<void> {
    const { sections: { logs }, expiryClock, commands } = this.#parts;
    // An append may have extended the lifetime of a log since the scan visited it.
    const isExpired = ({ id }: LogState): boolean => {
      const log = logs.get(id);
      return log !== undefined && hasExpired(log, expiryClock);
    };
    const candidates = await this.#slicer.run(logs.findBySettings(mayExpire));
    const expiredLogs = await this.#slicer.run(
      filterInSteps(candidates, isExpired),
    );
    for (const log of expiredLogs) {
      const { id } = log;
      if (!isCurrent(id) || !isExpired(log)) continue;
      await execute(commands, { kind: "delete", id }).catch(ignoreDeleted);
    }
  }

  async #findExpiries(): Promise<Expiry[]> {
    const { logs, cursors } = this.#parts.sections;
    const expiries: Expiry[] = [];
    for (const byLog of [this.#lastAgeCheckMs, this.#keptExcessBytes]) {
      if (byLog.size > 2 * logs.size) byLog.clear();
    }
    const holding = await this.#slicer.run(
      filterInSteps(
        [...cursors.values()],
        ({ holdBytesMax }) => holdBytesMax > 0,
      ),
    );
    const holdingCursorsByLog = await this.#slicer.run(
      groupInSteps(holding, ({ logId }) => logId),
    );
    for (
      const id of logs.scanNonEmptyLogs((log) => this.#mayBeOverLimit(log))
    ) {
      await this.#slicer.yieldIfDue();
      this.#examinedCount += 1;
      if (!this.#knowsLimits) throw notLeaderError(undefined);
      const log = id === undefined ? undefined : logs.get(id);
      if (log === undefined) continue;
      // Records whose age or size cannot be read are kept.
      const expiry = await this.#findExpiry(
        log,
        holdingCursorsByLog.get(log.id) ?? [],
      ).catch(ignoreRejection);
      if (expiry) expiries.push(expiry);
    }
    return expiries;
  }

  /** Returns the new start offset of a log, or undefined if it keeps all records. */
  async #findExpiry(
    log: LogState,
    cursors: readonly CursorState[],
  ): Promise<Expiry | undefined> {
    const { id } = log;
    // Each of these can end without an append, and make records expire.
    const isProvisional = cursors.length > 0 || !this.#knowsSizes ||
      this.#parts.sections.transactions.getStableOffset(id) <= log.startOffset;
    this.#keptExcessBytes.delete(id);
    const startOffset = await this.#computeStartOffset(log, cursors);
    if (startOffset > log.startOffset) return { id, startOffset };
    const excessBytes = log.sizeBytes -
      effectiveLimits(log, this.#limits).bytesMax;
    if (excessBytes <= 0) return undefined;
    await this.#correctSize(id);
    if (!isProvisional) this.#keptExcessBytes.set(id, excessBytes);
    return undefined;
  }

  /**
   * Reports whether a log may exceed its limits. This cheap test reads no
   * records and rules out most logs.
   */
  #mayBeOverLimit({ id, settings, sizeBytes }: LogSummary): boolean {
    const { bytesMax, ageMaxMs } = effectiveLimits(settings, this.#limits);
    if (settings.labels.has(PAUSE_LABEL)) return false;
    const excessBytes = sizeBytes - bytesMax;
    if (excessBytes > 0 && excessBytes !== this.#keptExcessBytes.get(id)) {
      return true;
    }
    if (ageMaxMs === Infinity) return false;
    const checkedMs = this.#lastAgeCheckMs.get(id) ?? -Infinity;
    return this.#checkStartedMs - checkedMs >=
      AGE_CHECK_INTERVAL_FRACTION * ageMaxMs;
  }

  /**
   * Returns the start offset that a log's limits require, taking into account
   * the cursors that hold records back from deletion. It is at most the stable
   * offset, because no reader has been able to read the later records.
   */
  async #computeStartOffset(
    log: LogState,
    cursors: readonly CursorState[],
  ): Promise<Offset> {
    const { reader, sections } = this.#parts;
    const { id, startOffset } = log;
    const limits = effectiveLimits(log, this.#limits);
    this.#lastAgeCheckMs.set(id, this.#checkStartedMs);
    const offsetAtTime = async (timeMs: number): Promise<number> => {
      try {
        return await whenWarm(() => reader.offsetAtTime(id, timeMs));
      } catch (error) {
        // Records whose age is unknown are kept.
        if (isProglogError(error, "unavailable")) return startOffset;
        throw error;
      }
    };
    const limitOffset = await computeStartOffset(log, {
      limits,
      nowMs: this.#parts.expiryClock.nowMs(limits.ageMaxMs),
      cursors,
      queues: sections.queues.listByLog(id),
      records: { offsetAtTime, newest: (bytes) => reader.newest(id, bytes) },
    });
    const stableOffset = sections.transactions.getStableOffset(id);
    return offset(Math.min(limitOffset, stableOffset));
  }

  /**
   * Trims each log to its new start offset, and reports the deleted records.
   */
  async #trimExpired(
    expiries: Expiry[],
    isCurrent: (id: LogId) => boolean,
  ): Promise<void> {
    const { sections: { logs }, options, commands } = this.#parts;
    const deleted: ExpiredRecords[] = [];
    const trimLog = async (expiry: Expiry): Promise<void> => {
      const { id, startOffset: toOffset } = expiry;
      const log = logs.get(id);
      if (log === undefined || toOffset <= log.startOffset) return;
      if (isCurrent(id) && this.#streamBases.appliesTo(id)) {
        if (!await this.#streamBases.saveOrDefer(commands, id, toOffset)) {
          return;
        }
      }
      if (!isCurrent(id)) return;
      const applied = this.#proposeTrim(commands, expiry);
      // The limits may change during the wait, so the checks are repeated.
      if (isCold(applied)) {
        return await applied.cold.then(() => trimLog(expiry));
      }
      await applied;
      const { name, startOffset: fromOffset, nextOffset } = log;
      const hasOwnLimit = log.retentionBytes !== undefined ||
        log.retentionMs !== undefined;
      const by = hasOwnLimit ? "log" : "agent";
      deleted.push({ log: name, fromOffset, toOffset, nextOffset, by });
      await this.#correctSize(id);
    };
    try {
      while (expiries.length > 0) {
        const batch = expiries.splice(0, TRIMS_IN_FLIGHT_MAX);
        await Promise.all(
          batch.map((expiry) => trimLog(expiry).catch(ignoreDeleted)),
        );
      }
    } finally {
      options.watcher.recordsExpired?.(deleted);
    }
  }

  /**
   * Proposes a trim synchronously, and returns a promise that resolves when it
   * is applied on this node. Returns `Cold` and proposes nothing if finding the
   * first live entry would block on disk I/O.
   */
  #proposeTrim(
    executor: Executor,
    { id, startOffset }: Expiry,
  ): Promise<void> | Cold {
    const firstIndex = this.#parts.log.withoutBlocking(() =>
      this.#findFirstLiveIndex(id, startOffset)
    );
    if (isCold(firstIndex)) return firstIndex;
    return execute(executor, { kind: "trim", id, startOffset, firstIndex });
  }

  /**
   * Returns a lower bound on the index of the entry that holds the record at
   * `start`, or 0 if this node cannot determine one. All nodes use it to decide
   * which segments to drop.
   */
  #findFirstLiveIndex(logId: LogId, start: Offset): number {
    const { log, sections, missing, reader } = this.#parts;
    const range = sections.logs.locate(logId, start);
    if (range === undefined || start >= range.endOffset) return 0;
    if (reader.isResetting || missing.includes(logId, start)) return 0;
    if (this.#parts.manifests.current.findExtent(logId, start)) return 0;
    const query = {
      logId,
      offset: start,
      fromIndex: logIndex(range.firstIndex),
      limitIndex: logIndex(range.lastIndex + 1),
    };
    const segmentStartIndex = log.records.findSegmentFirstIndex(query);
    const firstDamagedIndex = log.damage.firstFrom(
      sections.isSuspended ? 0 : range.firstIndex,
    );
    const mayBeDamaged =
      firstDamagedIndex < (segmentStartIndex ?? range.lastIndex + 1);
    return mayBeDamaged && !isReadable(log, query)
      ? firstDamagedIndex
      : segmentStartIndex ?? 0;
  }

  /** Corrects the estimated size of a log in the replicated state. */
  async #correctSize(id: LogId): Promise<void> {
    const { sections: { logs }, reader } = this.#parts;
    if (!this.#knowsSizes) return;
    const { sizeBytes = 0, startOffset } = logs.get(id) ?? {};
    const { bytes } = await reader.newest(id, Infinity);
    // A concurrent trim makes the measured size stale. That trim corrects the
    // size itself.
    if (logs.get(id)?.startOffset !== startOffset) return;
    const deltaBytes = bytes - sizeBytes;
    if (Math.abs(deltaBytes) <= SIZE_ESTIMATE_TOLERANCE * bytes) return;
    await execute(this.#parts.commands, {
      kind: "adjust_size",
      id,
      deltaBytes,
    });
  }
}

/** Executes a command, and throws if it is rejected. */
async function execute(executor: Executor, command: LogCommand): Promise<void> {
  const bytes = encodeLogCommand(command);
  const result = await executor.execute({ section: LOGS, bytes });
  if (!result.ok) throw new ProglogError(result.reason, result.message);
}

/** Ignores the error of a command for a log that was deleted meanwhile. */
function ignoreDeleted(error: unknown): void {
  if (!isProglogError(error, "not_found")) throw error;
}

/** Ignores an expected failure. The next check retries. */
function ignoreRejection(error: unknown): void {
  if (!isProglogError(error)) throw error;
}

/** Reports whether the log holds an undamaged copy of the record. */
function isReadable(
  log: Log,
  query: Pick<ReadRequest, "logId" | "offset" | "fromIndex" | "limitIndex">,
): boolean {
  try {
    return log.records.has(query);
  } catch (error) {
    if (!isDamageError(error)) throw error;
    return false;
  }
}
