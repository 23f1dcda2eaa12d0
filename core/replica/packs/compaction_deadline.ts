/**
 * Enforces the maximum compaction lag of topics. When half of the lag has passed,
 * each node seals the segments that hold the topic's records and asks for them to
 * be packed, and the leader compacts the topic (compaction_planner.ts). Unlike an
 * erasure, this does not compact other logs, so a short lag costs them little.
 */
import { isCompacted } from "../../cluster/logs/compaction_settings.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Log } from "../../log/log.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import type { ReplicaOptions } from "../types.ts";

/** Minimum interval between two compactions that a topic's maximum lag causes. */
const INTERVAL_MIN_MS = 15_000;

/**
 * Returns the age at which a record makes its log due for compaction. It is halfway
 * between the minimum and the maximum lag, which leaves time for the work.
 */
export function getDueAgeMs(
  { lagMs, lagMaxMs }: { readonly lagMs: number; readonly lagMaxMs: number },
): number {
  return Math.max((lagMs + lagMaxMs) / 2, lagMs + INTERVAL_MIN_MS);
}

/** The dependencies of `CompactionDeadline`. */
export interface CompactionDeadlineParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly log: Pick<Log, "firstIndex">;
  readonly sections: Pick<Sections, "logs" | "topics" | "storage">;
}

/** Tracks the entries that must leave this node's segments because of a maximum lag. */
export class CompactionDeadline {
  readonly #parts: CompactionDeadlineParts;
  #dueIndex = 0;
  /**
   * The last monotonic time at which no record with a maximum lag followed
   * `dueIndex`. After a restart it is unknown, so all such records are due.
   */
  #clearAtMs = -Infinity;

  constructor(parts: CompactionDeadlineParts) {
    this.#parts = parts;
  }

  /** The index of the last entry that is due to leave the segments, or 0. */
  get dueIndex(): number {
    return this.#dueIndex;
  }

  /** Advances `dueIndex` if later records have become due. */
  async refresh(pause: Pause): Promise<void> {
    const { options, log, sections: { logs, topics, storage } } = this.#parts;
    const nowMs = options.clock.monotonicMs();
    const fromIndex = Math.max(this.#dueIndex + 1, log.firstIndex);
    const step = pausePeriodically(pause);
    let [lastIndex, lagMaxMs] = [this.#dueIndex, Infinity];
    for (const { logIds, settings } of topics.listWithCompactionLagMax()) {
      // The periodic erasure packs the records in time for a longer lag.
      if (settings.compactionLagMaxMs >= storage.settings.eraseWithinMs) {
        continue;
      }
      for (const id of logIds) {
        await step();
        const state = logs.get(id);
        if (state === undefined || !isCompacted(state)) continue;
        if (state.lastIndex < fromIndex) continue;
        lastIndex = Math.max(lastIndex, state.lastIndex);
        lagMaxMs = Math.min(lagMaxMs, settings.compactionLagMaxMs);
      }
    }
    const isDue =
      nowMs - this.#clearAtMs >= getDueAgeMs({ lagMs: 0, lagMaxMs });
    if (isDue) this.#dueIndex = lastIndex;
    if (lastIndex === this.#dueIndex) this.#clearAtMs = nowMs;
  }
}
