/**
 * Divides the memory budget of a node among its caches, queues and buffers. The
 * limits differ between nodes, so they may delay or reject a request, but must
 * never affect how an entry is applied or what a pack contains.
 */

const MIB = 1024 * 1024;

/** The smallest supported budget. A smaller one has the same limits. */
export const BUDGET_BYTES_MIN = 256 * MIB;

/** The rule that derives the limit of a pool from the budget. */
interface PoolRule {
  /** The limit in MiB for each GiB of the budget. */
  readonly mibPerGib: number;
  /** The lowest limit, for a pool that must fit the largest record or batch. */
  readonly minMib?: number;
  /** The limit above which more memory would only lengthen a queue. */
  readonly maxMib: number;
}

const POOLS = {
  /** Records and commands that wait for their commit. */
  proposals: { mibPerGib: 64, minMib: 48, maxMib: 128 },
  /** Raft messages that wait for a turn of their replica. */
  raft_messages: { mibPerGib: 32, minMib: 16, maxMib: 64 },
  /** Unfinished requests on the RPC port. */
  rpc_requests: { mibPerGib: 64, minMib: 32, maxMib: 96 },
  /** Unread responses on the RPC port, half for each version of HTTP. */
  rpc_responses: { mibPerGib: 72, minMib: 72, maxMib: 96 },
  /** Unfinished requests on the Kafka port. */
  kafka_requests: { mibPerGib: 40, maxMib: 80 },
  /** Unread responses on the Kafka port. */
  kafka_responses: { mibPerGib: 36, minMib: 36, maxMib: 48 },
  /** The fetch sessions of Kafka consumers. */
  fetch_sessions: { mibPerGib: 16, maxMib: 64 },
  /** Appends to Durable Streams that are in progress. */
  stream_appends: { mibPerGib: 32, maxMib: 64 },
  /** The jobs that the leader tracks for all work queues, and its filters of keys and job IDs. */
  jobs: { mibPerGib: 128, maxMib: 1024 },
  /** Decompressed blocks of packs. */
  pack_cache: { mibPerGib: 32, maxMib: 64 },
  /** The caches of `BATCH_CACHE_SHARES`. */
  batch_cache: { mibPerGib: 40, minMib: 20, maxMib: 80 },
  /** Blocks of index files, and indexes that have no file. */
  index_cache: { mibPerGib: 28, minMib: 16, maxMib: 56 },
} as const satisfies Record<string, PoolRule>;

/** The fraction of the pool `batch_cache` that each of its caches may use. */
const BATCH_CACHE_SHARES = {
  /** Decompressed Kafka batches of segments. */
  decoded_batches: 0.4,
  /** Windows of segments in which the entries of many logs are interleaved. */
  windows: 0.4,
  /** The newest records of partitions, encoded once for all their Kafka consumers. */
  shared_chunks: 0.2,
} as const;

/** The budget from which a node admits the documented numbers of streams and readers. */
const FULL_COUNTS_BUDGET_BYTES = 1024 * MIB;

/** The memory of the runtime and of the pack thread. */
const RUNTIME_BYTES = 192 * MIB;
/** The part of the remaining budget for live data. Garbage and snapshots take the rest. */
const LIVE_FRACTION = 0.6;
/** The live data that the smallest budget allows. */
const LIVE_BYTES_MIN = 96 * MIB;

/** The name of a pool, as it appears in the status and the metrics. */
export type PoolName = keyof typeof POOLS;

/** The limit of each pool in bytes. */
export type PoolLimits = Readonly<Record<PoolName, number>>;

/** The limit and the current size of one pool. */
export interface PoolUsage {
  readonly name: PoolName;
  readonly usedBytes: number;
  readonly limitBytes: number;
}

/** The size of a budget, and what determined it. */
export interface BudgetSize {
  readonly bytes: number;
  readonly source: "option" | "cgroup" | "machine";
}

/** The limits of the pools of one node, and their usage. */
export class NodeBudget {
  readonly size: BudgetSize;
  readonly limits: PoolLimits;
  readonly #meters: { name: PoolName; measure: () => number }[] = [];

  /** Creates a budget. By default, every pool has its highest limit. */
  constructor(
    size: BudgetSize = { bytes: Number.MAX_SAFE_INTEGER, source: "machine" },
    overrides: Partial<PoolLimits> = {},
  ) {
    this.size = size;
    this.limits = { ...computePoolLimits(size.bytes), ...overrides };
  }

  /** Returns the part of a limit on concurrent streams or readers that fits the budget. */
  scaleCount(countMax: number): number {
    const bytes = Math.max(this.size.bytes, BUDGET_BYTES_MIN);
    return Math.floor(countMax * Math.min(1, bytes / FULL_COUNTS_BUDGET_BYTES));
  }

  /** Registers a user of a pool. `measure` returns its size, and is never unregistered. */
  track(name: PoolName, measure: () => number): void {
    this.#meters.push({ name, measure });
  }

  /** Returns the usage of every pool. */
  measure(): PoolUsage[] {
    return (Object.keys(POOLS) as PoolName[]).map((name) => ({
      name,
      usedBytes: this.#meters.filter((meter) => meter.name === name)
        .reduce((sum, { measure }) => sum + Math.round(measure()), 0),
      limitBytes: this.limits[name],
    }));
  }
}

/** Returns the part of a pool that none of its users holds. */
export function getFreeBytes(budget: NodeBudget, pool: PoolName): number {
  const usage = budget.measure().find(({ name }) => name === pool)!;
  return usage.limitBytes - usage.usedBytes;
}

/** Returns the limit of one of the caches that share the pool `batch_cache`. */
export function getCacheBytesMax(
  { limits }: NodeBudget,
  cache: keyof typeof BATCH_CACHE_SHARES,
): number {
  return Math.floor(limits.batch_cache * BATCH_CACHE_SHARES[cache]);
}

/** Returns the limits of the pools for a budget. */
export function computePoolLimits(budgetBytes: number): PoolLimits {
  const budgetGib = Math.max(budgetBytes, BUDGET_BYTES_MIN) / (1024 * MIB);
  const entries = Object.entries<PoolRule>(POOLS).map(([name, rule]) => {
    const { mibPerGib, minMib = 0, maxMib } = rule;
    const mib = Math.max(minMib, Math.floor(mibPerGib * budgetGib));
    return [name, Math.min(mib, maxMib) * MIB];
  });
  return Object.fromEntries(entries);
}

/** Returns the size of the live objects and buffers that exhausts a budget. */
export function getLiveBytesMax(budgetBytes: number): number {
  return Math.max(
    LIVE_BYTES_MIN,
    (budgetBytes - RUNTIME_BYTES) * LIVE_FRACTION,
  );
}

/** The limits of a node with ample memory. */
export const POOL_LIMITS_MAX: PoolLimits = computePoolLimits(Infinity);
