/** The former gates of the feature level. They let everything pass, until their callers are gone. */
import type { Feature } from "../cluster/features/feature_levels.ts";
import type { FeatureLevelRaise } from "../cluster/features/level_raise.ts";
import type { Command } from "../cluster/replicated_state.ts";

/** A gate that is always open, because a leader writes only at the current level. */
export class FeatureGate {
  allows(_: Feature): boolean {
    return true;
  }

  planRaise(_: Feature | Command): FeatureLevelRaise | undefined {
    return undefined;
  }

  require(_: Feature): Promise<void> {
    return Promise.resolve();
  }
}
