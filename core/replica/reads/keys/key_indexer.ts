/**
 * Connects the key index to a replica, and extends it in the background for the
 * compacted logs. A lookup then has to index only the last few records itself.
 */
import { isCompacted } from "../../../cluster/logs/compaction_settings.ts";
import { whenWarm } from "../../../cold_read.ts";
import { isProglogError } from "../../../errors.ts";
import { type LogId, logIndex } from "../../../ids.ts";
import { getKeyBytes, PACK_LIMITS } from "../../../pack/limits.ts";
import type { Pause } from "../../../pack/run.ts";
import { stoppingError } from "../../errors.ts";
import { createPause } from "../../tasks/pacer.ts";
import type { ReplicaReader } from "../reader.ts";
import type { Recovered } from "../../stored/recover.ts";
import type { Task, TaskScheduler } from "../../tasks/scheduler.ts";
import type { ReplicaOptions } from "../../types.ts";
import {
  ignoreReadError,
  type IndexedState,
  UnpackedKeys,
} from "./unpacked_keys.ts";

/** The number of bytes of `PackLimits.keyBytes` per row of a table. */
const KEY_BYTES_PER_ROW = 64;
/** The size of a log's unindexed records that is left to lookups, in pack blocks. */
const BACKLOG_BLOCKS_MAX = 2;
/** The delay of a run after appends, which lets it read larger batches. */
const WAKE_DELAY_MS = 250;
/** The urgency of the task. It lets the task use about a fifth of a busy event loop. */
const URGENCY = 0.5;

/** The dependencies of the key index. */
export interface KeyIndexParts
  extends Pick<Recovered, "log" | "sections" | "pendingEntries" | "manifests"> {
  readonly options: ReplicaOptions;
}

/** Returns the key index of a replica. Its limits follow from those of packs. */
export function createKeyIndex(parts: KeyIndexParts): UnpackedKeys {
  const { disk, directory, random, packs, watcher } = parts.options;
  const limits = packs?.limits ?? PACK_LIMITS;
  const rowCount = Math.ceil(getKeyBytes(limits) / KEY_BYTES_PER_ROW);
  return new UnpackedKeys({
    disk,
    directory,
    random,
    limits: { rowCount, sourceBytes: limits.jobBytes, hashMask: 0xffff_ffff },
    state: toIndexedState(parts),
    pause: () => parts.options.timeSlicer.yieldIfDue(),
    warn: (error) =>
      watcher.warn?.(
        "cannot use a file of the key index; lookups may be slow",
        error,
      ),
  });
}

function toIndexedState(
  { log, sections, pendingEntries, manifests }: KeyIndexParts,
): IndexedState {
  return {
    get applied() {
      return pendingEntries.applied;
    },
    get firstIndex() {
      return log.firstIndex;
    },
    get resetIndex() {
      return sections.storage.resetIndex;
    },
    get erasureIndex() {
      return sections.storage.erasure.index;
    },
    findTerm: (index) =>
      whenWarm(() => log.withoutBlocking(() => log.termAt(logIndex(index)))),
    getUnpackedOffset: (logId) =>
      Math.max(
        sections.logs.startOffset(logId) ?? Infinity,
        manifests.current.getEndOffset(logId),
      ),
  };
}

/** The dependencies of `KeyIndexer`. */
export interface KeyIndexerParts
  extends Pick<KeyIndexParts, "options" | "sections" | "pendingEntries"> {
  readonly tasks: TaskScheduler;
  readonly reader: ReplicaReader;
  readonly unpackedKeys: UnpackedKeys;
}

/** The background task that maintains the key index. */
export class KeyIndexer {
  readonly #parts: KeyIndexerParts;
  readonly #task: Task;
  readonly #backlogBytesMax: number;
  readonly #stopping = new AbortController();
  /** The size of all applied entries when the last run began. */
  #appliedBytes = 0;
  #pauseCount = 0;

  constructor(parts: KeyIndexerParts) {
    const { blockBytes } = parts.options.packs?.limits ?? PACK_LIMITS;
    this.#parts = parts;
    this.#backlogBytesMax = BACKLOG_BLOCKS_MAX * blockBytes;
    this.#task = parts.tasks.add({
      name: "key index",
      run: () => this.#run().catch(ignoreReadError),
      isDue: () => !parts.reader.isResetting,
      getProgress: () => this.#pauseCount,
    });
    this.#task.wake(WAKE_DELAY_MS);
  }

  /** Schedules a run if enough entries have been applied since the last one. */
  noteApplied(): void {
    const newBytes = this.#parts.pendingEntries.appliedBytes -
      this.#appliedBytes;
    if (newBytes >= this.#backlogBytesMax) this.#task.wake(WAKE_DELAY_MS);
  }

  /** Stops the task, and closes the index. */
  async stop(): Promise<void> {
    this.#stopping.abort(stoppingError());
    await this.#task.stop();
    await this.#parts.unpackedKeys.close();
  }

  async #run(): Promise<void> {
    const { sections, pendingEntries, unpackedKeys } = this.#parts;
    const pause = this.#createPause();
    this.#appliedBytes = pendingEntries.appliedBytes;
    await unpackedKeys.maintain();
    const ids = sections.logs.scanNonEmptyLogs(({ settings, sizeBytes }) =>
      sizeBytes >= this.#backlogBytesMax && isCompacted(settings)
    );
    for (const id of ids) {
      await pause();
      if (id !== undefined && this.#isBehind(id)) await this.#extend(id, pause);
    }
    await unpackedKeys.maintain();
  }

  /** Reports whether the estimated size of a log's unindexed records is too large. */
  #isBehind(id: LogId): boolean {
    const { sections, reader, unpackedKeys } = this.#parts;
    const count = reader.stableOffset(id) - unpackedKeys.getEndOffset(id);
    const log = count > 0 ? sections.logs.get(id) : undefined;
    if (log === undefined || sections.isSuspended) return false;
    const recordBytes = log.sizeBytes /
      reader.countRecords(id, log.startOffset);
    return count * recordBytes >= this.#backlogBytesMax;
  }

  async #extend(id: LogId, pause: Pause): Promise<void> {
    const { reader, unpackedKeys } = this.#parts;
    try {
      await unpackedKeys.extend(
        {
          id,
          stableOffset: reader.stableOffset(id),
          read: (request) => reader.readUnmetered(id, request),
        },
        { signal: this.#stopping.signal, pause },
      );
    } catch (error) {
      // The log tracks its damage, and a lookup that needs the records reports the
      // error. It must not keep other logs from being indexed.
      if (!isProglogError(error)) throw error;
    }
  }

  #createPause(): Pause {
    const { options: { clock, scheduler }, pendingEntries } = this.#parts;
    return createPause({
      clock,
      scheduler,
      getAppendedBytes: () => pendingEntries.appliedBytes,
      getUrgency: () => URGENCY,
      check: () => {
        this.#pauseCount += 1;
        this.#stopping.signal.throwIfAborted();
      },
    });
  }
}
