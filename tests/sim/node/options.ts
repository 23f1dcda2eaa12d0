/**
 * The options of a node simulation, generated from its seed. All times are
 * virtual milliseconds. They are long because gossip takes seconds to detect a
 * failure.
 */
import { getKeyBytes } from "../../../core/pack/limits.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import type { LimitRule } from "../../../net/service/limits/limit_rules.ts";
import {
  drawStorage,
  type StorageMode,
  type StorageOptions,
} from "../world/storage_options.ts";
import { SeededRandom } from "../world/random.ts";
import { THROTTLED_QUOTA } from "./workloads/kafka_throttled.ts";

/** The workloads from which each seed selects some. client_workloads.ts starts them. */
export const WORKLOADS = [
  "direct",
  "producers",
  "consumers",
  "subscribers",
  "plain_streams",
  "native",
  "queue",
  "kafka_plain",
  "kafka_idempotent",
  "kafka_reader",
  "kafka_group",
  "kafka_throttled",
  "recreated_topic",
  "http_writer",
  "stream_reader",
  "guest",
  "group_operator",
  "topic_writer",
  "topic_readers",
  "topic_subscribers",
  "topic_settings",
] as const;

/** The workloads of a run with transactions, and the probability of each. */
export const TRANSACTION_WORKLOADS = {
  transaction_operator: 1,
  kafka_transactions: 0.8,
  native_transactions: 0.6,
  ledger_transform: 0.3,
  ledger_queue: 0.3,
  ledger_kafka_reader: 0.5,
  ledger_native_reader: 0.5,
  ledger_http_reader: 0.4,
  balance_reader: 0.4,
  backup: 0.4,
  append_times: 0.4,
  counter: 0.4,
} as const;

/** The name of a workload. */
export type WorkloadName =
  | typeof WORKLOADS[number]
  | "jobs"
  | "share_group"
  | "access"
  | "importer"
  | "schedules"
  | "key_conditions"
  | "kafka_consumer_protocol"
  | keyof typeof TRANSACTION_WORKLOADS;

/**
 * The seed from which half of the runs have transactions. The mutants of other
 * features are killed by lower seeds, and need their full share of the workloads.
 */
const TRANSACTION_SEED_MIN = 101;

/** The seed from which nodes may be busy. Lower seeds kill other mutants. */
const BUSY_SEED_MIN = 10_001;

/** The seed from which runs have a rotating workload. Lower seeds kill other mutants. */
const ROTATION_SEED_MIN = 1_001;
/** The workloads that take turns, by the remainder of the seed. */
const ROTATION = ["share_group", "importer", "jobs", "schedules"] as const;

/** The probability that a seed selects a workload. */
const WORKLOAD_CHANCE = 0.45;
/** Only one in this many seeds selects "topic_settings", which prolongs a run. */
const TOPIC_SETTINGS_PERIOD = 6;

/**
 * The cluster size, workload and fault rates of one run. A field that ends in
 * `EveryMs` is the mean interval between two events; Infinity disables the
 * event.
 */
export interface NodeSimOptions {
  readonly seed: number;
  readonly storage: StorageOptions;
  readonly workloads: readonly WorkloadName[];
  /** The rate limits of the agents. */
  readonly limits: readonly LimitRule[];
  /** Whether leaders compact every idle transactional ID. */
  readonly compactsIds: boolean;
  /** Whether some nodes have a tiny memory budget. */
  readonly hasSmallBudgets: boolean;
  /** The nodes that run with --kafka-defaults. */
  readonly kafkaDefaults: "none" | "some" | "all";
  /** Whether the nodes have a second Kafka listener. */
  readonly hasOuterListener: boolean;
  /** Whether the event loops appear busy, so that leaders offload Kafka consumers. */
  readonly hasBusyNodes: boolean;
  /** The nodes whose faults end with the safety phase. */
  readonly healing: "all" | "majority";
  /** The time at which the operator begins a restore from the archive. */
  readonly restoreAtMs: number;
  readonly machineCount: number;
  /** The number of machines that are added during the safety phase. */
  readonly spareCount: number;
  /**
   * How the cluster is created: by `--bootstrap` on the first node, or by
   * `--bootstrap-expect`.
   */
  readonly bootstrapMode: "first" | "expect";
  /** Duration of the safety phase, in which faults are injected. */
  readonly safetyMs: number;
  /**
   * Maximum time after the faults end until all live nodes are caught-up
   * voters.
   */
  readonly servingMaxMs: number;
  /**
   * Replaces `servingMaxMs` if a node lost data, since its membership is
   * reserved for a grace period.
   */
  readonly replacedMaxMs: number;
  /** Maximum time until the cluster has fully converged. */
  readonly healMaxMs: number;
  /**
   * Replaces `healMaxMs` if a node left permanently, since all nodes that knew
   * of the leave may have crashed.
   */
  readonly reapedMaxMs: number;
  /** Probability that a packet or message is lost. */
  readonly loss: number;
  /** Probability that a packet or message is delivered twice. */
  readonly duplication: number;
  /**
   * Probability that a packet or message is delayed until later ones overtake
   * it.
   */
  readonly reordering: number;
  readonly delayMaxMs: number;
  readonly syncMaxMs: number;
  readonly crashEveryMs: number;
  readonly pauseEveryMs: number;
  readonly partitionEveryMs: number;
  /** Mean interval between partitions that cut one node off from its peers only. */
  readonly isolateEveryMs: number;
  readonly leaveEveryMs: number;
  readonly wipeEveryMs: number;
  /**
   * Mean interval between faults in which a node loses its log but keeps its
   * identity.
   */
  readonly logLossEveryMs: number;
  readonly blackoutEveryMs: number;
  /** Mean interval between power losses that damage a node's last entries. */
  readonly tailDamageEveryMs: number;
  /** Whether a second node may lose its disk before the first is replaced. */
  readonly wipes: "one_at_a_time" | "two_at_a_time";
  /**
   * Mean interval between machine suspensions, which also stop the machine's
   * clock.
   */
  readonly suspendEveryMs: number;
  /** Mean interval between records of several megabytes. */
  readonly largeRecordEveryMs: number;
  /** Whether the nodes start with the previous release, and are upgraded one by one. */
  readonly hasUpgrade: boolean;
  /** Whether the operator of an upgrade first rolls some nodes back. */
  readonly hasRollback: boolean;
  /**
   * Mean interval between cloned disks. Only `drawCloneOptions` enables them.
   */
  readonly cloneEveryMs: number;
  /**
   * The fsync policy of all nodes. Unless it is "always", a crash kills only
   * the process, and a node loses power only while all others have what they
   * acknowledged.
   */
  readonly fsync: FsyncPolicy;
  readonly slowDiskEveryMs: number;
  readonly fullDiskEveryMs: number;
  readonly trimEveryMs: number;
  readonly transferEveryMs: number;
  /** Whether gossip is encrypted. */
  readonly gossip: "plain" | "encrypted";
  /** Probability that a machine restarts at a different address. */
  readonly moveChance: number;
  /**
   * Probability of a crash right after a bootstrap, an election or a membership
   * change.
   */
  readonly criticalCrashChance: number;
  readonly readEveryMs: number;
  readonly proposeEveryMs: number;
  /** Maximum error of a clock's rate, as a fraction. */
  readonly clockSkew: number;
}

/**
 * Generates the options for a seed. Changing the order of the draws changes
 * what every seed does.
 */
export function drawOptions(seed: number, mode?: StorageMode): NodeSimOptions {
  const random = new SeededRandom(seed ^ 0x0de5);
  // Most runs are short, because many short runs vary more than a few long ones.
  const safetyMs = random.chance(0.1) ? random.pick([25_000, 60_000]) : 11_000;
  // Most seeds leave most kinds of fault out, so that the others get far.
  const drawInterval = (...meansMs: number[]): number =>
    random.chance(0.4) ? random.pick(meansMs) : Infinity;
  const options: NodeSimOptions = {
    seed,
    workloads: mixInTransactions(
      seed,
      WORKLOADS.filter((name) =>
        name === "topic_settings"
          ? seed % TOPIC_SETTINGS_PERIOD === 0
          : random.chance(WORKLOAD_CHANCE)
      ),
    ).concat(hasConsumerProtocol(seed) ? ["kafka_consumer_protocol"] : [])
      .concat(seed >= ROTATION_SEED_MIN ? [ROTATION[seed % 4]] : []),
    limits: random.chance(0.2) ? [KAFKA_QUOTA] : [],
    hasSmallBudgets: new SeededRandom(seed ^ 0xb0d6e7).chance(0.3),
    compactsIds: new SeededRandom(seed ^ 0x1d5).chance(0.5),
    kafkaDefaults: new SeededRandom(seed ^ 0xdefa).pick(
      ["none", "none", "some", "all"] as const,
    ),
    hasOuterListener: new SeededRandom(seed ^ 0x0b7e).chance(0.3),
    hasBusyNodes: seed >= BUSY_SEED_MIN &&
      new SeededRandom(seed ^ 0xb5e).chance(0.3),
    healing: "all",
    restoreAtMs: Infinity,
    // Seven is the maximum number of voters.
    machineCount: random.chance(0.03)
      ? 7
      : random.pick([1, 2, 3, 3, 3, 3, 3, 4, 5]),
    spareCount: random.pick([0, 0, 0, 0, 1, 2]),
    bootstrapMode: random.pick(["first", "expect"]),
    safetyMs,
    servingMaxMs: 10_000,
    replacedMaxMs: 45_000,
    healMaxMs: 100_000,
    reapedMaxMs: 220_000,
    loss: random.pick([0, 0, 0.01, 0.05]),
    duplication: random.pick([0, 0.01]),
    reordering: random.pick([0, 0.02]),
    delayMaxMs: random.pick([1, 5, 40]),
    syncMaxMs: random.pick([1, 5, 20]),
    crashEveryMs: drawInterval(6_000, 3_000),
    pauseEveryMs: drawInterval(5_000),
    partitionEveryMs: drawInterval(8_000, 4_000),
    isolateEveryMs: drawInterval(5_000),
    leaveEveryMs: drawInterval(5_000, 2_000),
    wipeEveryMs: drawInterval(8_000, 4_000),
    wipes: random.pick(["one_at_a_time", "two_at_a_time"]),
    logLossEveryMs: drawInterval(10_000),
    tailDamageEveryMs: drawInterval(4_000),
    cloneEveryMs: Infinity,
    blackoutEveryMs: drawInterval(10_000),
    suspendEveryMs: drawInterval(Infinity, 8_000),
    largeRecordEveryMs: random.chance(0.03) ? 10_000 : Infinity,
    hasUpgrade: false,
    hasRollback: random.pick([false, false, true]),
    fsync: random.chance(0.75) ? { kind: "always" } : random.pick<FsyncPolicy>([
      { kind: "never" },
      { kind: "interval", intervalMs: 200 },
    ]),
    slowDiskEveryMs: drawInterval(5_000),
    fullDiskEveryMs: drawInterval(5_000),
    trimEveryMs: drawInterval(3_000),
    transferEveryMs: drawInterval(3_000),
    gossip: random.pick(["plain", "plain", "plain", "encrypted"]),
    moveChance: random.pick([0, 0.3, 1]),
    criticalCrashChance: random.pick([0, 0, 0.02, 0.1]),
    readEveryMs: 700,
    proposeEveryMs: 400,
    clockSkew: random.pick([0, 0.01]),
    storage: drawNodeStorage(seed, mode),
  };
  const isRestored = random.chance(0.6) && options.storage.mode === "archive";
  return {
    ...options,
    ...(options.machineCount === 7 && { spareCount: 0 }),
    // The quota would delay the reader of a large record for hours.
    ...(options.limits.length > 0 && { largeRecordEveryMs: Infinity }),
    ...withThrottledProducer(options),
    ...withAccess(options),
    ...(isRestored && { restoreAtMs: 0.6 * safetyMs }),
    ...(random.chance(0.3) && options.machineCount >= 3 && LIVENESS_MODE),
    ...(seed % DEPARTURE_PERIOD === DEPARTURE_PERIOD - 1 && DEPARTURE_MODE),
    ...(hasUpgrade(seed) && drawUpgradeMode(options)),
  };
}

/** The --access-max-age of all nodes. It is short, so that rules expire during a fault. */
export const ACCESS_AGE_MAX_MS = 5_000;

/**
 * Replaces most workloads with changes of access, in a third of the seeds that could
 * have transactions but do not. Their nodes are isolated until their rules expire.
 */
function withAccess(options: NodeSimOptions): Partial<NodeSimOptions> {
  const { seed, workloads, safetyMs } = options;
  if (
    seed < TRANSACTION_SEED_MIN || seed % 3 !== 2 || hasTransactions(options)
  ) return {};
  const random = new SeededRandom(seed ^ 0xacce55);
  const kept = workloads.filter((name) =>
    name !== "kafka_throttled" && random.chance(0.25)
  );
  return {
    workloads: [...kept, "access"],
    safetyMs: Math.max(safetyMs, 18_000),
    isolateEveryMs: 8_000,
  };
}

/** Reports whether a run has a KIP-848 group. Like transactions, it skips the low seeds. */
function hasConsumerProtocol(seed: number): boolean {
  return seed >= TRANSACTION_SEED_MIN && seed % 3 === 1;
}

/** Reports whether a run has transactions. */
export function hasTransactions({ workloads }: NodeSimOptions): boolean {
  return workloads.includes("transaction_operator");
}

/**
 * Replaces most workloads with those of transactions, in some seeds. It has a
 * separate generator, so it does not affect the other options.
 */
function mixInTransactions(
  seed: number,
  workloads: WorkloadName[],
): WorkloadName[] {
  const random = new SeededRandom(seed ^ 0x7ac7);
  if (seed < TRANSACTION_SEED_MIN || random.chance(0.5)) return workloads;
  const added = Object.entries(TRANSACTION_WORKLOADS)
    .filter(([, chance]) => random.chance(chance))
    .map(([name]) => name as WorkloadName);
  if (!added.includes("kafka_transactions")) added.push("native_transactions");
  const kept = workloads.filter(() => random.chance(0.3));
  // It is drawn last, so that it does not affect the selection of the others.
  if (random.chance(0.3)) added.push("key_conditions");
  return [...kept, ...new Set(added)];
}

/**
 * Adds the quota of the workload "kafka_throttled". Exemption: the workload does
 * not run with `KAFKA_QUOTA`, under which its records would take minutes to read.
 */
function withThrottledProducer(
  { workloads, limits }: NodeSimOptions,
): Partial<NodeSimOptions> {
  if (!workloads.includes("kafka_throttled")) return {};
  return limits.includes(KAFKA_QUOTA)
    ? { workloads: workloads.filter((name) => name !== "kafka_throttled") }
    : { limits: [...limits, THROTTLED_QUOTA] };
}

/** A quota that the Kafka clients exceed. */
const KAFKA_QUOTA: LimitRule = {
  subject: "kafka",
  resource: "bytes",
  max: 300,
};

/**
 * The options of the liveness mode. Exemption: no node loses data or leaves, since
 * the majority that heals could then lack records or votes.
 */
const LIVENESS_MODE = {
  healing: "majority",
  spareCount: 0,
  leaveEveryMs: Infinity,
  wipeEveryMs: Infinity,
  logLossEveryMs: Infinity,
  tailDamageEveryMs: Infinity,
  fsync: { kind: "always" },
} as const;

/** Generates the storage settings, stretched to the length of a run. */
function drawNodeStorage(seed: number, mode?: StorageMode): StorageOptions {
  const drawn = drawStorage(seed, mode);
  const scale = 3;
  return {
    ...drawn,
    eraseWithinMs: scale * drawn.eraseWithinMs,
    eraseEveryMs: scale * drawn.eraseEveryMs,
    archiveAtMs: scale * drawn.archiveAtMs,
    backupIntervalMs: 2 * scale * drawn.backupIntervalMs,
    archiveKeepMs: scale * drawn.archiveKeepMs,
    outageEveryMs: scale * drawn.outageEveryMs,
    objectLossEveryMs: scale * drawn.objectLossEveryMs,
    // A client would fail with DATA_LOSS.
    objectDamageEveryMs: Infinity,
  };
}

/** The least memory for the keys of a compaction in a run with the workload "jobs". */
const JOB_KEY_BYTES_MIN = 900;

/**
 * Returns the storage settings of the nodes of a run. Exemption: ledgers and stores have
 * hundreds of keys. With memory for four, a compaction reads its spill file one row at a
 * time, again for every few keys, and takes minutes. The other workloads have few keys.
 */
export function getNodeStorage(
  { storage, workloads }: NodeSimOptions,
): StorageOptions {
  if (!workloads.includes("jobs")) return storage;
  const keyBytes = Math.max(getKeyBytes(storage.limits), JOB_KEY_BYTES_MIN);
  return { ...storage, limits: { ...storage.limits, keyBytes } };
}

const NO_OTHER_FAULTS = {
  workloads: ["direct", "producers", "consumers"],
  healing: "all",
  hasUpgrade: false,
  safetyMs: 60_000,
  isolateEveryMs: Infinity,
  spareCount: 0,
  loss: 0,
  crashEveryMs: Infinity,
  pauseEveryMs: Infinity,
  partitionEveryMs: Infinity,
  leaveEveryMs: Infinity,
  wipeEveryMs: Infinity,
  logLossEveryMs: Infinity,
  blackoutEveryMs: Infinity,
  tailDamageEveryMs: Infinity,
  suspendEveryMs: Infinity,
  slowDiskEveryMs: Infinity,
  fullDiskEveryMs: Infinity,
  criticalCrashChance: 0,
  moveChance: 0,
} as const;

/** One seed in this many runs in `DEPARTURE_MODE`. */
const DEPARTURE_PERIOD = 25;

/**
 * The options in which departed members are removed. A node leaves only a healthy
 * cluster, and is removed only if three voters remain, which is rare among other
 * faults.
 */
const DEPARTURE_MODE = {
  ...NO_OTHER_FAULTS,
  safetyMs: 25_000,
  machineCount: 4,
  leaveEveryMs: 1_000,
  restoreAtMs: Infinity,
} as const;

/** The seed from which runs have an upgrade. Lower seeds kill other mutants. */
const UPGRADE_SEED_MIN = 20_000;
/** One seed in this many has an upgrade. */
const UPGRADE_PERIOD = 10;

function hasUpgrade(seed: number): boolean {
  return seed >= UPGRADE_SEED_MIN && seed % UPGRADE_PERIOD === 7;
}

/** The workloads of every upgrade. */
const UPGRADE_WORKLOADS: readonly WorkloadName[] = ["producers", "kafka_group"];
/** The workloads of which an upgrade has one set. All at once would take minutes. */
const UPGRADE_WORKLOAD_SETS: readonly (readonly WorkloadName[])[] = [
  ["jobs", "kafka_idempotent"],
  ["queue", "schedules", "share_group"],
  ["transaction_operator", "kafka_transactions", "native_transactions"],
  ["consumers", "direct", "http_writer", "kafka_consumer_protocol", "queue"],
];

/**
 * Generates the options of a rolling upgrade. rolling_upgrade.ts injects all crashes and
 * partitions, because its checker must know which nodes are in contact.
 */
function drawUpgradeMode(
  { seed, storage }: NodeSimOptions,
): Partial<NodeSimOptions> {
  const random = new SeededRandom(seed ^ 0x09ade);
  const turn = Math.floor(seed / UPGRADE_PERIOD) % UPGRADE_WORKLOAD_SETS.length;
  return {
    ...NO_OTHER_FAULTS,
    hasUpgrade: true,
    workloads: [...UPGRADE_WORKLOADS, ...UPGRADE_WORKLOAD_SETS[turn]],
    machineCount: random.pick([3, 3, 3, 3, 4, 5]),
    safetyMs: 5_000,
    // Frequent pack jobs would multiply the cost of a long run.
    storage: {
      ...storage,
      localBytes: Math.max(16_000, storage.localBytes ?? 0),
      eraseWithinMs: Infinity,
      eraseEveryMs: Infinity,
      worker: undefined,
    },
    hasBusyNodes: false,
    limits: [],
    fsync: { kind: "always" },
    restoreAtMs: Infinity,
    largeRecordEveryMs: Infinity,
    // Transfers let upgraded nodes lead before the raise.
    transferEveryMs: random.pick([1_000, 3_000]),
  };
}

/**
 * Generates options with cloned disks. Other faults are disabled, because they
 * could let a clone stand in for its original, which does not know what the
 * clone acknowledged.
 */
export function drawCloneOptions(seed: number): NodeSimOptions {
  return {
    ...drawOptions(seed),
    ...NO_OTHER_FAULTS,
    machineCount: seed % 2 === 0 ? 3 : 4,
    cloneEveryMs: 5_000,
    transferEveryMs: 5_000,
  };
}

/**
 * Generates options in which nodes lose unsynced writes. Other faults are
 * disabled, so that the same leader usually has to detect the loss.
 */
export function drawUnsyncedOptions(seed: number): NodeSimOptions {
  return {
    ...drawOptions(seed),
    ...NO_OTHER_FAULTS,
    machineCount: seed % 2 === 0 ? 3 : 5,
    fsync: { kind: "never" },
    transferEveryMs: Infinity,
  };
}

/** Generates options with frequent leader changes, in which no node loses data. */
export function drawTableOptions(seed: number): NodeSimOptions {
  return {
    ...drawOptions(seed),
    ...NO_OTHER_FAULTS,
    machineCount: 3,
    safetyMs: 20_000,
    fsync: { kind: "always" },
    largeRecordEveryMs: Infinity,
    crashEveryMs: 6_000,
    partitionEveryMs: 8_000,
    transferEveryMs: 1_000,
  };
}
