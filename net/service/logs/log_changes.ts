/** Creates, describes, alters, deletes and renames a log on the leader. */
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import { checkLogCommand } from "../../../core/cluster/topics/compaction_rules.ts";
import { isReservedLabel } from "../../../core/cluster/features/feature_state.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../../core/cluster/logs/log_commands.ts";
import {
  LIFETIME_LABELS,
  shouldRecordUse,
} from "../../../core/cluster/logs/log_lifetime.ts";
import { encodeProducers } from "../../../core/cluster/streams/producers.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import {
  asOpenEnded,
  throwIfRejected,
} from "../../../core/cluster/retention/plan.ts";
import { planDeletion } from "../../../core/cluster/retention/plan_records.ts";
import { PAUSE_LABEL } from "../../../core/cluster/logs/retention_pause.ts";
import { validateLabels } from "../../../core/cluster/logs/setting_rules.ts";
import { checkPartitionCommand } from "../../../core/cluster/topics/topic_rules.ts";
import type { Cold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { findLogState, isLogExpired } from "./live_logs.ts";
import { noSuchLogError, wrongLogIdError } from "./log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import { type PlanReport, planReport } from "../plan_report.ts";
import { executeCommand } from "../replica.ts";
import { findTopicEffect, type TopicEffect } from "./extend_retention.ts";
import type { Call } from "../types.ts";
import { withLastAppendTime } from "./last_append.ts";
import {
  describeLog,
  type LogInfo,
  type LogSettings,
  toLogChange,
} from "./log_info.ts";
import { planAlteration, planWholeTopic, withCursors } from "./log_plans.ts";
import { renameLog } from "./rename_log.ts";
import { addTransactionRemarks } from "./transaction_remarks.ts";
import { redactLog } from "./log_access.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";
import { removeTopic, requireTopic } from "./live_topics.ts";
import {
  checkConfirmed,
  type Confirmation,
} from "../../../core/cluster/retention/plan_scope.ts";

/** Maximum number of partitions that one request alters concurrently. */
const EXTENSIONS_IN_FLIGHT_MAX = 256;

/** A request to create a log. */
export interface CreateLogRequest {
  readonly name: string;
  readonly settings?: LogSettings | undefined;
}

/** A request to describe a log. */
export interface DescribeLogRequest {
  readonly name: string;
  /** Whether the request counts as a use, which restarts the log's time to live. */
  readonly use?: boolean;
  /** Whether to return the base of a Durable Stream. */
  readonly includeStreamBase?: boolean;
}

/** A request to delete a log. */
export interface DeleteLogRequest extends Confirmation {
  readonly name: string;
  /**
   * The ID that the log must have. If it is undefined or 0, any log is
   * accepted.
   */
  readonly expectLogId?: number;
  /** Whether to return the plan without applying it. */
  readonly dryRun?: boolean;
  /** Whether to delete all partitions of the topic that has the log's name. */
  readonly wholeTopic?: boolean;
}

/** A request to change the settings of a log. */
export interface AlterLogRequest extends Omit<DeleteLogRequest, "wholeTopic"> {
  readonly settings?: LogSettings | undefined;
  /** Whether to reset the size limit to the agent's default. */
  readonly defaultBytes?: boolean;
  /** Whether to reset the age limit to the agent's default. */
  readonly defaultMs?: boolean;
}

/** A request to rename a log. */
export interface RenameLogRequest {
  readonly name: string;
  readonly newName: string;
}

/** An altered log, and the effect of the change. */
export interface AlteredLog extends LogInfo {
  readonly plan?: PlanReport | undefined;
}

/** A log as it was before its deletion, and the effect of the deletion. */
export interface DeletedLog {
  readonly log?: LogInfo | undefined;
  readonly plan?: PlanReport | undefined;
}

/** Creates a log, replacing an expired one of the same name. Throws `already_exists`. */
export async function createLog(
  raftGroup: RaftGroup,
  call: Call,
  request: CreateLogRequest,
): Promise<LogInfo> {
  const name = parseLogName(request.name);
  const existingId = raftGroup.replica.logs.findId(name);
  if (existingId !== undefined && isLogExpired(raftGroup.replica, existingId)) {
    await execute(raftGroup, { kind: "delete", id: existingId });
  }
  const result = await execute(raftGroup, {
    kind: "create",
    name,
    createdBy: call.peer.subject ?? "",
    change: toLogChange(request.settings),
  });
  const id = new ByteReader(result, "the ID of a topic").varint() as LogId;
  return describeById(raftGroup, id);
}

/** Returns the description of a log. Throws `not_found`. */
export async function getLog(
  raftGroup: RaftGroup,
  call: Call,
  request: DescribeLogRequest,
): Promise<LogInfo> {
  const log = requireLog(raftGroup, call, request);
  const usedMs = raftGroup.clock.wallMs();
  if (request.use && shouldRecordUse(log, usedMs)) {
    const labels = new Map([[LIFETIME_LABELS.lastUsedAtMs, `${usedMs}`]]);
    await execute(raftGroup, { kind: "alter", id: log.id, change: { labels } });
  }
  const info = redactLog(
    raftGroup.guard,
    call.peer,
    describeById(raftGroup, log.id),
  );
  if (!request.includeStreamBase) return info;
  return {
    ...info,
    streamBase: encodeProducers(raftGroup.replica.streamBases.get(log.id)),
  };
}

/** Changes the settings of a log. Throws `not_found` or `invalid_argument`. */
export async function alterLog(
  raftGroup: RaftGroup,
  call: Call,
  request: AlterLogRequest,
): Promise<AlteredLog> {
  const log = requireLog(raftGroup, call, request);
  const change: LogChange = {
    ...toLogChange(request.settings, log),
    ...(request.defaultBytes && { retentionBytes: "default" }),
    ...(request.defaultMs && { retentionMs: "default" }),
  };
  checkLabels(log, change);
  const command = { kind: "alter", id: log.id, change } as const;
  checkRules(raftGroup, command);
  const effect = findTopicEffect(raftGroup.replica, log.id, change);
  const logPlan = await planAlteration(raftGroup, call, log, change);
  const plan = { ...logPlan, remarks: [...logPlan.remarks, ...effect.remarks] };
  checkConfirmed(plan, request);
  if (!request.dryRun) {
    throwIfRejected(plan);
    await execute(raftGroup, command);
    // Partitions that are added from now on inherit the change.
    await extendPartitions(raftGroup, effect);
    // The change may have completed the restore of the log.
    if (log.labels.has(PAUSE_LABEL)) {
      await raftGroup.replica.restoredLogs.check(log.id);
    }
  }
  return {
    ...redactLog(raftGroup.guard, call.peer, describeById(raftGroup, log.id)),
    plan: planReport(plan, request),
  };
}

/** Alters the other partitions of a topic. A repeated request completes a failed one. */
async function extendPartitions(
  raftGroup: RaftGroup,
  effect: TopicEffect,
): Promise<void> {
  let inFlight: Promise<unknown>[] = [];
  for (const extension of effect.extensions()) {
    inFlight.push(execute(raftGroup, { kind: "alter", ...extension }));
    if (inFlight.length < EXTENSIONS_IN_FLIGHT_MAX) continue;
    await Promise.all(inFlight);
    inFlight = [];
  }
  await Promise.all(inFlight);
}

/** Deletes a log with its cursors and queues. Throws `not_found`. */
export async function deleteLog(
  raftGroup: RaftGroup,
  call: Call,
  request: DeleteLogRequest,
): Promise<DeletedLog> {
  const log = requireLog(raftGroup, call, request);
  if (request.wholeTopic) {
    return await deleteWholeTopic(raftGroup, call, log, request);
  }
  checkRules(raftGroup, { kind: "delete", id: log.id });
  const view = withCursors(raftGroup, log);
  const plan = addTransactionRemarks(
    raftGroup,
    asOpenEnded(planDeletion(view), [log.id]),
    [{ logId: log.id }],
  );
  checkConfirmed(plan, request);
  const response = {
    log: redactLog(
      raftGroup.guard,
      call.peer,
      describeLog(raftGroup.replica, log),
    ),
    plan: planReport(plan, request),
  };
  if (request.dryRun) return response;
  throwIfRejected(plan);
  await execute(raftGroup, { kind: "delete", id: log.id });
  for (const cursor of view.cursors) {
    raftGroup.consumers.leases.cursorChanged(cursor);
  }
  return response;
}

async function deleteWholeTopic(
  raftGroup: RaftGroup,
  call: Call,
  log: LogState,
  request: DeleteLogRequest,
): Promise<DeletedLog> {
  const topic = requireTopic(raftGroup, log.name);
  const plan = planWholeTopic(raftGroup, topic);
  checkConfirmed(plan, request);
  const info = redactLog(
    raftGroup.guard,
    call.peer,
    describeLog(raftGroup.replica, log),
  );
  if (!request.dryRun) {
    throwIfRejected(plan);
    await removeTopic(raftGroup, topic);
  }
  return { log: info, plan: planReport(plan, request) };
}

/** Renames a log and its dead-letter log. Throws `not_found` or `already_exists`. */
export async function handleRename(
  raftGroup: RaftGroup,
  call: Call,
  request: RenameLogRequest,
): Promise<LogInfo | Cold> {
  const renameOptions = {
    name: parseLogName(request.name),
    newName: parseLogName(request.newName),
    caller: call.peer,
  };
  const { id } = requireLog(raftGroup, call, request);
  checkRules(raftGroup, { kind: "rename", id, name: renameOptions.newName });
  const cold = await renameLog(raftGroup, id, renameOptions);
  return cold ?? describeById(raftGroup, id);
}

/** Returns a log. Throws `not_found` if it is missing, has expired or has another ID. */
function requireLog(
  raftGroup: RaftGroup,
  call: Call,
  request: Pick<DeleteLogRequest, "name" | "expectLogId">,
): LogState {
  const name = parseLogName(request.name);
  const log = findLogState(raftGroup.replica, name);
  if (log === undefined) throw noSuchLogError(raftGroup, name, call.peer);
  const { expectLogId } = request;
  if (!expectLogId || expectLogId === log.id) return log;
  throw wrongLogIdError(name, expectLogId);
}

function describeById(raftGroup: RaftGroup, id: LogId): LogInfo {
  const log = raftGroup.replica.logs.get(id);
  if (log !== undefined) {
    return describeLog(raftGroup.replica, withLastAppendTime(raftGroup, log));
  }
  throw new ProglogError(
    "not_found",
    "The topic was deleted during the request",
  );
}

/** Checks and executes a command, and returns its response. */
async function execute(
  raftGroup: RaftGroup,
  command: LogCommand,
): Promise<Uint8Array> {
  checkRules(raftGroup, command);
  const bytes = encodeLogCommand(command);
  const response = await executeCommand(raftGroup.replica, {
    section: LOGS,
    bytes,
  });
  if (command.kind === "delete") {
    raftGroup.consumers.queues.logChanged(command.id);
  }
  return response;
}

/** Throws `invalid_argument` if a command breaks a rule of settings, compaction or topics. */
function checkRules({ replica }: RaftGroup, command: LogCommand): void {
  const labels = "change" in command ? command.change.labels : undefined;
  const message = validateLabels(labels).errors[0] ??
    checkLogCommand(replica, command) ??
    checkPartitionCommand(replica.topics, command);
  if (message !== undefined) {
    throw new ProglogError("invalid_argument", message);
  }
}

/** Throws `invalid_argument` if a change touches a reserved label. */
function checkLabels(log: LogState, { labels }: LogChange): void {
  for (const key of labels?.keys() ?? []) {
    if (!isReservedLabel(log, key)) continue;
    if (key === LOG_SETTINGS.archiveSuspicion.label) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot change the label "${key}": it is reserved for the ownership of the archive`,
      );
    }
    throw new ProglogError(
      "invalid_argument",
      `Cannot change the label "${key}": it is reserved for the feature level and other state of the cluster`,
      { details: { kind: "feature_label" } },
    );
  }
}
