/** The interface of a row of the storage benchmark, and the rows' shared tools. */
import { readFileSync, writeFileSync } from "node:fs";
import { SeededRandom } from "../../sim/world/random.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import type { ValueSource } from "../../e2e/support/generated_log.ts";
import {
  type AgentProcess,
  until,
  type Workspace,
} from "../../e2e/support/process.ts";
import { STORAGE_TIMEOUT_MS } from "../../e2e/support/storage.ts";

export const MB = 1_000_000;
export const MIB = 1024 * 1024;
/** The unit of the CPU times in /proc. */
const MICROSECONDS_PER_TICK = 10_000;
/** The period of `jsonEvents`, which is far larger than a compressed block. */
const EVENT_COUNT = 50_000;

/** One measured value. */
export interface Result {
  readonly work: string;
  readonly value: number;
  readonly unit: string;
  readonly goal?: readonly ["at least" | "at most", number];
  readonly note?: string;
  /** The formatted values of which `value` is the ratio. */
  readonly operands?: readonly string[];
}

/** The context in which a row runs. */
export interface RowContext {
  readonly workspace: Workspace;
  /** The factor for all sizes. */
  readonly scale: number;
  /** The values of the command-line flags. */
  readonly flags: Readonly<Record<string, string | undefined>>;
  /** Prints a result. A row reports only after it has verified its records. */
  readonly report: (result: Result) => void;
}

/** A measurement on agents that the row starts in its workspace. */
export type Row = (context: RowContext) => Promise<void>;

/** Formats a number with three significant digits, or as an integer from 100. */
export function formatNumber(value: number): string {
  const rounded = value >= 100 ? Math.round(value) : +value.toPrecision(3);
  return rounded.toLocaleString("en-US", { maximumFractionDigits: 6 });
}

/** Returns the fields of a result that is the ratio of two values. */
export function compareValues(
  values: readonly [number, number],
  unit: string,
): Pick<Result, "operands" | "value" | "unit"> {
  const operands = values.map((value) => `${formatNumber(value)} ${unit}`);
  return { operands, value: values[0] / values[1], unit: "" };
}

/** Returns a client that waits for slow storage operations. */
export function connect(cluster: Cluster): ProglogClient {
  return clusterClient(cluster, { timeoutMs: STORAGE_TIMEOUT_MS });
}

/**
 * Packs all records and erases the deleted ones. It polls more often than
 * `proglog cluster pack`, so that its duration is that of the work.
 */
export async function packAll(client: ProglogClient): Promise<void> {
  const { erasureIndex } = await client.storage.erase();
  await until("all records are packed", async () => {
    const { storage } = await client.status();
    return storage.isErased && storage.erasureIndex >= erasureIndex;
  }, STORAGE_TIMEOUT_MS);
}

/** Runs `work`, and returns its duration in seconds. */
export async function timeSeconds(
  work: () => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1_000;
}

/** Calls `work` for each number below `count`, with 64 calls in flight. */
export async function forEachConcurrently(
  count: number,
  work: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: 64 }, async () => {
    while (next < count) await work(next++);
  }));
}

/** Restarts the only agent of a cluster, which empties its caches. */
export async function restartAgent(cluster: Cluster): Promise<AgentProcess> {
  const [name = ""] = cluster.names;
  await cluster.agent(name).stop("SIGTERM");
  const agent = await cluster.launch(name);
  await cluster.leader();
  return agent;
}

/** Runs `work`, and returns an agent's resident memory before it and at its peak. */
export async function watchMemory(
  { pid }: AgentProcess,
  work: () => Promise<unknown>,
): Promise<{ beforeMib: number; peakMib: number }> {
  const readMib = (field: string) => readProcField(pid, "status", field) / 1024;
  // This value resets the peak to the current size; see proc(5).
  writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const beforeMib = readMib("VmRSS");
  await work();
  return { beforeMib, peakMib: readMib("VmHWM") };
}

/** Returns the user and system time of all threads of a process. */
export function readCpuMicroseconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * MICROSECONDS_PER_TICK;
}

/** Returns a numeric field of a file in a process's directory in /proc. */
export function readProcField(
  pid: number,
  file: string,
  field: string,
): number {
  const text = readFileSync(`/proc/${pid}/${file}`, "utf8");
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, "m").exec(text)![1]);
}

/**
 * Returns a source of web shop events of about 115 bytes. Each has a random ID
 * of 64 bits, and random numbers in three other fields.
 */
export function jsonEvents(): ValueSource {
  const random = new SeededRandom(1);
  const below = (limit: number) => random.nextU32() % limit;
  const hex = () => random.nextU32().toString(16).padStart(8, "0");
  const encoder = new TextEncoder();
  const events = Array.from(
    { length: EVENT_COUNT },
    () =>
      encoder.encode(JSON.stringify({
        id: hex() + hex(),
        kind: ["view", "cart", "order"][below(3)],
        path: `/items/${below(5_000)}`,
        cents: below(100_000),
        country: "DE",
        agent: `shop-app/4.${below(9)}`,
      })),
  );
  return (offset) => events[offset % EVENT_COUNT]!;
}
