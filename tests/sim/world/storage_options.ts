/**
 * The pack settings and storage faults of a replica or node simulation. They
 * are drawn from a separate generator, so they do not affect the other options.
 */
import type { PackLimits } from "../../../core/pack/limits.ts";
import type { Compression } from "../../../core/pack/pack_format.ts";
import type { ThrottleLimits } from "../../../core/replica/packs/types.ts";
import type { StoreFaults } from "../../support/memory_store.ts";
import { SeededRandom } from "./random.ts";

/** The places where a simulated cluster may keep its packs. */
export const STORAGE_MODES = ["local", "archive"] as const;

/** The place where a simulated cluster keeps its packs. */
export type StorageMode = typeof STORAGE_MODES[number];

/**
 * The storage settings of one run. Times are virtual milliseconds, and Infinity
 * disables an event.
 */
export interface StorageOptions {
  readonly mode: StorageMode;
  readonly limits: PackLimits;
  /** The size of a node's segments above which the oldest are packed, or undefined for the default. */
  readonly localBytes: number | undefined;
  readonly cacheBytes: number;
  /** The time within which deleted records must leave all disks. */
  readonly eraseWithinMs: number;
  /** Mean interval between the operator's requests for an erasure. */
  readonly eraseEveryMs: number;
  /** Mean interval between writes to a compacted log. */
  readonly keyedWriteEveryMs: number;
  /** The time from which the operator tries to enable the archive. */
  readonly archiveAtMs: number;
  readonly backupIntervalMs: number;
  readonly archiveKeepMs: number;
  readonly storeFaults: Partial<StoreFaults>;
  /** Mean interval between outages of the store, for one node or for all. */
  readonly outageEveryMs: number;
  /** Mean interval between temporary losses or truncations of an archived pack. */
  readonly objectDamageEveryMs: number;
  /** Mean interval between faults in the pack files of one node. */
  readonly packDamageEveryMs: number;
  /** Mean interval between permanent losses or truncations of objects other than packs. */
  readonly objectLossEveryMs: number;
  readonly honoursConditions: boolean;
  /** The time for which the operator ignores that the cluster has lost its prefix. */
  readonly forkAfterMs: number;
  /** The copy of the cluster that the replica simulator starts, if any. */
  readonly twin: TwinOptions | undefined;
  /** The simulated worker threads. Without them, jobs run inline and take no time. */
  readonly worker: WorkerOptions | undefined;
}

/** The faults of the pack workers, and the throttle that their delays cause. */
export interface WorkerOptions {
  /** Maximum delay of a message to or from a worker. */
  readonly delayMaxMs: number;
  /** The probability that a worker exits before a message. */
  readonly exitRate: number;
  readonly throttle: ThrottleLimits;
}

/** The settings of a second cluster that starts from copies of all disks. */
export interface TwinOptions {
  /** Whether the files are copied, which a node can detect, or the devices. */
  readonly kind: "files" | "device";
  /** The part of the safety phase after which the disks are copied. */
  readonly copyAtFraction: number;
  /** The age of the copies at the start, or Infinity to start after the original's end. */
  readonly startAfterMs: number;
  readonly role: "idle" | "appends" | "deletes";
}

/** Generates the storage settings for a seed. `mode` replaces the drawn mode. */
export function drawStorage(seed: number, mode?: StorageMode): StorageOptions {
  const random = new SeededRandom(seed ^ 0x9ac5);
  // A second generator, so that adding a setting does not change the others.
  const laterRandom = new SeededRandom(seed ^ 0x51e7);
  const drawnMode = random.pick(STORAGE_MODES);
  const hasArchive = (mode ?? drawnMode) === "archive";
  const blockBytes = random.pick([200, 600, 1_500]);
  const packBytes = random.pick([3, 8]) * blockBytes;
  const archiveAtMs = random.pick([0, 0, 1_000, 2_500]);
  const worker = drawWorker(new SeededRandom(seed ^ 0x3072));
  const limits = {
    blockBytes,
    packBytes,
    dedicatedBytes: random.pick([packBytes / 4, packBytes]),
    sortBytes: random.pick([1_000, 20_000]),
    jobBytes: random.pick([4_000, 100_000]),
    chunkBytes: random.pick([1_000, 8_000]),
    partBytes: laterRandom.pick([40, 40, 150, 64_000]),
    // The workloads have about a dozen keys, and 130 bytes hold four.
    keyBytes: laterRandom.pick([130, 130, 900, 20_000]),
  };
  const options: StorageOptions = {
    mode: mode ?? drawnMode,
    localBytes: random.pick([1_000, 4_000, 16_000, 1_000_000]),
    cacheBytes: random.pick([4_000, 64_000]),
    limits: { ...limits, batchBytes: random.pick([0, 0, 1_000]) },
    eraseWithinMs: random.pick([Infinity, Infinity, 3_000]),
    eraseEveryMs: random.pick([Infinity, Infinity, 1_500, 500]),
    keyedWriteEveryMs: random.pick([Infinity, 30]),
    archiveAtMs: hasArchive ? archiveAtMs : Infinity,
    backupIntervalMs: random.pick([100, 500]),
    archiveKeepMs: random.pick([0, 1_000, 60_000]),
    storeFaults: {
      delayMaxMs: random.pick([0, 2, 10]),
      failureRate: random.pick([0, 0.01, 0.05]),
      lateWriteRate: random.pick([0, 0.03]),
      pageSize: random.pick([5, 1_000]),
      shortPageRate: random.pick([0, 0.2]),
      timeoutMs: random.pick([5, 300]),
    },
    outageEveryMs: random.pick([Infinity, 1_000]),
    objectDamageEveryMs: random.pick([Infinity, Infinity, 500]),
    packDamageEveryMs: random.chance(0.2) ? 200 : Infinity,
    objectLossEveryMs: random.pick([Infinity, Infinity, 400]),
    honoursConditions: random.chance(0.7),
    forkAfterMs: random.pick([0, 1_000, 9_000]),
    twin: random.chance(0.8) && hasArchive ? drawTwin(random) : undefined,
    worker,
    // Only segments that exceed their limit throttle appends.
    ...(worker && { localBytes: 1_000 }),
  };
  return addForecast(options, new SeededRandom(seed ^ 0x5473));
}

/** Lets some runs defer the packing and merging of short-lived records. */
function addForecast(
  options: StorageOptions,
  random: SeededRandom,
): StorageOptions {
  if (!random.chance(0.25)) return options;
  const limits = {
    ...options.limits,
    localBytesDefault: options.localBytes!,
    shortLifetimeMs: random.pick([1_000, 3_000, 10_000]),
  };
  return {
    ...options,
    limits,
    ...(random.chance(0.7) && { localBytes: undefined }),
  };
}

function drawWorker(random: SeededRandom): WorkerOptions | undefined {
  if (!random.chance(0.3)) return undefined;
  return {
    delayMaxMs: random.pick([1, 5, 20]),
    exitRate: random.pick([0, 0.002, 0.02]),
    throttle: {
      // A job packs a fifth of the span, which must exceed the entries that the
      // job itself appends. Otherwise the backlog never shrinks.
      spanBytesMin: 2_000,
      bytesPerSecondMin: random.pick([4_000, 20_000]),
      stallTimeoutMs: 1_000,
    },
  };
}

function drawTwin(random: SeededRandom): TwinOptions {
  return {
    kind: random.pick(["files", "device", "device"] as const),
    copyAtFraction: random.pick([0.1, 0.3, 0.6]),
    startAfterMs: random.pick([1, 1, 300, Infinity]),
    role: random.pick(["idle", "appends", "deletes", "deletes"] as const),
  };
}

/** The longest run of zero bytes that one pair of bytes encodes. */
const ZERO_RUN_MAX = 255;

/**
 * A deterministic codec that encodes each run of zero bytes as a zero and its
 * length. It shrinks some blocks and not others. Values without a zero byte
 * stay readable, so a checker can search packs without the product's decoder.
 */
export const SIM_COMPRESSION: Compression = {
  compress(bytes) {
    const output = new Uint8Array(2 * bytes.length);
    let length = 0;
    for (let at = 0; at < bytes.length;) {
      output[length++] = bytes[at]!;
      const from = at++;
      if (bytes[from] !== 0) continue;
      while (bytes[at] === 0 && at - from < ZERO_RUN_MAX) at++;
      output[length++] = at - from;
    }
    return Promise.resolve(output.slice(0, length));
  },
  decompress(bytes, { bytesMax }) {
    const output = new Uint8Array(bytesMax);
    let length = 0;
    for (let at = 0; at < bytes.length; at++) {
      if (bytes[at] === 0) length += bytes[++at] ?? Infinity;
      else output[length++] = bytes[at]!;
    }
    return length > bytesMax
      ? Promise.reject(new Error("The output is too large"))
      : Promise.resolve(output.subarray(0, length));
  },
};
