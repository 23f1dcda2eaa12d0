/**
 * The log management API of the client: create, list, describe, alter, rename
 * and delete.
 */
import {
  COMPACTION_DURATIONS,
  mapClientDurations,
} from "../../core/cluster/logs/setting_table.ts";
import {
  type Check,
  type Checks,
  flag,
  limit,
  mapOf,
  nonEmptyText,
  optional,
  readOptions,
  type ResultShape,
  text,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { isProglogError } from "../../core/errors.ts";
import {
  type Compaction as WireCompaction,
  type LogInfo as WireLog,
  Logs as Service,
} from "../rpc/gen/proglog/v1/logs_pb.ts";
import { Topics } from "../rpc/gen/proglog/v1/topics_pb.ts";
import type { LeaderCall } from "./unary.ts";
import { fromWirePlan, type Plan } from "./plan.ts";
import { checkArgumentCount } from "./arguments.ts";
import { type ChangeMode, toModeFields } from "./plan_scope.ts";

/**
 * The retention limits of a log. A record that exceeds either limit is deleted.
 * Infinity or 0 means no limit, and "default" means the limit configured on the
 * agents.
 */
export interface LogRetention {
  /** The number of bytes of the newest records to keep. */
  readonly retentionBytes?: number | "default";
  /** Maximum age of a record in milliseconds. */
  readonly retentionMs?: number | "default";
}

/**
 * The compaction settings of a log. A {@link LogInfo} has them only if the log is
 * or was compacted, or has been part of a Kafka transaction.
 */
export interface LogCompaction {
  /**
   * Whether only the newest record of each key is kept. A compacted log requires
   * keys, and does not inherit the retention limits of the agents.
   */
  readonly compact?: boolean;
  /**
   * The minimum time in milliseconds for which compaction keeps a tombstone.
   * Defaults to 24 hours.
   */
  readonly tombstoneAgeMs?: number;
  /**
   * The minimum age of a record in milliseconds before it is compacted. Defaults
   * to 0.
   */
  readonly compactLagMs?: number;
}

/**
 * The settings of a log. Omitted settings keep their current or default value.
 */
export interface LogChanges extends LogRetention, LogCompaction {
  /**
   * Labels to set; a log can have up to 32. An empty value removes the label.
   */
  readonly labels?: Readonly<Record<string, string>>;
}

const checkRetention: Check<number | "default"> = (value, name) =>
  value === "default" ? value : limit(value, name);

/**
 * Validators for the retention and the compaction of a log or a topic.
 * @internal
 */
export const SETTING_CHECKS = {
  retentionBytes: optional(checkRetention),
  retentionMs: optional(checkRetention),
  compact: optional(flag),
  ...mapClientDurations(() => optional(wholeNumber)),
} satisfies Checks<LogRetention & LogCompaction>;

const CHANGES_CHECKS = {
  ...SETTING_CHECKS,
  labels: optional(mapOf(text)),
} satisfies Checks<LogChanges>;

/** A `LogInfo`, which can be passed as the settings of another log. */
const LOG_INFO: ResultShape = {
  marker: "lowestOffset",
  fields: [
    "name",
    "id",
    "nextOffset",
    "stableOffset",
    "sizeBytes",
    "appendedMs",
    "createdMs",
    "createdBy",
    "topic",
    "partition",
    "partitionCount",
  ] satisfies (keyof LogInfo)[],
};

const LIST_CHECKS = { prefix: optional(text) };

/** The state and settings of a log, as reported by the leader. */
export interface LogInfo extends Required<LogRetention>, LogCompaction {
  /** The name of the log. */
  readonly name: string;
  /** The numeric ID of the log. It survives a rename and is never reused. */
  readonly id: number;
  /**
   * Present if the caller lacks the permission `describe-configs`. The fields for retention,
   * labels and the times of compaction then do not have their real values.
   */
  readonly hasHiddenSettings?: true;
  /** The offset of the oldest retained record. */
  readonly lowestOffset: number;
  /**
   * The offset that the next record will get. It equals `lowestOffset` if the
   * log is empty.
   */
  readonly nextOffset: number;
  /**
   * The offset at which reads stop. It is present only while an open Kafka
   * transaction withholds the records from there on.
   */
  readonly stableOffset?: number;
  /** Approximate size of the records on one node's disk, in bytes. */
  readonly sizeBytes: number;
  /**
   * The time of the last append, in milliseconds since the Unix epoch;
   * undefined if there was none.
   */
  readonly appendedMs: number | undefined;
  /**
   * The creation time, in milliseconds since the Unix epoch; undefined for the
   * log "default".
   */
  readonly createdMs: number | undefined;
  /** The authenticated subject that created the log; empty if unknown. */
  readonly createdBy: string;
  /** The user-defined labels of the log. */
  readonly labels: Readonly<Record<string, string>>;
  /**
   * The topic that the log is a partition of. It is present, with `partition` and
   * `partitionCount`, only if that topic has several partitions.
   */
  readonly topic?: string;
  /** The number of the partition, from 0. */
  readonly partition?: number;
  /** The number of partitions of the topic. */
  readonly partitionCount?: number;
}

/** The result of {@link Logs.alter}. */
export interface AlteredLog {
  /** The log after the call. */
  readonly log: LogInfo;
  /** The records that the new settings delete, or would delete in a dry run. */
  readonly plan: Plan;
}

/** Manages the logs of a cluster. Available as `ProglogClient.logs`. */
export class Logs {
  readonly #callLeader: LeaderCall;

  /**
   * Use `ProglogClient.logs` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall) {
    this.#callLeader = callLeader;
  }

  /**
   * Creates a log.
   *
   * @param name Up to 254 letters, digits and the characters `._-`, in parts
   *   separated by "/".
   * @param changes The initial settings.
   * @throws {ProglogError} `already_exists` if a log has this name.
   */
  async create(name: string, changes: LogChanges = {}): Promise<LogInfo> {
    checkArgumentCount("logs.create()", arguments, ["name", "changes"]);
    const request = {
      name: nonEmptyText(name, "name"),
      settings: toWireSettings(
        checkChanges(changes, "logs.create()"),
      ),
    };
    const response = await this.#callLeader(Service.method.create, request);
    return toLogInfo(response);
  }

  /**
   * Returns a log, creating it with the settings in `changes` if it does not
   * exist. An existing log keeps its settings, and does not require the
   * "create" permission.
   */
  async ensure(name: string, changes: LogChanges = {}): Promise<LogInfo> {
    checkArgumentCount("logs.ensure()", arguments, ["name", "changes"]);
    checkChanges(changes, "logs.ensure()");
    try {
      return await this.describe(name);
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
    }
    try {
      return await this.create(name, changes);
    } catch (error) {
      if (!isProglogError(error, "already_exists")) throw error;
      return await this.describe(name);
    }
  }

  /**
   * Yields the logs that the caller may access, ordered by name. If `prefix` is
   * set, only names that start with it are listed.
   */
  async *list(options: { prefix?: string } = {}): AsyncGenerator<LogInfo> {
    checkArgumentCount("logs.list()", arguments, ["options"]);
    const { prefix = "" } = readOptions(options, LIST_CHECKS, {
      call: "logs.list()",
    });
    for (let page = "";;) {
      const request = { prefix, page };
      const response = await this.#callLeader(Service.method.list, request);
      yield* response.logs.map(toLogInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Returns the state and settings of a log.
   *
   * @throws {ProglogError} `not_found` if the log does not exist. The message
   *   suggests a similar name if there is one.
   */
  async describe(name: string): Promise<LogInfo> {
    checkArgumentCount("logs.describe()", arguments, ["name"]);
    const request = { name: nonEmptyText(name, "name") };
    return toLogInfo(await this.#callLeader(Service.method.describe, request));
  }

  /**
   * Changes the settings given in `changes`, and keeps the others. Lowering a
   * retention limit can delete records.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @throws {ProglogError} `not_found` if the log does not exist.
   */
  async alter(
    name: string,
    changes: LogChanges,
    mode: ChangeMode = "do",
  ): Promise<AlteredLog> {
    checkArgumentCount("logs.alter()", arguments, ["name", "changes", "mode"]);
    const checked = checkChanges(changes, "logs.alter()");
    const request = {
      name: nonEmptyText(name, "name"),
      settings: toWireSettings(checked),
      defaultBytes: checked.retentionBytes === "default",
      defaultMs: checked.retentionMs === "default",
      ...toModeFields(mode),
    };
    const response = await this.#callLeader(Service.method.alter, request);
    return { log: toLogInfo(response), plan: fromWirePlan(response.plan) };
  }

  /**
   * Renames a log. It keeps its ID, records and cursors.
   *
   * @throws {ProglogError} `not_found` if the log does not exist, or
   *   `already_exists` if `newName` is taken.
   */
  async rename(name: string, newName: string): Promise<LogInfo> {
    checkArgumentCount("logs.rename()", arguments, ["name", "newName"]);
    const request = {
      name: nonEmptyText(name, "name"),
      newName: nonEmptyText(newName, "newName"),
    };
    return toLogInfo(await this.#callLeader(Service.method.rename, request));
  }

  /**
   * Deletes a log with all its records and cursors.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @returns What the deletion changed, or would change.
   * @throws {ProglogError} `not_found` if the log does not exist.
   */
  async delete(name: string, mode: ChangeMode = "do"): Promise<Plan> {
    checkArgumentCount("logs.delete()", arguments, ["name", "mode"]);
    const request = {
      name: nonEmptyText(name, "name"),
      ...toModeFields(mode),
    };
    const response = await this.#callLeader(Service.method.delete, request);
    return fromWirePlan(response.plan);
  }

  /**
   * Deletes the logs of all partitions of a Kafka topic, with their records and
   * cursors. {@link Logs.delete} rejects a log that is one of several partitions.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   * @returns What the deletion changed, or would change.
   * @throws {ProglogError} `not_found` if the topic does not exist.
   */
  async deleteTopic(name: string, mode: ChangeMode = "do"): Promise<Plan> {
    checkArgumentCount("logs.deleteTopic()", arguments, ["name", "mode"]);
    const request = {
      name: nonEmptyText(name, "name"),
      ...toModeFields(mode),
      wholeTopic: true,
    };
    const response = await this.#callLeader(Service.method.delete, request);
    return fromWirePlan(response.plan);
  }

  /**
   * Returns the producers of the trimmed records of a Durable Stream. `proglog copy` uses it.
   * @internal
   */
  async getStreamBase(
    name: string,
  ): Promise<{ lowestOffset: number; state: Uint8Array }> {
    const request = {
      name: nonEmptyText(name, "name"),
      includeStreamBase: true,
    };
    const log = await this.#callLeader(Service.method.describe, request);
    return {
      lowestOffset: Number(log.lowestOffset),
      state: log.streamBase ?? new Uint8Array(0),
    };
  }

  /**
   * Makes existing logs the partitions of a topic. `proglog backup restore` uses it.
   * @internal
   */
  async adoptTopic(
    topic: {
      name: string;
      partitionCount: number;
      configs: Record<string, string>;
    },
  ): Promise<void> {
    await this.#callLeader(Topics.method.adopt, topic);
  }
}

function checkChanges(changes: LogChanges, call: string) {
  return readOptions(changes, CHANGES_CHECKS, {
    call,
    name: "changes",
    results: [LOG_INFO],
  });
}

function toWireSettings(changes: ReturnType<typeof checkChanges>) {
  const { retentionBytes, retentionMs, labels = {} } = changes;
  return {
    labels,
    ...toWireLimit("retentionBytes", retentionBytes),
    ...toWireLimit("retentionMs", retentionMs),
    ...toWireCompaction(changes),
  };
}

function toWireCompaction(changes: ReturnType<typeof checkChanges>) {
  const compaction: Omit<WireCompaction, `$${string}`> = {};
  if (changes.compact !== undefined) compaction.enabled = changes.compact;
  for (const { name, clientField } of COMPACTION_DURATIONS) {
    const durationMs = changes[clientField];
    if (durationMs !== undefined) compaction[name] = BigInt(durationMs);
  }
  return Object.keys(compaction).length === 0 ? {} : { compaction };
}

/**
 * Encodes a retention limit. On the wire, 0 means no limit and an absent field
 * means the default.
 */
function toWireLimit(name: string, limit: number | "default" | undefined) {
  if (limit === undefined || limit === "default") return {};
  return { [name]: limit === Infinity ? 0n : BigInt(Math.round(limit)) };
}

function fromWireLimit(limit: bigint | undefined): number | "default" {
  if (limit === undefined) return "default";
  return limit === 0n ? Infinity : Number(limit);
}

function toLogInfo(log: WireLog): LogInfo {
  const compaction = log.settings?.compaction;
  return {
    name: log.name,
    id: log.id,
    lowestOffset: Number(log.lowestOffset),
    nextOffset: Number(log.nextOffset),
    ...(log.stableOffset !== undefined &&
      { stableOffset: Number(log.stableOffset) }),
    sizeBytes: Number(log.sizeBytes),
    appendedMs: Number(log.appendedMs) || undefined,
    createdMs: Number(log.createdMs) || undefined,
    createdBy: log.createdBy,
    retentionBytes: fromWireLimit(log.settings?.retentionBytes),
    retentionMs: fromWireLimit(log.settings?.retentionMs),
    labels: log.settings?.labels ?? {},
    ...(log.hasHiddenSettings && { hasHiddenSettings: true }),
    ...(compaction && {
      compact: compaction.enabled ?? false,
      ...mapClientDurations(({ name }) => Number(compaction[name])),
    }),
    ...(log.topic !== undefined && {
      topic: log.topic,
      partition: log.partition ?? 0,
      partitionCount: log.partitionCount ?? 0,
    }),
  };
}
