/**
 * Finds the topic and partition of a log. The name is not enough, because "sessions/42"
 * is either a partition of the topic "sessions" or a topic of its own.
 */
import { useEffect, useState } from "preact/hooks";
import {
  parsePartition,
  type Partition,
} from "../../../core/text/vocabulary.ts";
import { call, CallError, isDenied } from "./api.ts";
import type { LogInfo } from "./messages.ts";

/** Returns the partition that a log stores. */
export type Locate = (log: string) => Partition;

/** A cache of the partitions of logs. */
export class PartitionResolver {
  readonly #countPartitions: (topic: string) => Promise<number>;
  readonly #partitionCounts = new Map<string, number>();
  readonly #resolvedLogs = new Set<string>();

  /** `countPartitions` returns 0 for a topic that is missing or not visible. */
  constructor(
    countPartitions: (topic: string) => Promise<number> = fetchPartitionCount,
  ) {
    this.#countPartitions = countPartitions;
  }

  /** Looks up the logs that are new to the cache, with one call for each topic. */
  async resolve(logs: readonly string[]): Promise<void> {
    const countedTopics = new Set<string>();
    for (const log of logs) {
      const { topic, partition } = parsePartition(log);
      if (partition === 0 || this.#resolvedLogs.has(log)) continue;
      if (!countedTopics.has(topic)) {
        this.#partitionCounts.set(topic, await this.#countPartitions(topic));
        countedTopics.add(topic);
      }
      this.#resolvedLogs.add(log);
    }
  }

  /** Returns the partition of a log. Until the log is resolved, its name decides. */
  locate(log: string): Partition {
    const suggested = parsePartition(log);
    const isTopic = this.#resolvedLogs.has(log) &&
      suggested.partition >= this.#partitionCounts.get(suggested.topic)!;
    const { topic, partition } = parsePartition(log, () => isTopic);
    const partitionCount = this.#partitionCounts.get(topic) || 1;
    return { topic, partition, partitionCount };
  }

  /** Returns the items with the topic and partition of their logs. */
  async addPartitions<Item extends { readonly log: string }>(
    items: readonly Item[],
  ): Promise<(Item & Partition)[]> {
    await this.resolve(items.map(({ log }) => log));
    return items.map((item) => ({ ...item, ...this.locate(item.log) }));
  }
}

/** Returns a resolver that lasts as long as the component. */
export function useResolver(): PartitionResolver {
  return useState(() => new PartitionResolver())[0];
}

/** Resolves logs in the background, and renders the component again when it is done. */
export function usePartitions(logs: readonly string[]): Locate {
  const resolver = useResolver();
  const createLocate = (): Locate => (log) => resolver.locate(log);
  const [locate, setLocate] = useState(createLocate);
  useEffect(() => {
    // After a failure, the logs that were not resolved are judged by their names.
    const update = () => setLocate(createLocate);
    resolver.resolve(logs).then(update, update);
  }, [logs.join(" ")]);
  return locate;
}

/** Returns the partition that a described log stores. */
export function toPartition(
  { name, topic = name, partition = 0, partitionCount = 1 }: LogInfo,
): Partition {
  return { topic, partition, partitionCount };
}

/** Fetches the partition count of a topic, or 0 if it is missing or not visible. */
export async function fetchPartitionCount(name: string): Promise<number> {
  try {
    const log = await call<LogInfo>("proglog.v1.Logs/Describe", { name });
    return log.partitionCount ?? 1;
  } catch (error) {
    const isMissing = error instanceof CallError && error.code === "not_found";
    if (isMissing || isDenied(error)) return 0;
    throw error;
  }
}
