/**
 * The feature levels that concern a running cluster: that of this release, and that of
 * the previous one. A level never decreases. feature_state.ts stores it,
 * core/replica/upgrade raises it, and core/migration has the earlier ones.
 */
import { LEVELS, type LevelVersion } from "../../migration/levels.ts";

export type { LevelVersion };

/** The level at which this release writes, and the highest that it can apply. */
export const CURRENT_LEVEL: LevelVersion = LEVELS.at(-1)!;

/** The number of `CURRENT_LEVEL`. */
export const SUPPORTED_LEVEL: number = CURRENT_LEVEL.level;

/** The level of the previous release, with whose nodes this one can form a cluster. */
export const PREVIOUS_RELEASE_LEVEL = 15;

/** Parses a level in a label or a gossip tag. Returns undefined if it is invalid. */
export function parseLevel(text: string | undefined): number | undefined {
  return /^[1-9]\d{0,8}$/.test(text ?? "") ? Number(text) : undefined;
}

/**
 * Returns the explanation of why a node is too old, worded to follow the node's
 * name in a message.
 */
export function describeUnsupportedLevel(
  supportedLevel: number,
  { level, version }: LevelVersion,
): string {
  return `is too old: it supports feature level ${supportedLevel}, and the cluster is at level ${level}, which needs version ${version} or later`;
}
