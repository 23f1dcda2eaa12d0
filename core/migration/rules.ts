/**
 * The rules by which the replicated state applies an entry, for each feature level.
 *
 * Logs and archives keep the entries of every level, and a node replays them from its
 * base or its checkpoint. Applied by later rules, an entry could have another effect
 * without any error, and two nodes would disagree. The level of a rule, and the code on
 * both of its sides, must therefore never change.
 */
import { LEVELS } from "./levels.ts";

/** The rules of one level. At the current level, all of them hold. */
export interface Rules {
  /** A command is checked against the rules on compaction, topics and names. */
  readonly checksCommands: boolean;
  /** The storage section records the entry at which a restore begins. */
  readonly marksRestores: boolean;
  /** The topics section records the time at which a log is deleted or renamed. */
  readonly recordsDeletions: boolean;
  /** A table has a headroom and a reserve above its limit. */
  readonly hasTableHeadroom: boolean;
  /** The restrictions of early_names.ts do not apply. */
  readonly allowsAllNames: boolean;
  /** Only compaction excludes queues and streams from a log. Otherwise any gaps do. */
  readonly allowsQueuesWithGaps: boolean;
  /** A lost entry may have been a command of a Kafka transaction. */
  readonly mayHaveTransactions: boolean;
  /** The labels that describe the cluster do not count against the label limits. */
  readonly exemptsClusterLabels: boolean;
  /**
   * An evicted producer leaves its epoch as a fence, and too many requests shorten
   * histories. Otherwise they evict producers, and nothing remains of those.
   */
  readonly keepsProducerFences: boolean;
  /** Large results of atomic writes are discarded before any request is evicted. */
  readonly discardsLargeResults: boolean;
  /** Idle transactional IDs are compacted. Otherwise a new ID may evict another. */
  readonly compactsTransactionalIds: boolean;
  /** The end of a transaction moves its producer's history to a section of its own. */
  readonly finishesProducers: boolean;
  /** A lost entry may have been a change of access. */
  readonly mayHaveAccess: boolean;
  /** The limit of queues is `QUEUE_COUNT_MAX` rather than `EARLY_QUEUE_COUNT_MAX`. */
  readonly allowsManyQueues: boolean;
  /** The store of a new queue starts at the offset of its cursor rather than at 0. */
  readonly hasJobStores: boolean;
  /**
   * An import skips only the offsets that are in use, and a cursor that a member's commit
   * creates has no creation time. Otherwise it skips all offsets of a group in use.
   */
  readonly importsByOffset: boolean;
  /** An imported entry advances the position of its copy from Kafka. */
  readonly tracksCopyPositions: boolean;
  /** The step from one leader's clock to the next does not age producers and keys. */
  readonly rebasesClockAtElections: boolean;
  /** A clock that has stepped back does not hasten the expiry of a consumer group. */
  readonly compensatesGroupClock: boolean;
  /** The result of an atomic write names the partition of each offset. */
  readonly listsResultPartitions: boolean;
}

/** The level from which each rule holds. */
const FIRST_LEVELS: Readonly<Record<keyof Rules, number>> = {
  checksCommands: 4,
  marksRestores: 4,
  recordsDeletions: 5,
  hasTableHeadroom: 7,
  allowsAllNames: 7,
  allowsQueuesWithGaps: 9,
  mayHaveTransactions: 9,
  exemptsClusterLabels: 10,
  keepsProducerFences: 10,
  discardsLargeResults: 10,
  compactsTransactionalIds: 11,
  finishesProducers: 11,
  mayHaveAccess: 12,
  allowsManyQueues: 14,
  hasJobStores: 15,
  importsByOffset: 15,
  tracksCopyPositions: 15,
  rebasesClockAtElections: 15,
  compensatesGroupClock: 15,
  listsResultPartitions: 16,
};

/** The limit of queues without `allowsManyQueues`. */
export const EARLY_QUEUE_COUNT_MAX = 1_000;

/** The rules of each level, from level 1. */
const RULES: readonly Rules[] = LEVELS.map(({ level }) => createRules(level));

/** The rules of the level at which this release writes. */
export const CURRENT_RULES: Rules = RULES.at(-1)!;

/** Returns the rules of a level. A simulated later release has the current ones. */
export function rulesAt(level: number): Rules {
  return RULES[level - 1] ?? CURRENT_RULES;
}

function createRules(level: number): Rules {
  const rules = Object.entries(FIRST_LEVELS)
    .map(([name, firstLevel]) => [name, level >= firstLevel]);
  return Object.freeze(Object.fromEntries(rules));
}
