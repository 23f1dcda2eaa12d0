/**
 * Finds the uses of names that need feature level 7: a name of more than 200
 * characters, partitions for `default` or a name that ends in ".dead", and
 * compaction for the latter. The leader raises the level before such a command.
 * Below that level, replicas reject what earlier versions reject.
 */
import type { LogId } from "../../ids.ts";
import { DEFAULT_LOG, SHORT_NAME_BYTES_MAX } from "../../names.ts";
import { mayHaveGaps } from "../logs/compaction_settings.ts";
import { DEAD_LETTER_LOG_SUFFIX } from "../queues/dead_letter_log.ts";
import { type Feature, FEATURES } from "../features/feature_levels.ts";
import { DEFAULT_LOG_SETTINGS } from "../logs/log_settings.ts";
import {
  type LogChange,
  type LogCommand,
  tryDecodeLogCommand,
} from "../logs/log_commands.ts";
import type { Logs } from "../logs/logs.ts";
import type { Command } from "../replicated_state.ts";
import { type TopicCommand, tryDecodeTopicCommand } from "./topic_commands.ts";
import { adaptChange, partitionLogName } from "./topic_rules.ts";
import { LOGS } from "../section_tags.ts";

/** A use of the name of a log or topic, by a command or in the stored state. */
interface NameUse {
  readonly name: string;
  /** The longest name that it gives to a log, if any. */
  readonly newName?: string;
  readonly partitionCount?: number;
  readonly hasGaps?: boolean;
}

/** Returns the feature that a command needs because of a name, if any. */
export function findNameFeature(
  logs: Logs,
  command: Command,
): Feature | undefined {
  const logCommand = tryDecodeLogCommand(command);
  const topicCommand = tryDecodeTopicCommand(command);
  const use = logCommand
    ? describeLogCommand(logs, logCommand)
    : topicCommand && describeTopicCommand(logs, topicCommand);
  return use && findFeature(use);
}

/** Returns an error message if replicas below level 7 reject a command for a name. */
export function checkEarlierNameRules(
  logs: Logs,
  command: Command,
): string | undefined {
  const feature = findNameFeature(logs, command);
  // Replicas have never checked the length of a name in a log command.
  if (feature === FEATURES.longNames && command.section === LOGS) {
    return undefined;
  }
  return feature &&
    `Cannot use ${feature.name} below feature level ${feature.level}`;
}

/** Returns the feature that a use of a name needs, if any. */
export function findFeature(
  { name, newName = "", partitionCount = 1, hasGaps = false }: NameUse,
): Feature | undefined {
  if (name === DEFAULT_LOG && partitionCount > 1) {
    return FEATURES.defaultPartitions;
  }
  if (
    name.endsWith(DEAD_LETTER_LOG_SUFFIX) && (hasGaps || partitionCount > 1)
  ) {
    return FEATURES.deadLetterNames;
  }
  return newName.length > SHORT_NAME_BYTES_MAX ? FEATURES.longNames : undefined;
}

function describeLogCommand(
  logs: Logs,
  command: LogCommand,
): NameUse | undefined {
  if (command.kind === "alter") return describeChange(logs, command);
  if (command.kind !== "create" && command.kind !== "rename") return undefined;
  const hasGaps = command.kind === "create"
    ? allowsGaps(command.change)
    : logs.mayHaveGaps(command.id);
  return { name: command.name, newName: command.name, hasGaps };
}

function describeTopicCommand(
  logs: Logs,
  command: TopicCommand,
): NameUse | undefined {
  switch (command.kind) {
    case "create":
      return {
        ...describePartitions(command.name, command.partitionCount),
        hasGaps: allowsGaps(command.change),
      };
    case "grow":
      return describePartitions(
        logs.name(command.id) ?? "",
        command.partitionCount,
      );
    case "adopt": {
      const { logIds } = command;
      return {
        name: logs.name(logIds[0]!) ?? "",
        partitionCount: logIds.length,
      };
    }
    case "configure": {
      const { id, change } = command;
      const settings = logs.settings(id) ?? DEFAULT_LOG_SETTINGS;
      return describeChange(logs, {
        id,
        change: adaptChange(change, settings),
      });
    }
    case "delete":
      return undefined;
  }
}

function describePartitions(name: string, partitionCount: number): NameUse {
  const newName = partitionLogName(name, partitionCount - 1);
  return { name, newName, partitionCount };
}

function describeChange(
  logs: Logs,
  { id, change }: { readonly id: LogId; readonly change: LogChange },
): NameUse {
  const hasGaps = allowsGaps(change) && !logs.mayHaveGaps(id);
  return { name: logs.name(id) ?? "", hasGaps };
}

function allowsGaps({ labels }: LogChange): boolean {
  return labels !== undefined && mayHaveGaps({ labels });
}
