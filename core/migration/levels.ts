/**
 * The feature levels of all releases. A level names the commands that a node must be
 * able to apply, and the rules by which it applies them (rules.ts).
 *
 * A state stores its level from level 3 on. Versions 0.1.0 and 0.2.0 have no section for
 * it, so levels 1 and 2 are inferred.
 */
import { assert } from "../assert.ts";

/** A feature level and the first version that supports it. */
export interface LevelVersion {
  readonly level: number;
  readonly version: string;
}

/** All levels in ascending order, without gaps. Existing rows must never change. */
export const LEVELS: readonly LevelVersion[] = [
  { level: 1, version: "0.1.0" },
  { level: 2, version: "0.2.0" },
  { level: 3, version: "0.3.0" },
  { level: 4, version: "0.4.0" },
  { level: 5, version: "0.5.0" },
  { level: 6, version: "0.6.0" },
  { level: 7, version: "0.6.0" },
  { level: 8, version: "0.6.0" },
  { level: 9, version: "0.6.0" },
  { level: 10, version: "0.7.0" },
  { level: 11, version: "0.7.0" },
  { level: 12, version: "0.7.0" },
  { level: 13, version: "0.7.0" },
  { level: 14, version: "0.8.0" },
  { level: 15, version: "0.9.0" },
  { level: 16, version: "0.10.0" },
];

/** The level that any command of the queues section implies. */
export const QUEUES_LEVEL = 2;

/** Returns a level with the first version that supports it. */
export function getLevelVersion(level: number): LevelVersion {
  const row = LEVELS[level - 1];
  assert(row !== undefined, `No release has level ${level}`);
  return row;
}

/**
 * Returns the level of a state that stores none. Version 0.2.0 forgets its use of the
 * queues section when the last queue is deleted, so later versions also recorded level 2
 * in a label of the default log. That label may instead hold "new:N", the level that a
 * new cluster was about to reach, which implies nothing.
 */
export function inferUnstoredLevel(
  { hasUsedQueues, label }: {
    readonly hasUsedQueues: boolean;
    readonly label: string | undefined;
  },
): LevelVersion {
  const hasQueues = hasUsedQueues || label === `${QUEUES_LEVEL}`;
  return getLevelVersion(hasQueues ? QUEUES_LEVEL : 1);
}

/**
 * Returns the level of a node whose gossip tags state none. Version 0.2.0 announces only
 * its version, and 0.1.0 announces neither.
 */
export function inferUnannouncedLevel(version: string | undefined): number {
  return version === undefined ? 1 : QUEUES_LEVEL;
}
