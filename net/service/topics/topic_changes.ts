/** Creates, describes, grows, configures and deletes a topic on the leader. */
import { findIgnoredConfigs } from "../../../core/cluster/logs/ignored_configs.ts";
import {
  encodeTopicCommand,
  type TopicCommand,
  type TopicConfigs,
} from "../../../core/cluster/topics/topic_commands.ts";
import {
  adaptChange,
  partitionLogName,
} from "../../../core/cluster/topics/topic_rules.ts";
import { DEFAULT_LOG_SETTINGS } from "../../../core/cluster/logs/log_settings.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";
import {
  isLogName,
  LOG_NAME_BYTES_MAX,
  quoteName,
} from "../../../core/names.ts";
import * as api from "../../rpc/gen/proglog/v1/topics_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import { findLogState } from "../logs/live_logs.ts";
import { noSuchLogError } from "../logs/log_lookup.ts";
import {
  hasSameEntries,
  keepsSettings,
  planTopicAlteration,
} from "../logs/log_plans.ts";
import { type PlanReport, planReport } from "../plan_report.ts";
import { describeGroupFailures, extendGroups } from "./extend_groups.ts";
import { extendQueues } from "./extend_queues.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call, Caller } from "../types.ts";
import {
  applyConfigChanges,
  readConfigs,
  toLogChange,
  toPartialLogChange,
} from "./config_mapping.ts";
import { findTopicClaims } from "../limits/table_claims.ts";
import { redactTopic } from "../logs/log_access.ts";
import { authorizeResource } from "../access/ownership.ts";
import {
  findLiveTopic,
  hasTopicExpired,
  noSuchTopicError,
  removeTopic,
  requireTopic,
} from "../logs/live_topics.ts";
import { checkConfirmed } from "../../../core/cluster/retention/plan_scope.ts";
import { executeCommand } from "../replica.ts";

/** The description of a topic, without its records. */
export type TopicInfo = Pick<
  Plain<api.TopicInfo>,
  "name" | "id" | "partitionCount" | "configs"
>;

/** A request to change the configuration of a topic. */
export type ConfigureRequest =
  & Omit<Plain<api.ConfigureTopicRequest>, "includePlan">
  & { readonly includePlan?: boolean };

/** Maximum length of a new topic's name. It leaves room for the last partition. */
const TOPIC_NAME_CHARS_MAX = LOG_NAME_BYTES_MAX -
  `/${PARTITION_COUNT_MAX - 1}`.length;
/** How often a change of configuration is tried while concurrent ones overtake it. */
const CONFIGURE_ATTEMPTS_MAX = 16;

/** Creates a topic, replacing an expired log of the same name. Throws `already_exists`. */
export async function createTopic(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.CreateTopicRequest>,
): Promise<TopicInfo> {
  const { name, partitionCount, dryRun } = request;
  const { topics, retention } = raftGroup.replica;
  if (findLiveTopic(raftGroup, name) === undefined) checkNewName(request);
  checkPartitionCount(partitionCount);
  const configs = parseConfigs(request.configs);
  const info = { name, id: 0, partitionCount };
  const preview = { ...info, configs: Object.fromEntries(configs) };
  if (findLiveTopic(raftGroup, name) === undefined) {
    authorizeNewPartitions(raftGroup, call.peer, {
      topic: name,
      from: 1,
      end: partitionCount,
    });
  }
  const existing = topics.find(name);
  if (existing !== undefined && hasTopicExpired(raftGroup, existing)) {
    if (dryRun) return preview;
    await removeTopic(raftGroup, existing);
  }
  const command = {
    kind: "create",
    name,
    createdBy: call.peer.subject ?? "",
    partitionCount,
    change: adaptChange(toLogChange(configs, retention), DEFAULT_LOG_SETTINGS),
    configs,
  } as const;
  check(raftGroup, command);
  if (dryRun) return preview;
  await executeCommand(raftGroup.replica, encodeTopicCommand(command));
  warnOfIgnoredConfigs(raftGroup, { name, configs, keys: configs.keys() });
  return describeTopic(raftGroup, requireTopic(raftGroup, name));
}

/** Logs the given keys of a topic's configuration that have no effect. */
function warnOfIgnoredConfigs(
  raftGroup: RaftGroup,
  { name, configs, keys }: {
    readonly name: string;
    readonly configs: TopicConfigs;
    readonly keys: Iterable<string>;
  },
): void {
  const warnings = findIgnoredConfigs([...keys], Object.fromEntries(configs));
  if (warnings.length === 0) return;
  raftGroup.warn?.("stored topic settings that have no effect", {
    topic: name,
    reason: warnings.join(". "),
  });
}

function parseConfigs(values: Readonly<Record<string, string>>): TopicConfigs {
  const changes = Object.entries(values).map(([key, value]) => (
    { key, value, operation: api.ConfigOperation.SET }
  ));
  return applyConfigChanges(new Map(), changes);
}

/**
 * Makes existing logs the partitions of a topic. Permissions on the topic then
 * apply to them, so the caller must administer each one.
 */
export async function adoptTopic(
  raftGroup: RaftGroup,
  call: Call,
  { name, partitionCount, configs }: Plain<api.AdoptTopicRequest>,
): Promise<TopicInfo> {
  checkPartitionCount(partitionCount);
  const logIds: LogId[] = [];
  while (logIds.length < partitionCount) {
    const logName = partitionLogName(name, logIds.length);
    raftGroup.guard.authorize(call.peer, logName, "admin");
    const id = findLogState(raftGroup.replica, logName)?.id;
    if (id === undefined) throw noSuchLogError(raftGroup, logName, call.peer);
    if (id < (logIds.at(-1) ?? 0)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot form topic "${name}": topic "${logName}" is older than the partition before it`,
      );
    }
    logIds.push(id);
  }
  const command = {
    kind: "adopt",
    logIds,
    configs: parseConfigs(configs),
  } as const;
  check(raftGroup, command);
  await executeCommand(raftGroup.replica, encodeTopicCommand(command));
  return describeTopic(raftGroup, requireTopic(raftGroup, name));
}

/**
 * Adds partitions, and extends the topic's groups and queues to them. Throws `conflict` if the topic
 * already has that many.
 */
export async function growTopic(
  raftGroup: RaftGroup,
  call: Call,
  { name, partitionCount, dryRun }: Plain<api.GrowTopicRequest>,
): Promise<TopicInfo & { readonly warnings?: string[] }> {
  const topic = requireTopic(raftGroup, name);
  checkPartitionCount(partitionCount);
  authorizeNewPartitions(raftGroup, call.peer, {
    topic: name,
    from: topic.logIds.length,
    end: partitionCount,
  });
  const info = {
    ...redactTopic(raftGroup.guard, call.peer, describeTopic(raftGroup, topic)),
    partitionCount,
  };
  const command = {
    kind: "grow",
    id: topic.logIds[0]!,
    createdBy: call.peer.subject ?? "",
    previousCount: topic.logIds.length,
    partitionCount,
  } as const;
  check(raftGroup, command);
  if (dryRun) return info;
  await executeCommand(raftGroup.replica, encodeTopicCommand(command));
  const { previousCount } = command;
  const growth = { name, previousCount, partitionCount };
  const warnings = await extendReaders(raftGroup, call.peer, growth);
  return warnings.length === 0 ? info : { ...info, warnings };
}

/**
 * Extends the groups and queues of a topic that has grown, and returns the warnings for the
 * caller. A failure is not an error, because the partitions exist regardless.
 */
async function extendReaders(
  raftGroup: RaftGroup,
  caller: Caller,
  growth: {
    readonly name: string;
    readonly previousCount: number;
    readonly partitionCount: number;
  },
): Promise<string[]> {
  const { name, previousCount } = growth;
  const [failures, queue] = await Promise.all([
    extendGroups(raftGroup, name, previousCount),
    extendQueues(raftGroup, name),
  ]);
  const group = failures[0]?.error;
  for (const [reader, error] of Object.entries({ group, queue })) {
    if (error === undefined) continue;
    raftGroup.warn?.(
      `cannot extend a ${reader} to the new partitions of a topic`,
      { topic: name, reason: error.message },
    );
  }
  const warnings: string[] = [];
  if (failures.length > 0) {
    warnings.push(
      describeGroupFailures(raftGroup, caller, { ...growth, failures }),
    );
  }
  if (queue !== undefined) {
    warnings.push(
      `a queue of topic ${name} does not cover the new partitions yet; the log of the leader has the reason. Run \`proglog queues set ${name} --queue QUEUE\` to extend it`,
    );
  }
  return warnings;
}

/** Changes the configuration of a topic. Throws `not_found` or `invalid_argument`. */
export async function configureTopic(
  raftGroup: RaftGroup,
  call: Call,
  request: ConfigureRequest,
): Promise<TopicInfo & { readonly plan?: PlanReport | undefined }> {
  const { name, changes, replace, dryRun } = request;
  const includePlan = request.includePlan || request.confirmed !== undefined;
  for (let attempt = 1;; attempt++) {
    const topic = requireTopic(raftGroup, name);
    const info = describeTopic(raftGroup, topic);
    const before = new Map(Object.entries(info.configs));
    const configs = applyConfigChanges(replace ? new Map() : before, changes);
    const keys = new Set(changes.map(({ key }) => key));
    const command = {
      kind: "configure",
      id: topic.logIds[0]!,
      change: toPartialLogChange(
        { before, after: configs, keys },
        raftGroup.replica.retention,
      ),
      previousConfigs: topic.configs,
      configs,
    } as const;
    check(raftGroup, command);
    // A partition can have settings of its own.
    const isUnchanged = includePlan &&
      hasSameEntries(configs, before) &&
      topic.logIds.every((id) => {
        const settings = raftGroup.replica.logs.settings(id)!;
        return keepsSettings(settings, adaptChange(command.change, settings));
      });
    const plan = includePlan
      ? await planTopicAlteration(raftGroup, call, {
        topic,
        change: command.change,
      })
      : undefined;
    if (plan !== undefined) checkConfirmed(plan, request);
    try {
      if (!dryRun) {
        await executeCommand(raftGroup.replica, encodeTopicCommand(command));
        // Some clients set the same values periodically.
        const changed = [...keys].filter((key) =>
          configs.get(key) !== before.get(key)
        );
        warnOfIgnoredConfigs(raftGroup, { name, configs, keys: changed });
      }
      return redactTopic(raftGroup.guard, call.peer, {
        ...info,
        configs: Object.fromEntries(configs),
        ...(plan && { plan: planReport({ ...plan, isUnchanged }, { dryRun }) }),
      });
    } catch (error) {
      const isOvertaken = isProglogError(error, "conflict");
      if (!isOvertaken || attempt === CONFIGURE_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Deletes a topic. Throws `not_found`. */
export async function deleteTopic(
  raftGroup: RaftGroup,
  call: Call,
  { name, expectId, dryRun }: Plain<api.DeleteTopicRequest>,
): Promise<TopicInfo> {
  const topic = requireTopic(raftGroup, name);
  const info = redactTopic(
    raftGroup.guard,
    call.peer,
    describeTopic(raftGroup, topic),
  );
  if (expectId !== 0 && expectId !== info.id) throw noSuchTopicError(name);
  check(raftGroup, { kind: "delete", logIds: topic.logIds });
  if (!dryRun) await removeTopic(raftGroup, topic);
  return info;
}

/** Returns the description of a topic that exists. */
export function describeTopic(
  { replica }: RaftGroup,
  { name, logIds, configs }: Topic,
): TopicInfo {
  const id = logIds[0]!;
  return {
    name,
    id,
    partitionCount: logIds.length,
    configs: Object.fromEntries(
      readConfigs(configs, replica.logs.settings(id)!),
    ),
  };
}

/** Throws the error with which a command would be rejected now. */
function check({ replica }: RaftGroup, command: TopicCommand): void {
  const rejection = replica.topics.check(command);
  if (rejection !== undefined) {
    throw new ProglogError(rejection.reason, rejection.message);
  }
  replica.tables.check(findTopicClaims(replica, command));
}

/** Throws `invalid_argument` unless a topic can have this name. */
export function checkTopicName(name: string): void {
  if (!isLogName(name)) throw invalidNameError(name);
}

/** Throws `invalid_argument` unless a Kafka client may create a topic with this name. */
export function checkKafkaTopicName(name: string): void {
  if (name.length > TOPIC_NAME_CHARS_MAX || name.includes("/")) {
    throw invalidNameError(name);
  }
}

/** Accepts a name with "/" only for one partition, which is an ordinary log. */
function checkNewName(
  { name, partitionCount }: Plain<api.CreateTopicRequest>,
): void {
  if (!name.includes("/")) return checkKafkaTopicName(name);
  if (partitionCount <= 1) return;
  throw new ProglogError(
    "invalid_argument",
    `Invalid topic name "${name}": a topic with several partitions cannot have "/" in its name`,
    { details: { kind: "topic_name" } },
  );
}

function checkPartitionCount(count: number): void {
  if (count >= 1 && count <= PARTITION_COUNT_MAX) return;
  throw new ProglogError(
    "invalid_argument",
    `Invalid number of partitions ${count}: expected 1 to ${PARTITION_COUNT_MAX}`,
    { details: { kind: "partition_count" } },
  );
}

function invalidNameError(name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Invalid topic name ${
      quoteName(name)
    }: expected up to ${TOPIC_NAME_CHARS_MAX} letters, digits and ._-, but not only dots`,
    { details: { kind: "topic_name" } },
  );
}

/**
 * Throws `permission_denied` unless a caller may create the partitions of a topic
 * from `from` up to, but not including, `end`.
 */
function authorizeNewPartitions(
  { guard }: RaftGroup,
  caller: Caller,
  { topic, from, end }: {
    readonly topic: string;
    readonly from: number;
    readonly end: number;
  },
): void {
  for (let partition = from; partition < end; partition++) {
    const name = partitionLogName(topic, partition);
    authorizeResource(guard, caller, {
      resource: { kind: "partition", name, topic, createdBy: undefined },
      access: "use",
    });
  }
}
