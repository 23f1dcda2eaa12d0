/**
 * Serves CreateTopics, CreatePartitions and DeleteTopics. Every voter stores every
 * partition, so replication factors and assignments are checked and then ignored.
 */
import { isProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../protocol/kafka/messages/topics.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import { checkKafkaTopicName } from "../../service/topics/topic_changes.ts";
import {
  invalidRequest,
  reportAdminError,
  runDistinct,
} from "./admin_results.ts";
import { checkDenial } from "./authorization.ts";
import {
  changeWithLagCheck,
  checkConfigEntries,
  describeTopicConfigs,
} from "./configs.ts";
import type { ErrorFields } from "./errors.ts";
import {
  type ClusterView,
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { isTopicId, TopicIds } from "./topic_ids.ts";

type NewTopic = RequestOf<typeof CREATE_TOPICS>["topics"][number];
type Growth = RequestOf<typeof CREATE_PARTITIONS>["topics"][number];
type Deletion = RequestOf<typeof DELETE_TOPICS>["topics"][number];
type CreationResult = NonNullable<
  ResponseOf<typeof CREATE_TOPICS>["topics"]
>[number];
type DeletionResult = NonNullable<
  ResponseOf<typeof DELETE_TOPICS>["results"]
>[number];

/** The state that the items of one request share. */
interface Scope {
  readonly context: KafkaContext;
  readonly call: KafkaCall;
  readonly view: ClusterView;
  readonly ids: TopicIds;
  readonly dryRun: boolean;
}

const BY_NAME = {
  keyOf: ({ name }: { readonly name: string }) => name,
  identify: ({ name }: { readonly name: string }) => ({ name }),
};
const NO_TOPIC_ID = new Uint8Array(16);

/** Returns the routes that create, grow and delete topics. */
export function topicRoutes(context: KafkaContext): readonly Route[] {
  const begin = async (call: KafkaCall, { validateOnly = false }) => {
    const view = await context.viewCluster(call);
    const ids = new TopicIds(view.clusterId);
    return { context, call, view, ids, dryRun: validateOnly };
  };
  return [
    route(CREATE_TOPICS, async (call, request) => {
      const scope = await begin(call, request);
      const run = (topic: NewTopic) => create(scope, topic);
      const results = await runDistinct(request.topics, { ...BY_NAME, run });
      return { topics: results.map((result) => ({ configs: [], ...result })) };
    }),
    route(CREATE_PARTITIONS, async (call, request) => {
      const scope = await begin(call, request);
      const run = (topic: Growth) => grow(scope, topic);
      const results = await runDistinct(request.topics, { ...BY_NAME, run });
      return { results };
    }),
    route(DELETE_TOPICS, async (call, { topics, topicNames }) => {
      const scope = await begin(call, {});
      const named = topicNames.map((name) => ({ name, topicId: NO_TOPIC_ID }));
      const results = await runDistinct([...topics, ...named], {
        keyOf: ({ name, topicId }) => `${topicId} ${name}`,
        identify: (topic) => topic,
        run: (topic) => remove(scope, topic),
      });
      return { results };
    }),
  ];
}

async function create(scope: Scope, topic: NewTopic): Promise<CreationResult> {
  const { context, call, view, ids, dryRun } = scope;
  const problem = checkLayout(view, topic) ?? checkConfigEntries(topic.configs);
  if (problem !== undefined) return problem;
  const { name, numPartitions, assignments } = topic;
  const partitionCount = assignments.length ||
    (numPartitions === -1 ? context.partitionsDefault : numPartitions);
  const configs = Object.fromEntries(
    topic.configs.map(({ name, value }) => [name, value ?? ""]),
  );
  try {
    checkKafkaTopicName(name);
    const request = { name, partitionCount, configs };
    const info = await changeWithLagCheck(
      { entries: topic.configs, dryRun },
      (options) =>
        context.service.topics.create(call, { ...request, ...options }),
    );
    const factor = assignments[0]?.brokerIds.length ?? topic.replicationFactor;
    if (!dryRun && factor !== -1 && factor !== view.voterIds.length) {
      context.warn(
        call,
        "ignored a replication factor",
        `The replication factor ${factor} of "${name}" has no effect: it is the number of voters, ${view.voterIds.length}`,
      );
    }
    return {
      topicId: dryRun ? undefined : ids.fromLogId(info.id),
      numPartitions: info.partitionCount,
      replicationFactor: view.voterIds.length,
      configs: describeTopicConfigs(context, info),
    };
  } catch (error) {
    const overrides = { invalid_argument: KAFKA_ERROR.INVALID_CONFIG };
    return reportAdminError(call, error, overrides);
  }
}

/** Checks the partition count, replication factor and assignments of a new topic. */
function checkLayout(
  view: ClusterView,
  { numPartitions, replicationFactor, assignments }: NewTopic,
): ErrorFields | undefined {
  if (assignments.length === 0) {
    if (numPartitions !== -1 && numPartitions < 1) {
      return invalidPartitions(numPartitions);
    }
    if (replicationFactor === -1 || replicationFactor >= 1) return undefined;
    return {
      errorCode: KAFKA_ERROR.INVALID_REPLICATION_FACTOR,
      errorMessage:
        `Invalid replication factor ${replicationFactor}: expected at least 1, or -1 for the default`,
    };
  }
  if (numPartitions !== -1 || replicationFactor !== -1) {
    return invalidRequest(
      "Cannot combine replica assignments with a number of partitions or a replication factor",
    );
  }
  const indexes = new Set(assignments.map((item) => item.partitionIndex));
  return assignments.every((_, index) => indexes.has(index))
    ? checkReplicas(view, assignments)
    : invalidAssignment("the partitions must be numbered consecutively from 0");
}

function checkReplicas(
  { brokers, voterIds }: ClusterView,
  assignments: readonly { readonly brokerIds: readonly number[] }[],
): ErrorFields | undefined {
  const known = new Set([...voterIds, ...brokers.map(({ id }) => id)]);
  for (const { brokerIds } of assignments) {
    const unknown = brokerIds.find((id) => !known.has(id));
    if (unknown !== undefined) {
      return invalidAssignment(`there is no broker ${unknown}`);
    }
    if (brokerIds.length === 0 || new Set(brokerIds).size < brokerIds.length) {
      return invalidAssignment("a partition needs a list of distinct brokers");
    }
  }
  return undefined;
}

async function grow(
  { context, call, view, dryRun }: Scope,
  { name, count: partitionCount, assignments }: Growth,
): Promise<Partial<ErrorFields>> {
  const { topics } = context.service;
  if (partitionCount < 1) return invalidPartitions(partitionCount);
  try {
    if (assignments !== null && assignments.length > 0) {
      const added = partitionCount -
        (await topics.describe(call, { name, includePartitions: false }))
          .partitionCount;
      const problem = added > 0 && added !== assignments.length
        ? invalidAssignment(`expected one for each of ${added} new partitions`)
        : checkReplicas(view, assignments);
      if (problem !== undefined) return problem;
    }
    await topics.grow(call, { name, partitionCount, dryRun });
    return {};
  } catch (error) {
    return reportAdminError(call, error, {
      conflict: KAFKA_ERROR.INVALID_PARTITIONS,
      invalid_argument: KAFKA_ERROR.POLICY_VIOLATION,
      already_exists: KAFKA_ERROR.POLICY_VIOLATION,
    });
  }
}

async function remove(
  { context, call, ids }: Scope,
  { name, topicId }: Deletion,
): Promise<DeletionResult> {
  const { topics } = context.service;
  const isById = isTopicId(topicId);
  if (isById === (name !== null)) {
    return invalidRequest("Specify either the name or the ID of a topic");
  }
  try {
    const target = name === null
      ? (await topics.find(call, [ids.toLogId(topicId)]))[0]!
      : { name, id: 0 };
    if (isProglogError(target)) throw target;
    const denial = checkDenial(context, call, {
      kind: "log",
      name: target.name,
      action: "describe",
    });
    if (denial !== undefined) return denial;
    const request = { name: target.name, expectId: target.id, dryRun: false };
    const info = await topics.delete(call, request);
    return { name: info.name, topicId: ids.fromLogId(info.id) };
  } catch (error) {
    const fields = reportAdminError(call, error, {
      invalid_argument: KAFKA_ERROR.POLICY_VIOLATION,
      ...(isById && { not_found: KAFKA_ERROR.UNKNOWN_TOPIC_ID }),
    });
    // Kafka does not validate the name of a topic to delete.
    if (fields.errorCode === KAFKA_ERROR.INVALID_TOPIC) {
      return { ...fields, errorCode: KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION };
    }
    // The message of a denial would reveal the name behind the ID.
    const isHidden = isById && isProglogError(error, "permission_denied");
    return isHidden ? { errorCode: fields.errorCode } : fields;
  }
}

function invalidPartitions(count: number): ErrorFields {
  return {
    errorCode: KAFKA_ERROR.INVALID_PARTITIONS,
    errorMessage: `Invalid number of partitions ${count}: expected at least 1`,
  };
}

function invalidAssignment(reason: string): ErrorFields {
  return {
    errorCode: KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT,
    errorMessage: `Invalid replica assignment: ${reason}`,
  };
}
