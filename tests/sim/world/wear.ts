/**
 * What a seed decides about disks, processes and clocks of replicas beside the
 * faults that all simulators share. Drawn apart from those: they stay as they are
 * in seeds that have none of this.
 */
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import type { ReplicaOptions } from "../../../core/replica/types.ts";
import { drawOptions, type SimOptions } from "./options.ts";
import { SeededRandom } from "./random.ts";

/**
 * What disks forget of what was acknowledged: nothing; what was not synced, with
 * the power of one node at a time or of all at once; all since an older copy;
 * old segments that one node dropped on its own, as version 0.2.0 did.
 */
export type Forgetting =
  | "nothing"
  | "unsynced_of_one"
  | "unsynced_of_all"
  | "since_a_copy"
  | "deleted_locally";

export interface Wear {
  readonly fsync: FsyncPolicy;
  readonly forgetting: Forgetting;
  /** Chance of a crash to end the process and leave the power on. */
  readonly killShare: number;
  /** Mean time between two operations of a disk that fail. */
  readonly diskFailEveryMs: number;
  readonly retention: ReplicaOptions["retention"];
  /** Mean time between two turns of a machine's wall clock. */
  readonly clockTurnEveryMs: number;
  /** Requests that one of the producers has under way at a time. */
  readonly pipelined: number;
  /** Mean time between two firewalls that refuse for a node that lives. */
  readonly refuseEveryMs: number;
  /** Size of each node's reserve; 0 for none. */
  readonly reserveBytes: number;
}

/** How far a wall clock is turned, in either direction. */
export const CLOCK_TURN_MAX_MS = 1_500;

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

/** A seed decides what `directed` does not. */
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

/** No data is lost otherwise. */
function isWhole(options: SimOptions): boolean {
  return options.wipeAtMs === Infinity && options.decayEveryMs === Infinity;
}

/** What is left of other faults: these would excuse what a run is to show. */
function withoutExcuses(
  drawn: SimOptions,
  forgetting: Forgetting,
): SimOptions {
  const options = { ...drawn, wipeAtMs: Infinity, decayEveryMs: Infinity };
  switch (forgetting) {
    case "nothing":
      return drawn;
    case "unsynced_of_one":
      // Whose process was killed may have forgotten, too: few would ever lead.
      return { ...options, crashEveryMs: Infinity, awkwardCrash: 0 };
    case "unsynced_of_all":
      // A sync is on time, also by the world's clock.
      return {
        ...options,
        pauseEveryMs: Infinity,
        suspendEveryMs: Infinity,
        slowDiskEveryMs: Infinity,
      };
    case "since_a_copy":
      // It has forgotten its votes, too, until it hears a leader.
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
      // Other members must keep what one deletes, and it needs calm to be elected.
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
 * Where syncs are left to the system the power fails by `forgetting` alone, and
 * not at all by any other fault: only that loss is allowed to cost records.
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
