/**
 * The topic management API of the client: list, create, describe, set, grow and
 * delete. A topic is a list of logs, one for each partition.
 */
import {
  type Checks,
  flag,
  invalidArgumentError,
  listOf,
  nonEmptyText,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { isProglogError } from "../../core/errors.ts";
import { PARTITION_COUNT_MAX } from "../../core/limits.ts";
import { Logs } from "../rpc/gen/proglog/v1/logs_pb.ts";
import {
  ConfigOperation,
  type PartitionInfo as WirePartition,
  type TopicInfo as WireTopic,
  Topics as Service,
} from "../rpc/gen/proglog/v1/topics_pb.ts";
import { fromWirePlan, isDryRun, type Mode, type Plan } from "./plan.ts";
import type { LeaderCall } from "./unary.ts";
import { checkArgumentCount } from "./arguments.ts";
import {
  toConfigChanges,
  TOPIC_SETTING_CHECKS,
  type TopicSettings,
} from "./topic_settings.ts";
import { type ChangeMode, toModeFields } from "./plan_scope.ts";

/** The name, partition count and configuration of a topic. */
export interface TopicDefinition {
  /** The name of the topic, which is also that of the log of partition 0. */
  readonly name: string;
  /**
   * The ID of the log of partition 0. A topic that is deleted and created again
   * has another ID. It is 0 after a dry run of {@link Topics.create}.
   */
  readonly id: number;
  /** The number of partitions. */
  readonly partitionCount: number;
  /** The configuration by Kafka's keys, such as "retention.ms", without default values. */
  readonly configs: Readonly<Record<string, string>>;
}

/** A topic with the totals of its partitions, as reported by the leader. */
export interface TopicInfo extends TopicDefinition {
  /** The number of records. With `mayHaveGaps` it is an upper bound. */
  readonly recordCount: number;
  /** Whether compaction, transactions or a copy may have left offsets without a record. */
  readonly mayHaveGaps: boolean;
  /** Approximate size of the records on one node's disk, in bytes. */
  readonly sizeBytes: number;
  /**
   * Approximate size of its results, waiting jobs, job IDs, idempotency keys and
   * schedules, in bytes. `sizeBytes` omits them.
   */
  readonly hiddenBytes: number;
  /**
   * The time of the last append, in milliseconds since the Unix epoch; undefined
   * if there was none.
   */
  readonly appendedMs: number | undefined;
  /** The partitions in order. It is empty unless {@link Topics.describe} requests them. */
  readonly partitions: readonly PartitionInfo[];
}

/** The state of one partition of a topic. */
export interface PartitionInfo {
  /** The number of the partition, starting at 0. */
  readonly partition: number;
  /** The name of the partition's log. */
  readonly log: string;
  /** The ID of the partition's log. */
  readonly logId: number;
  /** The offset of the oldest retained record. */
  readonly lowestOffset: number;
  /** The offset that the next record will get. */
  readonly nextOffset: number;
  /** The offset at which reads stop, if an open transaction withholds records. */
  readonly stableOffset?: number;
  /** Approximate size of the records on one node's disk, in bytes. */
  readonly sizeBytes: number;
  /**
   * The time of the last append, in milliseconds since the Unix epoch; undefined
   * if there was none.
   */
  readonly appendedMs: number | undefined;
}

/** The settings of a new topic. */
export interface NewTopic extends TopicSettings {
  /** The number of partitions, from 1 to 10,000. Defaults to 1. */
  readonly partitions?: WholeNumber;
  /** The number of partitions; another name for `partitions`. */
  readonly partitionCount?: WholeNumber;
}

/** A change to the configuration of a topic. Omitted settings keep their value. */
export interface TopicChanges extends TopicSettings {
  /** Kafka's keys that return to their default values. */
  readonly unset?: readonly string[];
}

/** The result of {@link Topics.set}. */
export interface ChangedTopic {
  /** The topic after the change, or as it would be in a dry run. */
  readonly topic: TopicDefinition;
  /** The records that the new configuration deletes, or would delete in a dry run. */
  readonly plan: Plan;
}

const NEW_TOPIC_CHECKS = {
  partitions: optional(checkPartitionCount),
  partitionCount: optional(checkPartitionCount),
  ...TOPIC_SETTING_CHECKS,
} satisfies Checks<NewTopic>;

const CHANGES_CHECKS = {
  ...TOPIC_SETTING_CHECKS,
  unset: optional(listOf(text)),
} satisfies Checks<TopicChanges>;

const LIST_CHECKS = { prefix: optional(text) };
const DESCRIBE_CHECKS = { partitions: optional(flag) };

/**
 * Manages the topics of a cluster. Available as `ProglogClient.topics`. A log that
 * is not a partition of another topic is a topic with one partition.
 */
export class Topics {
  readonly #callLeader: LeaderCall;

  /**
   * Use `ProglogClient.topics` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall) {
    this.#callLeader = callLeader;
  }

  /**
   * Yields the topics that the caller may access, ordered by name. If `prefix` is
   * set, only names that start with it are listed.
   */
  async *list(options: { prefix?: string } = {}): AsyncGenerator<TopicInfo> {
    checkArgumentCount("topics.list()", arguments, ["options"]);
    const { prefix = "" } = readOptions(options, LIST_CHECKS, {
      call: "topics.list()",
    });
    for (let page = "";;) {
      const request = { prefix, page };
      const response = await this.#callLeader(Service.method.list, request);
      yield* response.topics.map(toTopicInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Creates a topic with the logs of all its partitions.
   *
   * @param name Up to 249 letters, digits and the characters `._-`. A topic with one
   *   partition may also have "/" in its name, which hides it from Kafka clients.
   * @param mode Pass "dry_run" to check the request without applying it.
   * @throws {ProglogError} `already_exists` if a topic or a log has this name.
   */
  async create(
    name: string,
    settings: NewTopic = {},
    mode: Mode = "do",
  ): Promise<TopicDefinition> {
    checkArgumentCount("topics.create()", arguments, [
      "name",
      "settings",
      "mode",
    ]);
    const { partitions, partitionCount, ...checked } = readOptions(
      settings,
      NEW_TOPIC_CHECKS,
      {
        call: "topics.create()",
        name: "settings",
      },
    );
    if (partitions !== undefined && partitionCount !== undefined) {
      throw invalidArgumentError("partitions", {
        actual: "both",
        expected: '"partitions" or "partitionCount"',
      });
    }
    const { configs } = toConfigChanges(checked);
    return toDefinition(
      await this.#callLeader(Service.method.create, {
        name: nonEmptyText(name, "name"),
        partitionCount: partitions ?? partitionCount ?? 1,
        configs,
        dryRun: isDryRun(mode),
      }),
    );
  }

  /**
   * Returns a topic, creating it with `settings` if it does not exist. An existing
   * topic keeps its partitions and configuration, and does not require the "create"
   * permission.
   *
   * @param mode Pass "dry_run" to check the request without applying it.
   */
  async ensure(
    name: string,
    settings: NewTopic = {},
    mode: Mode = "do",
  ): Promise<TopicDefinition & { readonly existed: boolean }> {
    checkArgumentCount("topics.ensure()", arguments, [
      "name",
      "settings",
      "mode",
    ]);
    try {
      return { ...await this.create(name, settings, mode), existed: false };
    } catch (error) {
      // A permission or a quota may reject the request before its name is checked.
      const codes = ["already_exists", "permission_denied", "too_large"];
      if (!isProglogError(error) || !codes.includes(error.code)) throw error;
      const topic = await this.#callLeader(Service.method.describe, { name })
        .catch((cause) => {
          throw isProglogError(cause, "not_found") ? error : cause;
        });
      return { ...toDefinition(topic), existed: true };
    }
  }

  /**
   * Returns the configuration and the totals of a topic. If `partitions` is set,
   * it also returns the state of each partition.
   *
   * @throws {ProglogError} `not_found` if the topic does not exist.
   */
  async describe(
    name: string,
    options: { partitions?: boolean } = {},
  ): Promise<TopicInfo> {
    checkArgumentCount("topics.describe()", arguments, ["name", "options"]);
    const { partitions = false } = readOptions(options, DESCRIBE_CHECKS, {
      call: "topics.describe()",
    });
    const request = {
      name: nonEmptyText(name, "name"),
      includePartitions: partitions,
    };
    const response = await this.#callLeader(Service.method.describe, request);
    return toTopicInfo(response);
  }

  /**
   * Changes the configuration of a topic in all its partitions. Lowering a
   * retention limit can delete records.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `not_found` if the topic does not exist.
   */
  async set(
    name: string,
    changes: TopicChanges,
    mode: ChangeMode = "do",
  ): Promise<ChangedTopic> {
    checkArgumentCount("topics.set()", arguments, ["name", "changes", "mode"]);
    const modeFields = toModeFields(mode);
    const checked = readOptions(changes, CHANGES_CHECKS, {
      call: "topics.set()",
      name: "changes",
    });
    const current = await this.describe(name);
    const { configs, unset } = toConfigChanges(checked, current.configs);
    const response = await this.#callLeader(Service.method.configure, {
      name,
      changes: [
        ...unset.map((key) => ({ key, operation: ConfigOperation.DELETE })),
        ...Object.entries(configs).map(([key, value]) => ({ key, value })),
      ],
      ...modeFields,
      includePlan: true,
    });
    return { topic: toDefinition(response), plan: fromWirePlan(response.plan) };
  }

  /**
   * Adds partitions to a topic. Existing records do not move, so a key may map to
   * another partition afterwards. Partitions cannot be removed.
   *
   * @param partitionCount The new total number of partitions.
   * @param mode Pass "dry_run" to check the request without applying it.
   * @returns The topic. It has `warnings` if a consumer group or a queue could not be
   *   extended to the new partitions.
   * @throws {ProglogError} `not_found` if the topic does not exist, or `conflict`
   *   if it already has that many partitions.
   */
  async grow(
    name: string,
    partitionCount: WholeNumber,
    mode: Mode = "do",
  ): Promise<TopicDefinition & { readonly warnings?: readonly string[] }> {
    checkArgumentCount("topics.grow()", arguments, [
      "name",
      "partitionCount",
      "mode",
    ]);
    const response = await this.#callLeader(Service.method.grow, {
      name: nonEmptyText(name, "name"),
      partitionCount: checkPartitionCount(partitionCount, "partitionCount"),
      dryRun: isDryRun(mode),
    });
    const { warnings } = response;
    return {
      ...toDefinition(response),
      ...warnings.length > 0 && { warnings },
    };
  }

  /**
   * Deletes all partitions of a topic, with their records and cursors.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @returns What the deletion changed, or would change.
   * @throws {ProglogError} `not_found` if the topic does not exist.
   */
  async delete(name: string, mode: ChangeMode = "do"): Promise<Plan> {
    checkArgumentCount("topics.delete()", arguments, ["name", "mode"]);
    const response = await this.#callLeader(Logs.method.delete, {
      name: nonEmptyText(name, "name"),
      ...toModeFields(mode),
      wholeTopic: true,
    });
    return fromWirePlan(response.plan);
  }
}

function checkPartitionCount(value: unknown, name: string): number {
  const count = wholeNumber(value, name);
  if (count >= 1 && count <= PARTITION_COUNT_MAX) return count;
  throw invalidArgumentError(name, {
    actual: `${count}`,
    expected: `1 to ${PARTITION_COUNT_MAX} partitions`,
  });
}

function toDefinition(
  { name, id, partitionCount, configs }: WireTopic,
): TopicDefinition {
  return { name, id, partitionCount, configs };
}

function toTopicInfo(topic: WireTopic): TopicInfo {
  return {
    ...toDefinition(topic),
    recordCount: Number(topic.recordCount),
    mayHaveGaps: topic.mayHaveGaps,
    sizeBytes: Number(topic.sizeBytes),
    hiddenBytes: Number(topic.hiddenBytes),
    appendedMs: Number(topic.appendedMs) || undefined,
    partitions: topic.partitions.map(toPartitionInfo),
  };
}

function toPartitionInfo(partition: WirePartition): PartitionInfo {
  return {
    partition: partition.partition,
    log: partition.log,
    logId: partition.logId,
    lowestOffset: Number(partition.lowestOffset),
    nextOffset: Number(partition.nextOffset),
    ...(partition.withheldCount > 0n &&
      { stableOffset: Number(partition.nextOffset - partition.withheldCount) }),
    sizeBytes: Number(partition.sizeBytes),
    appendedMs: Number(partition.appendedMs) || undefined,
  };
}
