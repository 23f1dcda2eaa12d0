/**
 * The rules for the commands that concern a topic. The leader checks a command
 * before it proposes it, and every replica checks it again when it is applied,
 * so that it changes either all logs of a topic or none. The rules are permanent.
 */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { LABEL_CHARS_MAX, LOG_LABELS_MAX } from "../../limits.ts";
import { isLogName, LOG_NAME_BYTES_MAX } from "../../names.ts";
import {
  checkLogCommand,
  type CompactionRuleState,
  STREAM_TYPE_LABEL,
} from "./compaction_rules.ts";
import { COMPACTION_LABELS } from "../logs/compaction_settings.ts";
import type { LogChange, LogCommand } from "../logs/log_commands.ts";
import { LIFETIME_LABELS } from "../logs/log_lifetime.ts";
import {
  applyLogChange,
  countLabelChars,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
} from "../logs/log_settings.ts";
import type { Logs } from "../logs/logs.ts";
import type { CommandResult } from "../replicated_state.ts";
import { inheritLabels, inheritLimits } from "../logs/setting_rules.ts";
import type { TopicCommand, TopicConfigs } from "./topic_commands.ts";

/** The fields of a topic that the rules read. */
interface Topic {
  readonly name: string;
  readonly logIds: readonly LogId[];
  readonly configs: TopicConfigs;
}

/** The part of the topics section that the rules read. */
export interface TopicTable {
  readonly configChars: number;
  findByLog(
    id: LogId,
  ): { readonly topic: Topic; readonly partition: number } | undefined;
}

/** The parts of the replicated state that the rules read. */
export interface TopicRuleState extends CompactionRuleState {
  readonly logs: Logs;
  readonly topics: TopicTable;
}

/** The reason why a command is rejected. */
export type Rejection = Extract<CommandResult, { ok: false }>;

type CommandOf<Kind> = Extract<TopicCommand, { kind: Kind }>;

/** Returns the name of a partition's log. Partition 0 has the name of the topic. */
export function partitionLogName(topic: string, partition: number): string {
  return partition === 0 ? topic : `${topic}/${partition}`;
}

/** Returns the settings that a new partition inherits from partition 0. */
export function inheritSettings(first: LogSettings): LogChange {
  const labels = new Map(inheritLabels("partition", first.labels));
  return { ...inheritLimits("partition", first), labels };
}

/** Returns the total length of the keys and values of a configuration. */
export function countConfigChars(configs: TopicConfigs): number {
  return countLabelChars({ ...DEFAULT_LOG_SETTINGS, labels: configs });
}

/** Returns the rejection of a topic command, or undefined if it can be executed. */
export function checkTopicCommand(
  state: TopicRuleState,
  command: TopicCommand,
): Rejection | undefined {
  if (command.kind === "create") return checkCreation(state, command);
  const id = "logIds" in command ? command.logIds[0]! : command.id;
  const found = state.topics.findByLog(id);
  if (found?.partition !== 0) {
    return reject("not_found", "The topic no longer exists");
  }
  if (command.kind === "grow") return checkGrowth(state, found.topic, command);
  if (command.kind === "configure") {
    return checkConfiguration(state, found.topic, command);
  }
  if (command.kind === "adopt") {
    return checkAdoption(state, found.topic, command);
  }
  if (id !== DEFAULT_LOG_ID) return undefined;
  return reject(
    "invalid_argument",
    `Cannot delete topic "${found.topic.name}": it serves requests that do not name a topic`,
  );
}

/**
 * Returns an error message if a log command would separate a partition from a
 * topic that has several, and otherwise undefined.
 */
export function checkPartitionCommand(
  topics: TopicTable,
  command: LogCommand,
): string | undefined {
  const action = describeSeparation(command);
  if (action === undefined || !("id" in command)) return undefined;
  const found = topics.findByLog(command.id);
  if (found === undefined || found.topic.logIds.length === 1) return undefined;
  const { topic: { name, logIds }, partition } = found;
  const remedy = command.kind === "rename"
    ? `copy the topic with "proglog copy --topic ${name} --to NEW_NAME" instead`
    : `trim it to delete its records, or delete all partitions with "proglog topics delete ${name}"`;
  return `Cannot ${action} only partition ${partition} of topic "${name}", which has ${logIds.length} partitions; ${remedy}`;
}

function describeSeparation(command: LogCommand): string | undefined {
  if (command.kind === "delete" || command.kind === "rename") {
    return command.kind;
  }
  const setsExpiry = command.kind === "alter" && hasExpiry(command.change);
  return setsExpiry ? "set an expiry on" : undefined;
}

function hasExpiry({ labels }: Pick<LogChange, "labels">): boolean {
  const { ttl, expiresAtMs } = LIFETIME_LABELS;
  return Boolean(labels?.get(ttl) || labels?.get(expiresAtMs));
}

function checkCreation(
  state: TopicRuleState,
  { name, partitionCount, change, configs }: CommandOf<"create">,
): Rejection | undefined {
  if (state.logs.findId(name) !== undefined) {
    return reject("already_exists", `Topic "${name}" already exists`);
  }
  const action = `Cannot create topic "${name}"`;
  const logs = { name, previousCount: 0, partitionCount, change };
  return checkNewLogs(state, action, logs) ??
    checkConfigCapacity(state, action, countConfigChars(configs));
}

function checkGrowth(
  state: TopicRuleState,
  { name, logIds }: Topic,
  { id, previousCount, partitionCount }: CommandOf<"grow">,
): Rejection | undefined {
  const action = `Cannot grow topic "${name}" to ${partitionCount} partitions`;
  if (previousCount !== logIds.length || partitionCount <= previousCount) {
    return reject("conflict", `${action}: it already has ${logIds.length}`);
  }
  const first = state.logs.settings(id)!;
  const obstacle = findGrowthObstacle(first);
  if (obstacle !== undefined) {
    return reject("invalid_argument", `${action}: ${obstacle}`);
  }
  const change = inheritSettings(first);
  const logs = { name, previousCount, partitionCount, change };
  return checkNewLogs(state, action, logs);
}

/** Checks an adoption. It is idempotent, so that an interrupted restore can resume. */
function checkAdoption(
  state: TopicRuleState,
  topic: Topic,
  { logIds, configs }: CommandOf<"adopt">,
): Rejection | undefined {
  const action = `Cannot form topic "${topic.name}"`;
  if (topic.logIds.length > logIds.length) {
    return reject(
      "conflict",
      `${action}: it already has ${topic.logIds.length} partitions`,
    );
  }
  for (const [partition, id] of logIds.entries()) {
    const name = partitionLogName(topic.name, partition);
    if (state.logs.name(id) !== name) {
      return reject("not_found", `${action}: there is no topic "${name}"`);
    }
    if (
      logIds.length === 1 || topic.logIds[partition] === id && partition > 0
    ) continue;
    const isTaken = partition > 0 &&
      state.topics.findByLog(id)!.topic.logIds.length > 1;
    const obstacle = isTaken
      ? "it has partitions of its own"
      : findGrowthObstacle(state.logs.settings(id)!);
    if (obstacle === undefined) continue;
    return reject(
      "invalid_argument",
      `${action} with topic "${name}": ${obstacle}`,
    );
  }
  return checkConfigCapacity(state, action, countConfigChars(configs));
}

function findGrowthObstacle(first: LogSettings): string | undefined {
  if (first.labels.has(STREAM_TYPE_LABEL)) return "it is a Durable Stream";
  return hasExpiry(first) ? "it is set to expire" : undefined;
}

/** Checks the creation of the partitions from `previousCount` on. */
function checkNewLogs(
  state: TopicRuleState,
  action: string,
  { name, previousCount, partitionCount, change }: {
    readonly name: string;
    readonly previousCount: number;
    readonly partitionCount: number;
    readonly change: LogChange;
  },
): Rejection | undefined {
  if (!isLogName(partitionLogName(name, partitionCount - 1))) {
    const reason =
      `the name of a partition would exceed ${LOG_NAME_BYTES_MAX} characters`;
    return reject("invalid_argument", `${action}: ${reason}`);
  }
  const count = partitionCount - previousCount;
  for (let index = previousCount; index < partitionCount; index++) {
    const logName = partitionLogName(name, index);
    if (state.logs.findId(logName) === undefined) continue;
    const reason = `partition ${index} needs the name of topic "${logName}"`;
    return reject("already_exists", `${action}: ${reason}`);
  }
  const creation = { kind: "create", name, createdBy: "", change } as const;
  const message = checkLogCommand(state, creation);
  if (message !== undefined) return reject("invalid_argument", message);
  const settings = applyLogChange(DEFAULT_LOG_SETTINGS, change);
  return checkLabelCount(action, settings) ??
    checkLabelCapacity(state, action, count * countLabelChars(settings));
}

function checkConfiguration(
  state: TopicRuleState,
  topic: Topic,
  { change, previousConfigs, configs }: CommandOf<"configure">,
): Rejection | undefined {
  const action = `Cannot configure topic "${topic.name}"`;
  const isUnchanged = previousConfigs.size === topic.configs.size &&
    [...previousConfigs].every(([k, value]) => topic.configs.get(k) === value);
  if (!isUnchanged) {
    return reject("conflict", `${action}: another request has just changed it`);
  }
  let labelGrowth = 0;
  for (const id of topic.logIds) {
    const before = state.logs.settings(id)!;
    const logChange = adaptChange(change, before);
    const alteration = { kind: "alter", id, change: logChange } as const;
    const message = checkLogCommand(state, alteration);
    if (message !== undefined) return reject("invalid_argument", message);
    const after = applyLogChange(before, logChange);
    const rejection = checkLabelCount(action, after);
    if (rejection !== undefined) return rejection;
    const growth = countLabelChars(after) - countLabelChars(before);
    labelGrowth += Math.max(0, growth);
  }
  const growth = countConfigChars(configs) - countConfigChars(topic.configs);
  return checkLabelCapacity(state, action, labelGrowth) ??
    checkConfigCapacity(state, action, growth);
}

/**
 * Returns the part of a topic's change that applies to one of its logs. A log
 * that was never compacted is not marked "off", which would allow gaps in it.
 */
export function adaptChange(change: LogChange, log: LogSettings): LogChange {
  const { mode } = COMPACTION_LABELS;
  if (change.labels?.get(mode) !== "off" || log.labels.has(mode)) return change;
  return { ...change, labels: new Map([...change.labels, [mode, ""]]) };
}

function checkLabelCount(
  action: string,
  { labels }: LogSettings,
): Rejection | undefined {
  if (labels.size <= LOG_LABELS_MAX) return undefined;
  const reason = `a partition would have more than ${LOG_LABELS_MAX} labels`;
  return reject("too_large", `${action}: ${reason}`);
}

function checkLabelCapacity(
  { logs }: TopicRuleState,
  action: string,
  growth: number,
): Rejection | undefined {
  if (growth <= 0 || logs.labelChars + growth <= LABEL_CHARS_MAX) return;
  return reject(
    "too_large",
    `${action}: the labels of all topics are limited to ${LABEL_CHARS_MAX} characters in total`,
  );
}

function checkConfigCapacity(
  { topics }: TopicRuleState,
  action: string,
  growth: number,
): Rejection | undefined {
  if (growth <= 0 || topics.configChars + growth <= LABEL_CHARS_MAX) return;
  return reject(
    "too_large",
    `${action}: the configurations of all topics are limited to ${LABEL_CHARS_MAX} characters in total`,
  );
}

function reject(reason: Rejection["reason"], message: string): Rejection {
  return { ok: false, reason, message };
}
