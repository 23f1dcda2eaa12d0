/**
 * Delays compaction while a backup reads compacted logs, because it could replace their
 * records with parts of later transactions. A job that is already running is harmless:
 * its input was packed before the backup began.
 */
import type { Sections } from "../../cluster/sections.ts";
import type { CompactionTask } from "../../pack/compaction/compactor.ts";
import { COMPACTION_DELAY_MAX_MS } from "../health/backup_leases.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";

/** The fraction of a deadline that a delay may use. Compaction is due after half of it. */
const DEADLINE_FRACTION = 1 / 4;

/** The dependencies of `CompactionDelay`. */
export interface CompactionDelayParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly sections: Pick<Sections, "storage" | "topics">;
  readonly reports: Pick<StorageReports, "mayHaveBackup">;
}

/** The leader's bounded delay of compaction. */
export class CompactionDelay {
  readonly #parts: CompactionDelayParts;
  /** The monotonic time since which tasks have been due during backups. */
  #sinceMs: number | undefined;
  #isActive = false;

  constructor(parts: CompactionDelayParts) {
    this.#parts = parts;
  }

  /** Whether the last selection has delayed a task. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Returns the due tasks that may run now. A shortage of disk space ends the delay. */
  select(
    tasks: readonly CompactionTask[],
    { isSpaceShort }: { readonly isSpaceShort: boolean },
  ): readonly CompactionTask[] {
    const { options: { clock }, reports } = this.#parts;
    const nowMs = clock.monotonicMs();
    const isWanted = tasks.length > 0 && !isSpaceShort && reports.mayHaveBackup;
    // Overlapping backups share one bound, so that they cannot starve compaction.
    this.#sinceMs = isWanted ? this.#sinceMs ?? nowMs : undefined;
    const delayMs = nowMs - (this.#sinceMs ?? nowMs);
    const selected = isWanted
      ? tasks.filter((task) => delayMs >= this.#getDelayMaxMs(task))
      : tasks;
    this.#isActive = selected.length < tasks.length;
    return selected;
  }

  #getDelayMaxMs({ logId, lagMs }: CompactionTask): number {
    const { storage, topics } = this.#parts.sections;
    const lagMaxMs =
      topics.findByLog(logId)?.topic.settings.compactionLagMaxMs ?? Infinity;
    const deadlineMs = Math.min(
      storage.settings.eraseWithinMs,
      lagMaxMs - lagMs,
    );
    return Math.min(COMPACTION_DELAY_MAX_MS, DEADLINE_FRACTION * deadlineMs);
  }
}
