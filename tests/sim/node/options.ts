/**
 * What a seed decides about a run of whole nodes. Times are virtual
 * milliseconds and as long as gossip's are: a failure is known after seconds.
 */
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import { SeededRandom } from "../world/random.ts";

export interface NodeSimOptions {
  readonly seed: number;
  readonly machineCount: number;
  /** Machines that are switched on during the storm for the first time. */
  readonly spareCount: number;
  readonly founding: "first" | "expect";
  readonly safetyMs: number;
  /** In calm weather all that live must vote and have the log after this time; */
  readonly servingMaxMs: number;
  /** after this one where a lost disk left a place that is kept for a while; */
  readonly replacedMaxMs: number;
  /** they must have come together after this; */
  readonly healMaxMs: number;
  /** after this one where somebody left for good, and all that knew crashed. */
  readonly reapedMaxMs: number;
  /** Chance of each packet and message to be lost, sent twice, held back. */
  readonly loss: number;
  readonly duplication: number;
  readonly reordering: number;
  readonly delayMaxMs: number;
  readonly syncMaxMs: number;
  /** Mean time between two events of a kind; Infinity for none of it. */
  readonly crashEveryMs: number;
  readonly pauseEveryMs: number;
  readonly partitionEveryMs: number;
  readonly leaveEveryMs: number;
  readonly wipeEveryMs: number;
  /** Disks that keep the identity of their node and lose its log. */
  readonly logLossEveryMs: number;
  readonly blackoutEveryMs: number;
  /** Whether another may lose its disk while the first is not replaced. */
  readonly wipes: "one_at_a_time" | "two_at_a_time";
  /** Machines that are put to sleep, with their clocks. */
  readonly suspendEveryMs: number;
  /** Records of megabytes. */
  readonly largeEveryMs: number;
  /** Whether every other node is of before peers told each other of leaves and copies. */
  readonly olderNodes: "none" | "some";
  /** Whether somebody streams requests without a producer's id. */
  readonly plainStreams: "none" | "some";
  /** Copies of disks beside their originals; in a batch of their own. */
  readonly cloneEveryMs: number;
  /**
   * Where it is not "always" a crash ends the process alone, and the power of one
   * node fails only while all others have what they acknowledged.
   */
  readonly fsync: FsyncPolicy;
  readonly slowDiskEveryMs: number;
  readonly fullDiskEveryMs: number;
  readonly trimEveryMs: number;
  readonly transferEveryMs: number;
  /** Whether gossip is encrypted. */
  readonly gossip: "plain" | "encrypted";
  /** Chance that a machine comes back at another address. */
  readonly moving: number;
  /** Chance to crash right after a founding, an election, a change of members. */
  readonly awkwardCrash: number;
  readonly readEveryMs: number;
  readonly proposeEveryMs: number;
  /** How much clocks may be fast or slow, as a fraction. */
  readonly clockSkew: number;
}

export function drawOptions(seed: number): NodeSimOptions {
  const random = new SeededRandom(seed ^ 0x0de5);
  const more = new SeededRandom(seed ^ 0x303e);
  const rare = new SeededRandom(seed ^ 0x1057);
  const syncs = new SeededRandom(seed ^ 0xf57c);
  const machineCount = random.pick([1, 2, 3, 3, 3, 4, 5]);
  return {
    seed,
    machineCount,
    spareCount: random.pick([0, 0, 1, 2]),
    founding: random.pick(["first", "expect"]),
    safetyMs: 60_000,
    servingMaxMs: 10_000,
    replacedMaxMs: 45_000,
    healMaxMs: 100_000,
    reapedMaxMs: 220_000,
    loss: random.pick([0, 0, 0.01, 0.05]),
    duplication: random.pick([0, 0.01]),
    reordering: random.pick([0, 0.02]),
    delayMaxMs: random.pick([1, 5, 40]),
    syncMaxMs: random.pick([1, 5, 20]),
    crashEveryMs: random.pick([Infinity, 20_000, 8_000]),
    pauseEveryMs: random.pick([Infinity, 20_000]),
    partitionEveryMs: random.pick([Infinity, 20_000, 12_000]),
    leaveEveryMs: random.pick([Infinity, 20_000, 10_000]),
    wipeEveryMs: random.pick([Infinity, 20_000, 10_000]),
    logLossEveryMs: rare.pick([Infinity, 15_000]),
    cloneEveryMs: Infinity,
    blackoutEveryMs: random.pick([Infinity, 30_000]),
    fsync: syncs.pick<FsyncPolicy>([
      { kind: "always" },
      { kind: "always" },
      { kind: "always" },
      { kind: "always" },
      { kind: "never" },
      { kind: "interval", intervalMs: 200 },
    ]),
    slowDiskEveryMs: more.pick([Infinity, 15_000]),
    fullDiskEveryMs: more.pick([Infinity, 15_000]),
    trimEveryMs: more.pick([Infinity, 5_000]),
    transferEveryMs: more.pick([Infinity, 10_000]),
    gossip: more.pick(["plain", "plain", "encrypted"]),
    moving: random.pick([0, 0.3, 1]),
    awkwardCrash: random.pick([0, 0.02, 0.1]),
    readEveryMs: 700,
    proposeEveryMs: 400,
    clockSkew: random.pick([0, 0.01]),
    ...drawRare(seed),
  };
}

/** What few runs have, drawn apart: the others stay as they were. */
function drawRare(seed: number) {
  const random = new SeededRandom(seed ^ 0x7a4e);
  const isLarge = random.chance(0.08);
  return {
    // So many vote at most.
    ...(isLarge && { machineCount: 7, spareCount: 0 }),
    wipes: random.pick(["one_at_a_time", "two_at_a_time"] as const),
    suspendEveryMs: random.pick([Infinity, Infinity, Infinity, 12_000]),
    largeEveryMs: random.chance(0.03) ? 10_000 : Infinity,
    plainStreams: random.pick(["none", "none", "some"] as const),
    olderNodes: random.pick(["none", "none", "some"] as const),
  };
}

const NO_OTHER_FAULTS = {
  spareCount: 0,
  loss: 0,
  crashEveryMs: Infinity,
  pauseEveryMs: Infinity,
  partitionEveryMs: Infinity,
  leaveEveryMs: Infinity,
  wipeEveryMs: Infinity,
  logLossEveryMs: Infinity,
  blackoutEveryMs: Infinity,
  suspendEveryMs: Infinity,
  slowDiskEveryMs: Infinity,
  fullDiskEveryMs: Infinity,
  awkwardCrash: 0,
  moving: 0,
} as const;

/**
 * Copies of disks, and nothing beside them that would make a copy take the place
 * of its original: that one has forgotten what the copy promised.
 */
export function drawCopies(seed: number): NodeSimOptions {
  return {
    ...drawOptions(seed),
    ...NO_OTHER_FAULTS,
    machineCount: seed % 2 === 0 ? 3 : 4,
    cloneEveryMs: 5_000,
    transferEveryMs: 5_000,
  };
}

/** Nodes that forget what was never synced, and few new leaders to notice it. */
export function drawUnsynced(seed: number): NodeSimOptions {
  return {
    ...drawOptions(seed),
    ...NO_OTHER_FAULTS,
    machineCount: seed % 2 === 0 ? 3 : 5,
    fsync: { kind: "never" },
    transferEveryMs: Infinity,
  };
}
