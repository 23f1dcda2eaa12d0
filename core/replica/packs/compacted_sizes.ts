/**
 * Corrects the sizes of logs in the replicated state after a job has removed
 * superseded or aborted records. The work follows from the manifest, so a new leader
 * completes the corrections that its predecessor did not make.
 */
import { encodeLogCommand } from "../../cluster/logs/log_commands.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { summarizeProgress } from "../../pack/compaction/progress.ts";
import { Manifest } from "../../pack/manifest.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import { LOGS } from "../../cluster/section_tags.ts";

/** Maximum number of corrections in flight. */
const CORRECTIONS_IN_FLIGHT_MAX = 256;
/** The relative error in a log's size below which no correction is proposed. */
const SIZE_TOLERANCE = 0.01;
/** The number of measurements per log. Retention may correct it concurrently. */
const MEASUREMENTS_MAX = 2;

/** The dependencies of `CompactedSizes`. */
export interface CompactedSizesParts {
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly commands: TaskCommands;
  readonly reader: Pick<ReplicaReader, "newest">;
}

/** Keeps the sizes of compacted logs accurate while this node is the leader. */
export class CompactedSizes {
  readonly #parts: CompactedSizesParts;
  /** The last manifest whose logs were examined. */
  #manifest = new Manifest();
  /** The logs whose size could not be measured for `#manifest`. */
  #failedIds: readonly LogId[] = [];

  constructor(parts: CompactedSizesParts) {
    this.#parts = parts;
  }

  /** Corrects the logs that may have lost records since the last call. */
  async correct(pause: Pause): Promise<void> {
    const manifest = this.#parts.manifests.current;
    if (manifest.name === this.#manifest.name) return;
    const ids = [...await this.#listChangedLogs(manifest, pause)];
    const failedIds: LogId[] = [];
    const correctLog = (id: LogId): Promise<void> =>
      this.#correctLog(id).catch((error) => {
        if (!isProglogError(error)) throw error;
        // A log that cannot be measured must not delay the next job.
        failedIds.push(id);
      });
    for (let at = 0; at < ids.length; at += CORRECTIONS_IN_FLIGHT_MAX) {
      await pause();
      await Promise.all(
        ids.slice(at, at + CORRECTIONS_IN_FLIGHT_MAX).map(correctLog),
      );
    }
    this.#manifest = manifest;
    this.#failedIds = failedIds;
  }

  async #listChangedLogs(
    { tables }: Manifest,
    pause: Pause,
  ): Promise<Set<LogId>> {
    const step = pausePeriodically(pause);
    const ids = new Set(this.#failedIds);
    const changes = this.#manifest.tables.logs.diff(tables.logs);
    for (const { before, after } of changes) {
      await step();
      if (after === undefined) continue;
      const aborted = this.#parts.sections.transactions.logs.get(after.logId)
        ?.aborted.findFrom(before?.endOffset ?? 0);
      if (aborted && aborted.from < after.endOffset) ids.add(after.logId);
      if (after.compaction === undefined) continue;
      const isSame = before?.compaction !== undefined &&
        summarizeProgress(before.compaction) ===
          summarizeProgress(after.compaction);
      if (!isSame) ids.add(after.logId);
    }
    return ids;
  }

  async #correctLog(id: LogId): Promise<void> {
    const { sections: { logs }, reader, commands } = this.#parts;
    for (let n = 0; n < MEASUREMENTS_MAX; n++) {
      const before = logs.get(id);
      if (before === undefined) return;
      const { bytes } = await reader.newest(id, Infinity);
      // A concurrent trim corrects the size itself.
      if (logs.startOffset(id) !== before.startOffset) return;
      const deltaBytes = bytes - before.sizeBytes;
      if (Math.abs(deltaBytes) <= SIZE_TOLERANCE * bytes) return;
      const command = encodeLogCommand({ kind: "adjust_size", id, deltaBytes });
      const result = await commands.execute({ section: LOGS, bytes: command });
      if (!result.ok) return;
    }
  }
}
