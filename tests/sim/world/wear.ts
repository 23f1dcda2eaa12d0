/**
 * The disk, process and clock faults that only the replica simulator injects.
 * They are drawn from separate generators, so they do not affect the options
 * that all simulators share.
 */
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import type { ReplicaOptions } from "../../../core/replica/types.ts";
import { drawOptions, type SimOptions } from "./options.ts";
import { SeededRandom } from "./random.ts";

/**
 * The way in which disks lose acknowledged data during a run.
 *
 * - "none": they lose nothing.
 * - "unsynced_on_one": one node at a time loses power, and its unsynced writes.
 * - "unsynced_on_all": all nodes lose power at once.
 * - "older_copy": a disk is replaced with an older copy of itself.
 * - "deleted_locally": one node drops old segments, as version 0.2.0 did.
 */
export type Forgetting =
  | "nothing"
  | "unsynced_of_one"
  | "unsynced_of_all"
  | "since_a_copy"
  | "deleted_locally";

/** The storage settings and node-local faults of one run. */
export interface Wear {
  readonly fsync: FsyncPolicy;
  readonly forgetting: Forgetting;
  /**
   * Probability that a crash kills only the process instead of cutting the
   * power.
   */
  readonly killShare: number;
  /** Mean interval between failed disk operations. */
  readonly diskFailEveryMs: number;
  readonly retention: ReplicaOptions["retention"];
  /** Mean interval between wall clock jumps. */
  readonly clockTurnEveryMs: number;
  /**
   * The number of requests that the pipelining producer keeps in flight; 0
   * disables it.
   */
  readonly pipelined: number;
  /**
   * Mean interval between refused connections to a running node, as a firewall
   * might cause.
   */
  readonly refuseEveryMs: number;
  /** Size of each node's disk space reserve; 0 for none. */
  readonly reserveBytes: number;
}

/** Maximum offset of a wall clock after a jump, in either direction. */
export const CLOCK_TURN_MAX_MS = 1_500;

/** Settings that disable all node-local faults. */
export const NO_WEAR: Wear = {
  fsync: { kind: "always" },
  forgetting: "nothing",
  killShare: 0,
  diskFailEveryMs: Infinity,
  retention: { bytesMax: undefined, ageMaxMs: undefined },
  clockTurnEveryMs: Infinity,
  pipelined: 0,
  refuseEveryMs: Infinity,
  reserveBytes: 0,
};

/**
 * Generates the options and node-local faults for a seed. `overrides` replaces
 * generated values.
 */
export function drawRun(
  seed: number,
  directed: { readonly wear?: Wear; readonly forgetting?: Forgetting } = {},
): { readonly options: SimOptions; readonly wear: Wear } {
  const drawn = drawOptions(seed);
  const forgetting = directed.forgetting ?? drawForgetting(drawn);
  const options = withoutExcuses(drawn, forgetting);
  return { options, wear: directed.wear ?? drawWear(options, forgetting) };
}

function drawForgetting(options: SimOptions): Forgetting {
  const random = new SeededRandom(options.seed ^ 0x33);
  if (!isWhole(options) || random.chance(0.55)) return "nothing";
  return random.pick<Forgetting>([
    "unsynced_of_one",
    "unsynced_of_all",
    "since_a_copy",
    "deleted_locally",
    "deleted_locally",
  ]);
}

/** Reports whether the run has neither wiped disks nor bit flips. */
function isWhole(options: SimOptions): boolean {
  return options.wipeAtMs === Infinity && options.decayEveryMs === Infinity;
}

/**
 * Disables or reduces the faults that, combined with `dataLoss`, would
 * legitimately violate an invariant.
 */
function withoutExcuses(
  drawn: SimOptions,
  forgetting: Forgetting,
): SimOptions {
  const options = { ...drawn, wipeAtMs: Infinity, decayEveryMs: Infinity };
  switch (forgetting) {
    case "nothing":
      return drawn;
    case "unsynced_of_one":
      // A killed node must assume that it lost entries too, so with crashes a
      // leader would rarely be elected.
      return { ...options, crashEveryMs: Infinity, awkwardCrash: 0 };
    case "unsynced_of_all":
      // The bound on data loss assumes that syncs happen on schedule in global
      // time.
      return {
        ...options,
        pauseEveryMs: Infinity,
        suspendEveryMs: Infinity,
        slowDiskEveryMs: Infinity,
      };
    case "since_a_copy":
      // A restored node has also forgotten its votes, which is unsafe until it
      // hears from a leader.
      return {
        ...options,
        voterCount: Math.max(3, options.voterCount),
        loss: 0,
        duplication: 0,
        reordering: 0,
        changeEveryMs: Infinity,
        crashEveryMs: 1_500,
        awkwardCrash: 0,
        partitionEveryMs: 1_500,
      };
    case "deleted_locally":
      // Other members must keep what one node deletes, and that node needs a
      // stable period to be elected.
      return {
        ...options,
        voterCount: Math.max(3, options.voterCount),
        changeEveryMs: Infinity,
        loss: Math.min(0.01, options.loss),
        crashEveryMs: Math.max(3_000, options.crashEveryMs),
        awkwardCrash: 0,
        partitionEveryMs: Math.max(3_000, options.partitionEveryMs),
        compactEveryMs: Math.max(2_000, options.compactEveryMs),
      };
  }
}

/**
 * Generates the node-local faults. If the fsync policy is not "always", crashes
 * kill only the process, so that only the fault chosen by `dataLoss` can lose
 * records.
 */
function drawWear(options: SimOptions, forgetting: Forgetting): Wear {
  const random = new SeededRandom(options.seed ^ 0x3ea2);
  const weak = random.pick<FsyncPolicy>([
    { kind: "never" },
    { kind: "interval", intervalMs: 100 },
  ]);
  const isUnsynced = forgetting.startsWith("unsynced");
  const isWeak = isUnsynced ||
    (isWhole(options) && forgetting === "nothing" && random.chance(0.2));
  const canTrim = options.decayEveryMs === Infinity;
  const killShare = random.pick([0, 0, 0.5, 1]);
  const diskFailEveryMs = random.pick([Infinity, Infinity, 1_500, 500]);
  const bytesMax = random.pick([undefined, undefined, 1_500]);
  const ageMaxMs = random.pick([undefined, undefined, 2_000]);
  const refuseEveryMs = random.pick([Infinity, 600, 150]);
  const canFail = isWhole(options) && !isWeak && forgetting === "nothing";
  return {
    fsync: isWeak ? weak : { kind: "always" },
    forgetting,
    killShare: isWeak ? 1 : killShare,
    diskFailEveryMs: canFail ? diskFailEveryMs : Infinity,
    retention: canTrim
      ? { bytesMax, ageMaxMs }
      : { bytesMax: undefined, ageMaxMs: undefined },
    clockTurnEveryMs: random.pick([Infinity, Infinity, 700]),
    pipelined: random.pick([0, 0, 3, 8]),
    refuseEveryMs: forgetting === "since_a_copy" ? Infinity : refuseEveryMs,
    reserveBytes: random.pick([0, 8_000, 24_000, 24_000]),
  };
}
