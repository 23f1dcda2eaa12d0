/**
 * Defines the feature levels and the rules for changing a cluster's level. A
 * level determines which commands a node must be able to apply. It is raised
 * when a feature is first used and never decreases. An operator can pin the
 * level, which sets an upper limit on it. feature_state.ts stores the level,
 * and core/replica/feature_gate.ts enforces the rules on the leader.
 */
import { ProglogError } from "../errors.ts";
import { CONSUMER_GROUPS } from "./consumer_groups.ts";
import { QUEUES } from "./queues.ts";
import type { SectionTag } from "./replicated_state.ts";
import { STORAGE } from "./storage_state.ts";
import { TOPICS } from "./topic_commands.ts";

/** A feature level and the first version that supports it. */
export interface LevelVersion {
  readonly level: number;
  readonly version: string;
}

/** A feature that older versions cannot apply. */
export interface Feature extends LevelVersion {
  /** The feature's name, as it appears in the message "Cannot use ...". */
  readonly name: string;
  /**
   * The section of the replicated state that the feature added, if any. Its
   * commands require this level.
   */
  readonly section?: SectionTag;
}

/**
 * All features in ascending order of level. Existing rows must never change.
 */
export const FEATURES = {
  logs: { level: 1, version: "0.1.0", name: "logs" },
  queues: { level: 2, version: "0.2.0", name: "work queues", section: QUEUES },
  jobHistory: { level: 3, version: "0.3.0", name: "the history of jobs" },
  packs: { level: 4, version: "0.4.0", name: "packs", section: STORAGE },
  topics: { level: 5, version: "0.5.0", name: "topics", section: TOPICS },
  consumerGroups: {
    level: 5,
    version: "0.5.0",
    name: "consumer groups",
    section: CONSUMER_GROUPS,
  },
  archiveFork: { level: 6, version: "0.6.0", name: "a new archive prefix" },
  manifestParts: { level: 6, version: "0.6.0", name: "manifests with parts" },
  lostPacks: { level: 6, version: "0.6.0", name: "the acceptance of a loss" },
} as const satisfies Readonly<Record<string, Feature>>;

/** The highest level that this version supports. */
export const SUPPORTED_LEVEL: number = Math.max(
  ...Object.values(FEATURES).map(({ level }) => level),
);

/** The feature level that a member supports, as known to the leader. */
export interface MemberSupport {
  readonly name: string;
  /** The level that the member last announced; undefined if it is unknown. */
  readonly supportedLevel: number | undefined;
  /**
   * Whether the member is running, which means that its announced level is
   * current.
   */
  readonly isUp: boolean;
}

/**
 * Returns an error if the level cannot be raised to that of `feature`, or
 * undefined if it can. `pin` is the upper limit set by an operator, if any.
 */
export function checkLevelIncrease(
  feature: Feature,
  { pin, members }: {
    readonly pin: number | undefined;
    readonly members: readonly MemberSupport[];
  },
): ProglogError | undefined {
  const { name, level, version } = feature;
  const action = `Cannot use ${name} (feature level ${level})`;
  if (pin !== undefined && pin < level) {
    return new ProglogError(
      "invalid_argument",
      `${action}: the cluster is pinned at level ${pin}`,
      { details: { kind: "feature_pinned" } },
    );
  }
  const outdated = members.filter(({ supportedLevel = level }) =>
    supportedLevel < level
  );
  if (outdated.length > 0) {
    const verbForm = outdated.length === 1 ? "runs" : "run";
    // The error is retryable, so a queue worker that starts during a rolling
    // upgrade waits for the upgrade to complete.
    return new ProglogError(
      "unavailable",
      `${action}: ${
        joinNames(outdated)
      } ${verbForm} a version before ${version}`,
      { details: { kind: "feature_unsupported" }, outcome: "not_done" },
    );
  }
  // Version 0.2.0 allowed creating the first queue while a member was down, so
  // this is still allowed.
  if (level <= FEATURES.queues.level) return undefined;
  const unconfirmed = members.filter(({ supportedLevel, isUp }) =>
    supportedLevel === undefined || !isUp
  );
  if (unconfirmed.length === 0) return undefined;
  const verbForm = unconfirmed.length === 1 ? "is" : "are";
  return new ProglogError(
    "unavailable",
    `${action}: ${
      joinNames(unconfirmed)
    } ${verbForm} down, and every member must confirm that it runs ${version} or later`,
    { details: { kind: "feature_unconfirmed" }, outcome: "not_done" },
  );
}

/**
 * Returns an error if the cluster cannot be pinned at level `pin`, or undefined
 * if it can.
 */
export function checkPin(
  pin: number,
  { level, supportedLevel }: {
    readonly level: number;
    readonly supportedLevel: number;
  },
): ProglogError | undefined {
  if (pin >= level && pin <= supportedLevel) return undefined;
  const reason = pin < level
    ? `the cluster is already at level ${level}, and the level never falls`
    : `the leader's version supports levels up to ${supportedLevel}`;
  return new ProglogError(
    "invalid_argument",
    `Cannot pin the feature level at ${pin}: ${reason}`,
    { details: { kind: "feature_pin_range" } },
  );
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

function joinNames(members: readonly MemberSupport[]): string {
  return members.map(({ name }) => name).sort().join(", ");
}
