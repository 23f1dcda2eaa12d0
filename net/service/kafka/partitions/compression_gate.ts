/** Decides whether the feature level allows batches to be stored compressed. */
import { FEATURES } from "../../../../core/cluster/features/feature_levels.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { toFailure } from "../partition_lookup.ts";

/** The time between two attempts to raise the feature level. */
const RETRY_MS = 10_000;

/** Raises the feature level for compressed batches, without delaying a write. */
export class CompressionGate {
  #nextAttemptMs = -Infinity;

  /**
   * Reports whether a batch may be stored compressed now. If not, it tries to raise the
   * level in the background. A pin or an older member makes that fail.
   */
  tryUse({ replica, clock }: Pick<RaftGroup, "replica" | "clock">): boolean {
    if (replica.features.level >= FEATURES.compressedBatches.level) return true;
    if (clock.monotonicMs() < this.#nextAttemptMs) return false;
    this.#nextAttemptMs = Infinity;
    replica.featureGate.require(FEATURES.compressedBatches).catch(toFailure)
      .finally(() => this.#nextAttemptMs = clock.monotonicMs() + RETRY_MS);
    return false;
  }
}
