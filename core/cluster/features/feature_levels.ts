/**
 * Defines the feature levels. A level names the commands that a node must be able to
 * apply, and the rules by which it applies them. It never decreases. feature_state.ts
 * stores it, and core/replica/upgrade raises it.
 */
import {
  getLevelVersion,
  LEVELS,
  type LevelVersion,
} from "../../migration/levels.ts";
import type { SectionTag } from "../replicated_state.ts";
import {
  ACCESS,
  ATOMIC_WRITES,
  CONSUMER_GROUPS,
  FINISHED_PRODUCERS,
  IDEMPOTENCY_KEYS,
  IDLE_TRANSACTIONAL_IDS,
  JOB_STORES,
  LOGOUTS,
  NAMED_SETTINGS,
  QUEUE_PAUSES,
  QUEUES,
  STORAGE,
  STREAM_BASES,
  TOPICS,
  TRANSACTIONS,
} from "../section_tags.ts";

export { getLevelVersion, type LevelVersion };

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
  tableHeadroom: { level: 7, version: "0.6.0", name: "the headroom of tables" },
  longNames: {
    level: 7,
    version: "0.6.0",
    name: "a topic name of more than 200 characters",
  },
  deadLetterNames: {
    level: 7,
    version: "0.6.0",
    name: 'compaction or partitions with a name that ends in ".dead"',
  },
  defaultPartitions: {
    level: 7,
    version: "0.6.0",
    name: 'partitions in the topic "default"',
  },
  topicEpochs: { level: 7, version: "0.6.0", name: "the epochs of topics" },
  compressedBatches: { level: 8, version: "0.6.0", name: "compressed batches" },
  transactions: {
    level: 9,
    version: "0.6.0",
    name: "Kafka transactions",
    section: TRANSACTIONS,
  },
  queuesWithGaps: {
    level: 9,
    version: "0.6.0",
    name: "work queues and streams on topics with gaps",
  },
  atomicWrites: {
    level: 9,
    version: "0.6.0",
    name: "transactions",
    section: ATOMIC_WRITES,
  },
  recoveryGuards: { level: 10, version: "0.7.0", name: "recovery guards" },
  deletionGuards: {
    level: 10,
    version: "0.7.0",
    name: "the replicated clock and erasure deadline",
  },
  producerFences: {
    level: 10,
    version: "0.7.0",
    name: "the fences of evicted producers",
  },
  relativeResets: { level: 11, version: "0.7.0", name: "relative resets" },
  consumerProtocol: {
    level: 11,
    version: "0.7.0",
    name: "group.protocol=consumer",
  },
  queuePauses: {
    level: 11,
    version: "0.7.0",
    name: "paused queues",
    section: QUEUE_PAUSES,
  },
  idleTransactionalIds: {
    level: 11,
    version: "0.7.0",
    name: "compacted transactional IDs",
    section: IDLE_TRANSACTIONAL_IDS,
  },
  finishedProducers: {
    level: 11,
    version: "0.7.0",
    name: "the histories of finished producers",
    section: FINISHED_PRODUCERS,
  },
  idempotencyKeys: {
    level: 11,
    version: "0.7.0",
    name: "idempotency keys",
    section: IDEMPOTENCY_KEYS,
  },
  access: {
    level: 12,
    version: "0.7.0",
    name: "replicated access",
    section: ACCESS,
  },
  packedBatches: { level: 13, version: "0.7.0", name: "batches in packs" },
  streamDeltas: {
    level: 13,
    version: "0.7.0",
    name: "deltas of a stream's state",
    section: STREAM_BASES,
  },
  grantsOnly: { level: 14, version: "0.8.0", name: "access by grants alone" },
  importedOffsets: { level: 14, version: "0.8.0", name: "imported offsets" },
  sharedTopicLists: {
    level: 14,
    version: "0.8.0",
    name: "the shared topic lists of consumer groups",
  },
  imports: { level: 14, version: "0.8.0", name: "imports from Kafka" },
  manyQueues: { level: 14, version: "0.8.0", name: "more than 1,000 queues" },
  ledgers: { level: 14, version: "0.8.0", name: "job IDs and schedules" },
  shareGroups: { level: 14, version: "0.8.0", name: "share groups" },
  namedSettings: {
    level: 14,
    version: "0.8.0",
    name: "the limits of queues and the settings of groups",
    section: NAMED_SETTINGS,
  },
  jobStores: {
    level: 15,
    version: "0.9.0",
    name: "the stores of jobs",
    section: JOB_STORES,
  },
  importsByOffset: {
    level: 15,
    version: "0.9.0",
    name: "imports into groups that are in use",
  },
  copyPositions: {
    level: 15,
    version: "0.9.0",
    name: "the exact position of a copy from Kafka",
  },
  electionClock: {
    level: 15,
    version: "0.9.0",
    name: "lifetimes that elections do not shorten",
  },
  groupClock: {
    level: 15,
    version: "0.9.0",
    name: "an expiry of groups that a slow clock does not hasten",
  },
  fenceWithoutTransactions: {
    level: 15,
    version: "0.9.0",
    name: "the recovery fence of a cluster without transactions",
  },
  resultPartitions: {
    level: 16,
    version: "0.10.0",
    name: "the partitions in the results of transactions",
  },
  logouts: {
    level: 16,
    version: "0.10.0",
    name: "the table of logouts",
    section: LOGOUTS,
  },
  privateQueues: {
    level: 16,
    version: "0.10.0",
    name: "the private queues of readers",
  },
} as const satisfies Readonly<Record<string, Feature>>;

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
