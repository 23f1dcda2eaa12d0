/**
 * Corrects the sizes of logs in the replicated state after compaction has removed
 * records. The work follows from the manifest, so a new leader completes the
 * corrections that its predecessor did not make.
 */
import { encodeLogCommand } from "../../cluster/log_commands.ts";
import { LOGS } from "../../cluster/logs.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { summarizeProgress } from "../../pack/compaction/progress.ts";
import { LOGS_PER_PAUSE } from "../../pack/manifest.ts";
import type { Pause } from "../../pack/run.ts";
import type { FeatureGate } from "../feature_gate.ts";
import type { ReplicaReader } from "../reader.ts";
import type { ManifestStore } from "./manifest_store.ts";

/** Maximum number of corrections in flight. */
const CORRECTIONS_IN_FLIGHT_MAX = 256;
/** The relative error of a size that is not worth a command. */
const SIZE_TOLERANCE = 0.01;
/** The number of measurements per log. Retention may correct it concurrently. */
const MEASUREMENTS_MAX = 2;

/** The dependencies of `CompactedSizes`. */
export interface CompactedSizesParts {
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly featureGate: FeatureGate;
  readonly reader: Pick<ReplicaReader, "newest">;
}

/** Keeps the sizes of compacted logs accurate while this node is the leader. */
export class CompactedSizes {
  readonly #parts: CompactedSizesParts;
  /** The name of the last manifest whose logs were examined. */
  #manifestName = "";
  /** A summary of each log's progress when its size was last corrected. */
  #corrected = new Map<LogId, string>();

  constructor(parts: CompactedSizesParts) {
    this.#parts = parts;
  }

  /** Corrects the logs whose compaction has advanced since the last call. */
  async correct(pause: Pause): Promise<void> {
    const manifest = this.#parts.manifests.current;
    if (manifest.name === this.#manifestName) return;
    const corrected = new Map<LogId, string>();
    const inFlight: Promise<unknown>[] = [];
    let count = 0;
    for (const [logId, { compaction }] of manifest.logs) {
      if (++count % LOGS_PER_PAUSE === 0) await pause();
      if (compaction === undefined) continue;
      const summary = summarizeProgress(compaction);
      corrected.set(logId, summary);
      if (this.#corrected.get(logId) === summary) continue;
      inFlight.push(
        this.#correctLog(logId).catch((error) => {
          if (!isProglogError(error)) throw error;
          // A log that cannot be measured must not delay the next job.
          corrected.delete(logId);
        }),
      );
      if (inFlight.length < CORRECTIONS_IN_FLIGHT_MAX) continue;
      await Promise.all(inFlight.splice(0));
    }
    await Promise.all(inFlight);
    this.#corrected = corrected;
    this.#manifestName = manifest.name;
  }

  async #correctLog(id: LogId): Promise<void> {
    const { sections: { logs }, reader, featureGate } = this.#parts;
    for (let n = 0; n < MEASUREMENTS_MAX; n++) {
      const before = logs.get(id);
      if (before === undefined) return;
      const { bytes } = await reader.newest(id, Infinity);
      // A concurrent trim corrects the size itself.
      if (logs.startOffset(id) !== before.startOffset) return;
      const deltaBytes = bytes - before.sizeBytes;
      if (Math.abs(deltaBytes) <= SIZE_TOLERANCE * bytes) return;
      const command = encodeLogCommand({ kind: "adjust_size", id, deltaBytes });
      const result = await featureGate.execute({
        section: LOGS,
        bytes: command,
      });
      if (!result.ok) return;
    }
  }
}
