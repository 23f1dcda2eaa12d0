/** Derives the progress of a rolling upgrade from a snapshot, for `status` and a drain. */
import { majority } from "../../core/raft/quorum.ts";
import { type ClusterSnapshot, isVoter } from "./cluster_snapshot.ts";

/** An upgrade in which some voters run a release above the cluster's feature level. */
export interface RollingUpgrade {
  /** The level that the upgraded voters need in order to lead. */
  readonly targetLevel: number;
  /** The pin, if it forbids that level. */
  readonly blockingPin: number | undefined;
  /** The only responding voter of the older release, if the others are a majority. */
  readonly lastOlder: string | undefined;
}

/** Returns the upgrade that is in progress, if any. */
export function findRollingUpgrade(
  { nodes, featureLevel }: ClusterSnapshot,
): RollingUpgrade | undefined {
  const voters = nodes.filter(isVoter);
  const running = voters.filter(({ status }) => status !== undefined);
  const targetLevel = Math.max(
    ...running.map(({ supportedLevel = 0 }) => supportedLevel),
  );
  const older = running.filter(({ supportedLevel = targetLevel }) =>
    supportedLevel < targetLevel
  );
  if (featureLevel === undefined || older.length === 0) return undefined;
  const { level, pinnedLevel } = featureLevel;
  if (level >= targetLevel) return undefined;
  const isLast = older.length === 1 && running.length > majority(voters.length);
  return {
    targetLevel,
    blockingPin: pinnedLevel > 0 && pinnedLevel < targetLevel
      ? pinnedLevel
      : undefined,
    lastOlder: isLast ? older[0]!.name : undefined,
  };
}
