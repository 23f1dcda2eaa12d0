/**
 * The rules for the commands that concern a compacted log. Work queues, their
 * dead letters and Durable Streams need every record, so they cannot share a
 * log with compaction. The leader checks a command before it proposes it, and
 * every replica checks it again when it is applied, because a concurrent
 * command may have been committed in between. The rules are permanent.
 */
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { CURRENT_RULES, type Rules } from "../../migration/rules.ts";
import {
  COMPACTION_LABELS,
  isCompacted,
  mayHaveGaps,
} from "../logs/compaction_settings.ts";
import {
  DEAD_LETTER_LOG_SUFFIX,
  deadLetterLogName,
  findDeadLetterLog,
} from "../queues/dead_letter_log.ts";
import {
  applyLogChange,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
} from "../logs/log_settings.ts";
import {
  type LogChange,
  type LogCommand,
  tryDecodeLogCommand,
} from "../logs/log_commands.ts";
import type { Logs } from "../logs/logs.ts";
import { findOpenedQueueLogId } from "../queues/queue_commands.ts";
import type { Queues } from "../queues/queues.ts";
import type { Command } from "../replicated_state.ts";
import { checkLabelValue } from "../logs/setting_rules.ts";
import { LOG_SETTINGS } from "../logs/setting_table.ts";
import { QUEUES } from "../section_tags.ts";
import {
  describeLog,
  describeQueueName,
  type TopicCatalog,
} from "../logs/log_descriptions.ts";

/** The label that makes a log a Durable Stream. */
export const STREAM_TYPE_LABEL: string = LOG_SETTINGS.streamType.label;

/** The parts of the replicated state that the rules read. */
export interface CompactionRuleState {
  readonly topics: TopicCatalog["topics"];
  readonly logs: Pick<Logs, "get" | "name" | "findId">;
  readonly queues: Pick<Queues, "listByLog" | "values">;
  /** The rules of a replayed entry. A leader checks a request by the current ones. */
  readonly rules?: Rules;
}

/** A log as it is before a change. */
interface ChangedLog {
  readonly name: string;
  readonly settings: LogSettings;
  /** Returns the name of one of the log's queues, if it has any. */
  readonly findQueue: () => string | undefined;
}

/** Reports whether the settings of a log exclude work queues, dead letters and Durable Streams. */
export function excludesQueuesAndStreams(
  { rules = CURRENT_RULES }: CompactionRuleState,
  log: LogSettings,
): boolean {
  return rules.allowsQueuesWithGaps ? isCompacted(log) : mayHaveGaps(log);
}

/** Returns an error message if a command breaks a rule, and otherwise undefined. */
export function checkCompactionRules(
  state: CompactionRuleState,
  command: Command,
): string | undefined {
  if (command.section === QUEUES) return checkQueueCommand(state, command);
  const logCommand = tryDecodeLogCommand(command);
  return logCommand && checkLogCommand(state, logCommand);
}

/** Like `checkCompactionRules`, for a decoded command of the logs section. */
export function checkLogCommand(
  state: CompactionRuleState,
  command: LogCommand,
): string | undefined {
  const { logs, queues } = state;
  if (command.kind === "create") {
    const { name, change } = command;
    const settings = DEFAULT_LOG_SETTINGS;
    return checkChange(
      state,
      { name, settings, findQueue: () => undefined },
      change,
    );
  }
  if (command.kind !== "alter" && command.kind !== "rename") return undefined;
  const log = logs.get(command.id);
  if (log === undefined) return undefined;
  if (command.kind === "alter") {
    const findQueue = () => queues.listByLog(log.id)[0]?.name;
    const { name } = log;
    return checkChange(
      state,
      { name, settings: log, findQueue },
      command.change,
    );
  }
  return excludesQueuesAndStreams(state, log) &&
      receivesDeadLetters(state, command.name)
    ? `Cannot rename the compacted topic "${log.name}" to "${command.name}": ${DEAD_LETTER_REASON}`
    : undefined;
}

/**
 * Returns an error message if a command would send the dead letters of a queue to
 * a compacted log.
 */
export function checkDeadLetterTarget(
  state: CompactionRuleState,
  command: Command,
): string | undefined {
  const name = findQueueLogName(state, command);
  const target = name === undefined
    ? undefined
    : findDeadLetterLog(state.logs, name);
  return target !== undefined && excludesQueuesAndStreams(state, target)
    ? `Cannot use a queue on ${
      describeLog(state, name!)
    }: its dead jobs would go to topic "${target.name}", which is or was compacted`
    : undefined;
}

/** Returns the message for a feature that cannot be used on a log with gaps. */
export function formatGapsConflict(
  feature: string,
  description: string,
): string {
  return `Cannot use ${feature} on ${description}: it is or was compacted, and ${feature} needs every record`;
}

const DEAD_LETTER_REASON =
  "a queue writes its dead jobs to the topic of that name";

/** Reports whether a log of this name is, or would be, the dead-letter log of a queue. */
function receivesDeadLetters(
  { logs, queues }: CompactionRuleState,
  name: string,
): boolean {
  if (!name.endsWith(DEAD_LETTER_LOG_SUFFIX)) return false;
  return [...queues.values()].some(({ logId }) => {
    const parent = logs.name(logId) ?? "";
    return name === `${parent}${DEAD_LETTER_LOG_SUFFIX}` ||
      name === deadLetterLogName(parent);
  });
}

/** Returns the name of a log that a command opens a queue on, or renames with its queues. */
function findQueueLogName(
  { logs, queues }: CompactionRuleState,
  command: Command,
): string | undefined {
  const id = findQueueLogId(command);
  if (id !== undefined) return logs.name(id);
  const decoded = tryDecodeLogCommand(command);
  return decoded?.kind === "rename" && queues.listByLog(decoded.id).length > 0
    ? decoded.name
    : undefined;
}

function checkQueueCommand(
  state: CompactionRuleState,
  command: Command,
): string | undefined {
  const id = findQueueLogId(command);
  const log = id === undefined ? undefined : state.logs.get(id);
  return log !== undefined && excludesQueuesAndStreams(state, log)
    ? formatGapsConflict("a queue", describeLog(state, log.name))
    : undefined;
}

/** Returns the log on which a command opens a queue, if it does. */
function findQueueLogId({ section, bytes }: Command): LogId | undefined {
  try {
    return section === QUEUES ? findOpenedQueueLogId(bytes) : undefined;
  } catch (error) {
    // The queues section rejects a malformed command.
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}

function checkChange(
  state: CompactionRuleState,
  log: ChangedLog,
  change: LogChange,
): string | undefined {
  const { name, settings: before } = log;
  const after = applyLogChange(before, change);
  const problem = checkLabelValues(name, change, after);
  if (problem !== undefined) return problem;
  if (!mayHaveGaps(after)) {
    return mayHaveGaps(before)
      ? `Cannot remove the label "${COMPACTION_LABELS.mode}" of ${
        describeLog(state, name)
      }: its offsets may have gaps; set it to "off" to stop compaction`
      : undefined;
  }
  if (!excludesQueuesAndStreams(state, after)) return undefined;
  const isStream = after.labels.has(STREAM_TYPE_LABEL);
  if (excludesQueuesAndStreams(state, before)) {
    return isStream
      ? formatGapsConflict("a Durable Stream", describeLog(state, name))
      : undefined;
  }
  const action = `Cannot compact ${describeLog(state, name)}`;
  if (isStream) return `${action}: it is a Durable Stream`;
  if (receivesDeadLetters(state, name)) {
    return `${action}: ${DEAD_LETTER_REASON}`;
  }
  const queue = log.findQueue();
  return queue && `${action}: ${describeQueueName(queue)} reads from it`;
}

/**
 * Checks the three labels that replicas have always validated. Only the leader
 * validates other labels, so that old entries replay unchanged.
 */
function checkLabelValues(
  name: string,
  { labels }: LogChange,
  after: LogSettings,
): string | undefined {
  const { compactionMode, tombstoneAgeMs, lagMs } = LOG_SETTINGS;
  for (const setting of [compactionMode, tombstoneAgeMs, lagMs]) {
    const value = labels?.get(setting.label);
    const problem = checkLabelValue(setting, value);
    if (problem !== undefined) return problem;
    if (value && !mayHaveGaps(after)) {
      return `Cannot set the tombstone age or the compaction lag of topic "${name}": it is not compacted`;
    }
  }
  return undefined;
}
