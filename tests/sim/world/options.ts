/**
 * The options of a Raft or replica simulation, generated from its seed. Every
 * seed enables a different mix of faults (swarm testing), so rare combinations
 * are covered too. All times are virtual milliseconds.
 */
import { RAFT_CONFIG_DEFAULT } from "../../../core/raft/config.ts";
import type { Links } from "./network.ts";
import { SeededRandom } from "./random.ts";

/**
 * The cluster size, workload and fault rates of one run. A field that ends in
 * `EveryMs` is the mean interval between two events; Infinity disables the
 * event.
 */
export interface SimOptions {
  readonly seed: number;
  readonly voterCount: number;
  /** The number of nodes that run but are not initially members. */
  readonly spareCount: number;
  /**
   * The Raft timeouts. "production" uses an agent's defaults, and "fast" scales
   * them down to fit more elections into a run.
   */
  readonly timing: "fast" | "production";
  readonly links: Links;
  /** Duration of the safety phase, in which faults are injected. */
  readonly safetyMs: number;
  /** Duration of the liveness phase, in which the cluster must converge. */
  readonly livenessMs: number;
  /** Probability that a message is lost. */
  readonly loss: number;
  /** Probability that a message is delivered twice. */
  readonly duplication: number;
  /** Probability that a message is delayed until later ones overtake it. */
  readonly reordering: number;
  readonly delayMaxMs: number;
  readonly syncMaxMs: number;
  /**
   * Maximum number of entries per append. Small values produce more
   * interleavings.
   */
  readonly appendEntriesMax: number;
  /**
   * Probability that a node accepts more input before it processes its Ready.
   */
  readonly batching: number;
  readonly crashEveryMs: number;
  /** Probability of a crash right after a vote, an election win or a commit. */
  readonly criticalCrashChance: number;
  /**
   * Probability of a crash at each step that leads to figure 8 of the Raft
   * paper.
   */
  readonly figure8: number;
  readonly pauseEveryMs: number;
  readonly partitionEveryMs: number;
  readonly slowDiskEveryMs: number;
  readonly fullDiskEveryMs: number;
  /** Mean interval between membership changes. */
  readonly changeEveryMs: number;
  readonly transferEveryMs: number;
  readonly compactEveryMs: number;
  readonly readEveryMs: number;
  readonly proposeEveryMs: number;
  /** Maximum error of a clock's rate, as a fraction. */
  readonly clockSkew: number;
  /** The time at which one node loses its disk; Infinity for never. */
  readonly wipeAtMs: number;
  /**
   * The delay until a second node loses its disk, whether or not the first was
   * replaced.
   */
  readonly secondWipeAfterMs: number;
  /**
   * Mean interval between machine suspensions, which also stop the machine's
   * clock.
   */
  readonly suspendEveryMs: number;
  /** Whether every second node simulates a newer version. */
  readonly newerNodes: "none" | "some";
  /**
   * Mean interval between records of several megabytes. The Raft simulator
   * ignores it.
   */
  readonly largeRecordEveryMs: number;
  /** Mean interval between bit flips on the disk of one node. */
  readonly bitRotEveryMs: number;
}

/** The maximum number of voters in a cluster. */
const VOTERS_MAX = 7;

/**
 * Overrides for a reliable network and fast disks, so that liveness can be
 * checked during crashes, pauses and partitions.
 */
export const NO_LOSS: Partial<SimOptions> = {
  wipeAtMs: Infinity,
  suspendEveryMs: Infinity,
  spareCount: 0,
  loss: 0,
  duplication: 0,
  reordering: 0,
  delayMaxMs: 5,
  syncMaxMs: 20,
  criticalCrashChance: 0,
  slowDiskEveryMs: Infinity,
  changeEveryMs: Infinity,
  clockSkew: 0.01,
};

/**
 * Overrides that resemble production: an agent's timeouts, TCP links and few
 * proposals.
 */
export const PRODUCTION: Partial<SimOptions> = {
  timing: "production",
  links: "streams",
  safetyMs: 12_000,
  livenessMs: 8_000,
  duplication: 0,
  reordering: 0,
  proposeEveryMs: 700,
  delayMaxMs: 5,
};

/**
 * Generates the options for a seed. Changing the order of the draws changes
 * what every seed does.
 */
export function drawOptions(seed: number): SimOptions {
  const random = new SeededRandom(seed);
  const voterCount = random.pick([1, 2, 3, 3, 3, 4, 5, 5]);
  // A majority must survive, so small clusters lose no disk, and a run that
  // loses one has no other membership changes.
  const isWiped = voterCount >= 3 && random.chance(0.2);
  const drawn: Omit<SimOptions, "bitRotEveryMs" | RareName> = {
    seed,
    voterCount,
    wipeAtMs: isWiped ? random.between({ from: 500, to: 3_500 }) : Infinity,
    spareCount: random.pick([0, 1, 2]),
    figure8: 0,
    timing: "fast",
    links: "datagrams",
    safetyMs: 4_000,
    livenessMs: 6_000,
    loss: random.pick([0, 0, 0.01, 0.05, 0.2]),
    duplication: random.pick([0, 0.01, 0.1]),
    reordering: random.pick([0, 0.02, 0.2]),
    delayMaxMs: random.pick([1, 5, 20, 60]),
    syncMaxMs: random.pick([1, 5, 20, 80]),
    appendEntriesMax: random.pick([1, 3, 100]),
    batching: random.pick([0, 0.2, 0.7]),
    crashEveryMs: random.pick([Infinity, 1_500, 600, 250]),
    criticalCrashChance: random.pick([0, 0, 0.02, 0.1, 0.25]),
    pauseEveryMs: random.pick([Infinity, Infinity, 1_000, 400]),
    partitionEveryMs: random.pick([Infinity, 1_500, 700, 350]),
    slowDiskEveryMs: random.pick([Infinity, Infinity, 1_000]),
    fullDiskEveryMs: random.pick([Infinity, Infinity, 1_000, 400]),
    changeEveryMs: isWiped ? Infinity : random.pick([Infinity, 500, 150]),
    transferEveryMs: random.pick([Infinity, 1_000, 300]),
    compactEveryMs: random.pick([Infinity, 400, 150]),
    readEveryMs: random.pick([50, 15]),
    proposeEveryMs: random.pick([10, 30, 100]),
    clockSkew: random.pick([0, 0.01, 0.1]),
  };
  const canCorrupt = voterCount >= 3 && !isWiped &&
    drawn.changeEveryMs === Infinity;
  const bitRotEveryMs = canCorrupt
    ? random.pick([Infinity, 500, 1_000])
    : Infinity;
  const isLarge = !isWiped && voterCount >= 3;
  return {
    ...drawn,
    bitRotEveryMs,
    ...drawRare(seed, { isLarge, voterCount }),
  };
}

type RareName =
  | "secondWipeAfterMs"
  | "suspendEveryMs"
  | "largeRecordEveryMs"
  | "newerNodes";

type Rare =
  & Pick<SimOptions, RareName>
  & Partial<Pick<SimOptions, "voterCount" | "spareCount">>;

/**
 * Generates the options of rare faults. It uses a separate generator so that it
 * does not affect the other options.
 */
function drawRare(
  seed: number,
  { isLarge, voterCount }: { isLarge: boolean; voterCount: number },
): Rare {
  const random = new SeededRandom(seed ^ 0x4a4e);
  return {
    ...(isLarge && random.chance(0.1) && {
      voterCount: VOTERS_MAX,
      spareCount: 0,
    }),
    // Five voters keep a majority after losing two disks.
    secondWipeAfterMs: voterCount === 5
      ? random.pick([20, 200, 1_000])
      : Infinity,
    suspendEveryMs: random.pick([Infinity, Infinity, Infinity, 700]),
    largeRecordEveryMs: random.chance(0.03) ? 1_000 : Infinity,
    newerNodes: random.pick(["none", "none", "some"]),
  };
}

/**
 * Overrides that make figure 8 of the Raft paper likely. Entries are sent one
 * at a time, and leaders crash before their first message arrives or right
 * after they commit an entry of an earlier term.
 */
export const FIGURE_8: Partial<SimOptions> = {
  voterCount: 5,
  spareCount: 0,
  wipeAtMs: Infinity,
  suspendEveryMs: Infinity,
  safetyMs: 8_000,
  loss: 0.2,
  reordering: 0,
  delayMaxMs: 20,
  syncMaxMs: 5,
  appendEntriesMax: 1,
  batching: 0,
  crashEveryMs: 600,
  criticalCrashChance: 0,
  figure8: 0.5,
  pauseEveryMs: Infinity,
  partitionEveryMs: 700,
  slowDiskEveryMs: Infinity,
  fullDiskEveryMs: Infinity,
  changeEveryMs: Infinity,
  transferEveryMs: Infinity,
  compactEveryMs: Infinity,
};

/**
 * Overrides in which suspension is the only fault. They expose reads that rely
 * on a clock, such as leader leases.
 */
export const SLEEP: Partial<SimOptions> = {
  ...NO_LOSS,
  voterCount: 3,
  crashEveryMs: Infinity,
  pauseEveryMs: Infinity,
  partitionEveryMs: Infinity,
  fullDiskEveryMs: Infinity,
  transferEveryMs: Infinity,
  suspendEveryMs: 300,
  readEveryMs: 5,
  proposeEveryMs: 10,
};

/** Returns the Raft configuration for the `timing` option. */
export function getRaftConfig({ timing }: Pick<SimOptions, "timing">) {
  if (timing === "fast") return SIM_RAFT_CONFIG;
  const {
    electionTimeoutMs,
    heartbeatIntervalMs,
    takeOverTimeoutMs,
    diskStallMaxMs,
  } = RAFT_CONFIG_DEFAULT;
  return {
    ...SIM_RAFT_CONFIG,
    electionTimeoutMs,
    heartbeatIntervalMs,
    takeOverTimeoutMs,
    diskStallMaxMs,
  };
}

/**
 * A Raft configuration that is scaled down so that a run of a few seconds
 * contains many elections.
 */
export const SIM_RAFT_CONFIG = {
  electionTimeoutMs: 200,
  heartbeatIntervalMs: 40,
  takeOverTimeoutMs: 20,
  diskStallMaxMs: 500,
  appendBytesMax: 600,
  inflightBytesMax: 3_000,
  inflightAppendsMax: 8,
  uncommittedBytesMax: 5_000,
  snapshotChunkBytesMax: 8,
};
