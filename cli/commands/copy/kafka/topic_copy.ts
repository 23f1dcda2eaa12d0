/**
 * Manages one target topic of a copy from Kafka. Each of its logs gets a label that
 * names the source before it gets a record, so an unlabeled log is adopted only if it
 * is empty. Its retention is paused until the producers can switch.
 */
import * as pauses from "../../../../core/cluster/logs/retention_pause.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import type { LogInfo, ProglogClient } from "../../../../net/client/mod.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { growTarget } from "../topic_target.ts";
import { PartitionCopy } from "./partition_copy.ts";
import type { TopicSettings } from "./topic_settings.ts";
import type { Problem } from "./types.ts";

/** The label `CLUSTER_ID/TOPIC_ID OFFSET`, with the position after the last run. */
const SOURCE_LABEL = "copy.kafka";
/** Maximum number of topics, and of partitions of each, with a request in flight. */
export const CONCURRENCY = 16;
/** The log of a partition that a dry run has not created. */
const MISSING_LOG = { id: -1, nextOffset: 0, labels: {} } as LogInfo;
const REMEDY =
  ". To start again, run `proglog topics delete TOPIC` on the target; `proglog copy --topic TOPIC --to OTHER` saves its records first";
const BOTH_WRITTEN =
  "Producers write to both clusters; stop those of one, and copy again";
const STAYS_PAUSED =
  "Its retention stays paused: it would delete records at once, and retention.bytes counts them before compression. Raise the limit if necessary, and run `proglog topics release TOPIC`";

/** Returns the logs of the target's topics, in the order of their partitions. */
export async function listLogs(
  target: ProglogClient,
  prefix = "",
): Promise<Map<string, LogInfo[]>> {
  const logs = await Array.fromAsync(target.logs.list({ prefix }));
  logs.sort((a, b) => (a.partition ?? 0) - (b.partition ?? 0));
  return Map.groupBy(logs, (log) => log.topic ?? log.name);
}

/** Returns the source and the position in a log's label, and its pause. */
export function readLabels(
  { labels }: LogInfo,
): { sourceId: string; offset: number; pause: string } {
  const [sourceId = "", offset] = (labels[SOURCE_LABEL] ?? "").split(" ");
  const pause = labels[pauses.PAUSE_LABEL] ?? "";
  return { sourceId, offset: Number(offset) || 0, pause };
}

/** The copy of one topic. */
export class TopicCopy {
  partitions: PartitionCopy[] = [];
  settings: TopicSettings = { configs: {}, problems: [] };
  /** The reason why none of the partitions is copied. */
  error: ProglogError | undefined;
  #sourceId = "";
  #appliedConfigs = "";
  /** The total of the source's ends when the topic was found to have moved. */
  #movedTotal = Infinity;
  #notice = "";

  constructor(readonly name: string, readonly target: ProglogClient) {}

  /** The total of the source's end offsets. */
  get endTotal(): number {
    return this.partitions.reduce((sum, { ends }) => sum + ends.endOffset, 0);
  }

  /** Returns the notices of the topic, and its first failure. */
  listProblems({ omitsOutages }: { omitsOutages: boolean }): Problem[] {
    const { name, settings } = this;
    const notices = settings.problems.filter(({ isBlocking }) => !isBlocking);
    const failure = this.#findFailure({ omitsOutages });
    const message = failure || this.#notice;
    if (message === "") return notices;
    const isBlocking = failure !== "";
    return [...notices, { kind: "topic", name, message, isBlocking }];
  }

  /** Records the failure of a step. */
  readonly fail = (error: unknown): void => {
    if (!isProglogError(error)) throw error;
    this.error = error;
  };

  /** Creates or grows the target. Throws `conflict` if its `logs` are another's. */
  async open(
    source: ClusterMetadata,
    logs: readonly LogInfo[] = [],
    mode: "do" | "dry_run",
  ): Promise<void> {
    const { name, target, settings: { configs, problems } } = this;
    const { id: topicId, errorCode, leaderIds } = source.topics.get(name)!;
    const id = `${source.clusterId}/${topicId}`;
    const partitionCount = leaderIds.length;
    if (errorCode !== 0) throw toSourceError(errorCode, "describe the topic");
    const problem = problems.find(({ isBlocking }) => isBlocking);
    if (problem) throw new ProglogError("invalid_argument", problem.message);
    for (const log of logs.slice(0, partitionCount)) {
      const { sourceId } = readLabels(log);
      const isEmpty = log.nextOffset === 0 && logs.length <= partitionCount;
      if (sourceId ? sourceId === id : isEmpty) continue;
      const reason = sourceId
        ? "The target is a copy of another cluster's topic, or the source has recreated it"
        : "The target has a topic or log of this name with other records or more partitions";
      throw new ProglogError("conflict", reason);
    }
    if (logs.length < partitionCount) {
      const settings = { partitionCount, configs };
      const topic = await target.topics.ensure(name, settings, mode);
      if (mode === "do") {
        const wanted = { ...topic, partitionCount };
        await growTarget({ client: target, topic: name }, wanted);
        const created = (await listLogs(target, name)).get(name) ?? [];
        // Another writer may have been faster, so these logs are checked too.
        return await this.open(source, created, "dry_run");
      }
    }
    this.#sourceId = id;
    this.error = undefined;
    this.partitions = leaderIds.map((leaderId, index) => {
      const log = logs[index] ?? MISSING_LOG;
      const known = this.partitions[index];
      if (known?.log.id === log.id) return known.update(log, leaderId);
      this.#appliedConfigs = this.#notice = "";
      this.#movedTotal = Infinity;
      const { offset } = readLabels(log);
      return new PartitionCopy(name, index, log, offset).update(log, leaderId);
    });
  }

  /** Follows the source's settings and start offsets, until the topic has moved. */
  async maintain(): Promise<void> {
    const { name, target, partitions, settings: { configs } } = this;
    const hasMoved = partitions.some(({ state }) => state === "moved");
    const checked = partitions.filter(({ state }) => state === "copying");
    await forEachConcurrently(checked, CONCURRENCY, async (partition) => {
      const { sourceId, pause } = readLabels(partition.log);
      if (sourceId && (pause || hasMoved)) return;
      await this.#label(partition, pauses.UNCHECKED);
    });
    if (hasMoved) {
      this.#movedTotal = Math.min(this.#movedTotal, this.endTotal);
      this.#notice ||= "It has moved: producers write to the target";
      return await this.finish("release");
    }
    // An unchecked partition may have moved.
    const text = JSON.stringify(configs);
    if (checked.length === partitions.length && text !== this.#appliedConfigs) {
      const current = (await target.topics.describe(name)).configs;
      const unset = Object.keys(current).filter((key) => !(key in configs));
      await target.topics.set(name, { configs, unset });
      this.#appliedConfigs = text;
    }
    await forEachConcurrently(checked, CONCURRENCY, async (partition) => {
      await partition.followStart(target);
    });
  }

  /** Stores the positions, from which a later run detects a truncated source. */
  async finish(retention: "release" | "keep"): Promise<void> {
    const { partitions } = this;
    await forEachConcurrently(partitions, CONCURRENCY, async (partition) => {
      const { pause, offset } = readLabels(partition.log);
      if (pause === pauses.UNCHECKED && retention === "release") {
        return await this.#release(partition);
      }
      if (partition.nextOffset !== offset) await this.#label(partition, pause);
    });
  }

  /** Returns the message of the topic's first failure, or "" if it has none. */
  #findFailure({ omitsOutages }: { omitsOutages: boolean }): string {
    const errors = this.partitions.flatMap((p) => [p.error, p.verdict?.error]);
    for (const error of [this.error, ...errors]) {
      if (error === undefined || (omitsOutages && isOutage(error))) continue;
      return error.code === "conflict" ? error.message + REMEDY : error.message;
    }
    return this.endTotal > this.#movedTotal ? BOTH_WRITTEN : "";
  }

  /** Ends the pause of a partition's retention, unless that deletes records at once. */
  async #release(partition: PartitionCopy): Promise<void> {
    const hasSizeLimit = Number(this.settings.configs["retention.bytes"]) >= 0;
    const change = { labels: { [pauses.PAUSE_LABEL]: "" } };
    const preview = hasSizeLimit &&
      await this.target.logs.alter(partition.log.name, change, "dry_run");
    const isAtRisk = preview && preview.plan.records > 0;
    await this.#label(partition, isAtRisk ? pauses.CONFIRMED : "");
    if (isAtRisk) this.#notice = STAYS_PAUSED;
  }

  async #label(partition: PartitionCopy, pause: string): Promise<void> {
    const source = `${this.#sourceId} ${partition.nextOffset}`;
    const labels = { [SOURCE_LABEL]: source, [pauses.PAUSE_LABEL]: pause };
    await this.target.logs.alter(partition.log.name, { labels });
    partition.log = { ...partition.log, labels };
  }
}
