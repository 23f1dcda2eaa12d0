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
 * - "damaged_tail": the last entries of one node are damaged while it is down.
 * - "older_copy": a disk is replaced with an older copy of itself.
 * - "deleted_locally": one node drops old segments on its own.
 */
export type DataLoss =
  | "none"
  | "unsynced_on_one"
  | "unsynced_on_all"
  | "damaged_tail"
  | "older_copy"
  | "deleted_locally";

/** The storage settings and node-local faults of one run. */
export interface LocalFaults {
  readonly fsync: FsyncPolicy;
  readonly dataLoss: DataLoss;
  /**
   * Probability that a crash kills only the process instead of cutting the
   * power.
   */
  readonly killChance: number;
  /** Mean interval between failed disk operations. */
  readonly diskFailEveryMs: number;
  readonly retention: ReplicaOptions["retention"];
  /** Mean interval between wall clock jumps. */
  readonly clockJumpEveryMs: number;
  /**
   * The number of requests that the pipelining producer keeps in flight; 0
   * disables it.
   */
  readonly pipelineDepth: number;
  /**
   * Mean interval between refused connections to a running node, as a firewall
   * might cause.
   */
  readonly connectionRefusalEveryMs: number;
  /** Size of each node's disk space reserve; 0 for none. */
  readonly reserveBytes: number;
}

/** Maximum offset of a wall clock after a jump, in either direction. */
export const CLOCK_JUMP_MAX_MS = 1_500;

/** Settings that disable all node-local faults. */
export const NO_LOCAL_FAULTS: LocalFaults = {
  fsync: { kind: "always" },
  dataLoss: "none",
  killChance: 0,
  diskFailEveryMs: Infinity,
  retention: { bytesMax: undefined, ageMaxMs: undefined },
  clockJumpEveryMs: Infinity,
  pipelineDepth: 0,
  connectionRefusalEveryMs: Infinity,
  reserveBytes: 0,
};

/**
 * Generates the options and node-local faults for a seed. `overrides` replaces
 * generated values.
 */
export function drawRun(
  seed: number,
  overrides: {
    readonly localFaults?: LocalFaults;
    readonly dataLoss?: DataLoss;
  } = {},
): { readonly options: SimOptions; readonly localFaults: LocalFaults } {
  const drawn = drawOptions(seed);
  const dataLoss = overrides.dataLoss ?? drawDataLoss(drawn);
  const options = removeConflictingFaults(drawn, dataLoss);
  return {
    options,
    localFaults: overrides.localFaults ?? drawLocalFaults(options, dataLoss),
  };
}

function drawDataLoss(options: SimOptions): DataLoss {
  const random = new SeededRandom(options.seed ^ 0x33);
  if (!hasIntactDisks(options)) return "none";
  if (random.chance(0.55)) return random.chance(0.25) ? "damaged_tail" : "none";
  return random.pick<DataLoss>([
    "unsynced_on_one",
    "unsynced_on_all",
    "older_copy",
    "deleted_locally",
    "deleted_locally",
  ]);
}

/** Reports whether the run has neither wiped disks nor bit flips. */
function hasIntactDisks(options: SimOptions): boolean {
  return options.wipeAtMs === Infinity && options.bitRotEveryMs === Infinity;
}

/**
 * Disables or reduces the faults that conflict with `dataLoss`. Exemption: their
 * combination exceeds what the cluster promises to survive.
 */
function removeConflictingFaults(
  drawn: SimOptions,
  dataLoss: DataLoss,
): SimOptions {
  const options = { ...drawn, wipeAtMs: Infinity, bitRotEveryMs: Infinity };
  switch (dataLoss) {
    case "none":
      return drawn;
    case "unsynced_on_one":
      // A killed node must assume that it lost entries too, so with crashes a
      // leader would rarely be elected.
      return { ...options, crashEveryMs: Infinity, criticalCrashChance: 0 };
    case "unsynced_on_all":
      // The bound on data loss assumes that syncs happen on schedule in global
      // time.
      return {
        ...options,
        pauseEveryMs: Infinity,
        suspendEveryMs: Infinity,
        slowDiskEveryMs: Infinity,
      };
    case "damaged_tail":
      // A majority without the damaged node must remain.
      return {
        ...options,
        voterCount: Math.max(3, options.voterCount),
        changeEveryMs: Infinity,
      };
    case "older_copy":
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
        criticalCrashChance: 0,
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
        criticalCrashChance: 0,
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
function drawLocalFaults(options: SimOptions, dataLoss: DataLoss): LocalFaults {
  const random = new SeededRandom(options.seed ^ 0x3ea2);
  const weakFsync = random.pick<FsyncPolicy>([
    { kind: "never" },
    { kind: "interval", intervalMs: 100 },
  ]);
  const isUnsynced = dataLoss.startsWith("unsynced");
  const isWeakFsync = isUnsynced ||
    (hasIntactDisks(options) && dataLoss === "none" && random.chance(0.2));
  const canTrim = options.bitRotEveryMs === Infinity;
  const killChance = random.pick([0, 0, 0.5, 1]);
  const diskFailEveryMs = random.pick([Infinity, Infinity, 1_500, 500]);
  const bytesMax = random.pick([undefined, undefined, 1_500]);
  const ageMaxMs = random.pick([undefined, undefined, 2_000]);
  const connectionRefusalEveryMs = random.pick([Infinity, 600, 150]);
  const canFail = hasIntactDisks(options) && !isWeakFsync &&
    dataLoss === "none";
  return {
    fsync: isWeakFsync ? weakFsync : { kind: "always" },
    dataLoss,
    killChance: isWeakFsync ? 1 : killChance,
    diskFailEveryMs: canFail ? diskFailEveryMs : Infinity,
    retention: canTrim
      ? { bytesMax, ageMaxMs }
      : { bytesMax: undefined, ageMaxMs: undefined },
    clockJumpEveryMs: random.pick([Infinity, Infinity, 700]),
    pipelineDepth: random.pick([0, 0, 3, 8]),
    connectionRefusalEveryMs: dataLoss === "older_copy"
      ? Infinity
      : connectionRefusalEveryMs,
    reserveBytes: random.pick([0, 8_000, 24_000, 24_000]),
  };
}
