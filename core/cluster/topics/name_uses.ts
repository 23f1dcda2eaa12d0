/**
 * Describes how a command uses the name of a log or topic, for the restrictions of
 * core/migration/early_names.ts. Old entries replay by it, so it must never change.
 */
import type { LogId } from "../../ids.ts";
import type { NameUse } from "../../migration/early_names.ts";
import { mayHaveGaps } from "../logs/compaction_settings.ts";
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

/** Returns the use of a name by a command, if it has any. */
export function findNameUse(logs: Logs, command: Command): NameUse | undefined {
  const logCommand = tryDecodeLogCommand(command);
  if (logCommand !== undefined) return describeLogCommand(logs, logCommand);
  const topicCommand = tryDecodeTopicCommand(command);
  return topicCommand && describeTopicCommand(logs, topicCommand);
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
  return { name: command.name, hasGaps };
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
