/**
 * Removes aborted ranges from the replicated state once their records are deleted,
 * or omitted from packs that every member has installed. A node with an older
 * manifest can neither read nor pack those offsets until it installs a later one.
 */
import type { Sections } from "../../cluster/sections.ts";
import { encodeTransactionCommand } from "../../cluster/transactions/commands.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { TRANSACTION_RANGE_COUNT_MAX } from "../../limits.ts";
import type { Log } from "../../log/log.ts";
import { Manifest } from "../../pack/manifest.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";

/** Maximum number of logs in one command. Each takes up to 13 bytes. */
const COMMAND_LOGS_MAX = 4_096;
/** The number of aborted ranges from which their removal is urgent. */
const URGENT_RANGE_COUNT = TRANSACTION_RANGE_COUNT_MAX / 4;

/** The dependencies of `AbortedRangeCollector`. */
export interface AbortedRangeCollectorParts {
  readonly log: Pick<Log, "activeIndex">;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly reports: StorageReports;
  readonly commands: TaskCommands;
}

/** Proposes the `forget` commands of a leader. */
export class AbortedRangeCollector {
  readonly #parts: AbortedRangeCollectorParts;
  /**
   * The manifest that the members had yet to install at the last run. Under load
   * they never have the current one.
   */
  #awaited: Manifest | undefined;

  constructor(parts: AbortedRangeCollectorParts) {
    this.#parts = parts;
  }

  /** The last entry that should be packed so that ranges can be removed, or 0. */
  get wantedIndex(): number {
    return this.#isUrgent ? this.#parts.log.activeIndex - 1 : 0;
  }

  /** Removes the ranges that are no longer needed. The next run retries a failure. */
  async run(pause: Pause): Promise<void> {
    const { sections: { transactions, restored }, commands } = this.#parts;
    if (transactions.abortedRangeCount === 0 || restored.isInProgress) {
      this.#awaited = undefined;
      return;
    }
    const ends = await this.#listEnds(this.#takeInstalledManifest(), pause);
    try {
      while (ends.length > 0) {
        await commands.execute(encodeTransactionCommand({
          kind: "forget",
          ends: ends.splice(0, COMMAND_LOGS_MAX),
        }));
      }
    } catch (error) {
      // A command that a full disk rejects must not delay the job that frees space.
      if (!isProglogError(error)) throw error;
    }
  }

  /** Returns a recent manifest that the members have installed, or an empty one. */
  #takeInstalledManifest(): Manifest {
    const { manifests, reports } = this.#parts;
    const { current } = manifests;
    // A member that is down must not stop all transactions at the limit of ranges.
    const installed = [current, this.#awaited ??= current].find(({ name }) =>
      this.#isUrgent
        ? reports.hasMajorityInstalled(name)
        : reports.haveAllInstalled(name)
    );
    if (installed === undefined) return new Manifest();
    this.#awaited = current;
    return manifests.resolve(installed);
  }

  /** Returns the logs that have a range to remove, each with its first unpacked offset. */
  async #listEnds(
    manifest: Manifest,
    pause: Pause,
  ): Promise<{ logId: LogId; offset: number }[]> {
    const { transactions, logs } = this.#parts.sections;
    const step = pausePeriodically(pause);
    const ends = [];
    for (const [logId, { aborted, firstOpenOffset }] of transactions.logs) {
      await step();
      const firstEnd = aborted.findFrom(0)?.end ?? Infinity;
      // The command keeps a range that ends its log.
      if (firstEnd >= (logs.nextOffset(logId) ?? 0)) continue;
      const offset = Math.min(
        Math.max(manifest.getEndOffset(logId), logs.startOffset(logId)!),
        firstOpenOffset,
      );
      if (firstEnd <= offset) ends.push({ logId, offset });
    }
    return ends;
  }

  get #isUrgent(): boolean {
    const { abortedRangeCount } = this.#parts.sections.transactions;
    return abortedRangeCount >= URGENT_RANGE_COUNT;
  }
}
