/** Serves DescribeGroups, ConsumerGroupDescribe, ShareGroupDescribe, ListGroups and DeleteGroups. */
import { ProglogError } from "../../../core/errors.ts";
import type { NamedPartitions } from "../../../core/kafka/consumer/types.ts";
import {
  getGroupType,
  type GroupDescription,
  type GroupType,
} from "../../../core/kafka/types.ts";
import { quoteName } from "../../../core/names.ts";
import { filterInSteps, listDistinct } from "../../../core/timing/steps.ts";
import {
  type ElementOf,
  type Elements,
  mapLazily,
} from "../../protocol/kafka/elements.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_DESCRIBE } from "../../protocol/kafka/messages/consumer_groups.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../protocol/kafka/messages/groups.ts";
import { SHARE_GROUP_DESCRIBE } from "../../protocol/kafka/messages/share_groups.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import type {
  ConsumerGroupOperations,
  DescribedGroup,
} from "../../service/kafka/consumer_groups/group_operations.ts";
import { getAuthorizedOperations } from "./authorization.ts";
import { reportGroupError } from "./group_errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";

/** The first version of DescribeGroups in which a missing group is an error. */
const NOT_FOUND_VERSION = 6;

/** One group in the response to a describe request. */
type GroupOf<
  A extends typeof DESCRIBE_GROUPS | typeof CONSUMER_GROUP_DESCRIBE,
> = ElementOf<LazyResponseOf<A>["groups"]>;

/** The result of looking up a group. One that does not exist has neither error nor description. */
interface FoundGroup {
  readonly groupId: string;
  readonly errorCode?: KafkaErrorCode;
  readonly description?: GroupDescription | undefined;
  readonly authorizedOperations?: number | undefined;
}

/** Returns the routes of the APIs that administer consumer groups. */
export function groupRoutes(context: KafkaContext): readonly Route[] {
  const operations = context.service.consumerGroups;
  const describeAs =
    (type: GroupType) =>
    async (call: KafkaCall, request: RequestOf<typeof DESCRIBE_GROUPS>) => {
      const found = await findGroups(context, call, request);
      const ids = new TopicIds(context.getClusterId());
      return {
        groups: mapLazily(found, (group) => toConsumerGroup(group, type, ids)),
      };
    };
  return [
    route(DESCRIBE_GROUPS, async (call, request) => {
      const found = await findGroups(context, call, request);
      return {
        groups: mapLazily(found, (group) => toClassicGroup(group, call)),
      };
    }),
    route(CONSUMER_GROUP_DESCRIBE, describeAs("consumer")),
    route(SHARE_GROUP_DESCRIBE, describeAs("share")),
    route(LIST_GROUPS, (call, request) => list(context, call, request)),
    route(
      DELETE_GROUPS,
      (call, request) => deleteAll(operations, call, request),
    ),
  ];
}

/** Looks up the groups of any kind of describe request. */
async function findGroups(
  context: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_GROUPS>,
): Promise<Elements<FoundGroup>> {
  // Repeating the ID of a large group must not multiply the response.
  const groupIds = await context.service.runSteps(
    call,
    listDistinct(request.groupIds),
  );
  let results: readonly DescribedGroup[];
  try {
    results = await context.service.consumerGroups.describe(call, groupIds);
  } catch (error) {
    const errorCode = reportGroupError(call, error);
    return mapLazily(groupIds, (groupId) => ({ groupId, errorCode }));
  }
  return mapLazily(groupIds, (groupId, index) => {
    const description = results[index];
    if (description instanceof ProglogError) {
      return { groupId, errorCode: reportGroupError(call, description) };
    }
    const authorizedOperations = request.includeAuthorizedOperations
      ? getAuthorizedOperations(context, call, { kind: "group", name: groupId })
      : undefined;
    return { groupId, description, authorizedOperations };
  });
}

function toClassicGroup(
  found: FoundGroup,
  { apiVersion }: KafkaCall,
): GroupOf<typeof DESCRIBE_GROUPS> {
  const { description, ...fields } = found;
  if (fields.errorCode !== undefined) return fields;
  if (description === undefined || description.consumer !== undefined) {
    return {
      ...(apiVersion >= NOT_FOUND_VERSION ? toNotFound(found) : fields),
      groupState: "Dead",
    };
  }
  // The protocol, and with it the metadata, can change until the group is stable.
  const isStable = description.state === "Stable";
  return {
    ...fields,
    groupState: description.state,
    protocolType: description.protocolType,
    protocolName: isStable ? description.protocolName : "",
    members: mapLazily(description.members, (member) => ({
      ...member,
      metadata: isStable ? member.metadata : undefined,
      memberId: member.id,
      groupInstanceId: member.instanceId,
    })),
  };
}

/** Describes a group of the consumer protocol, or a share group, which has fewer fields. */
function toConsumerGroup(
  found: FoundGroup,
  type: GroupType,
  ids: TopicIds,
): GroupOf<typeof CONSUMER_GROUP_DESCRIBE> {
  const { description, ...fields } = found;
  if (fields.errorCode !== undefined) return fields;
  if (fields.groupId === "") return { errorCode: KAFKA_ERROR.INVALID_GROUP_ID };
  if (!description?.consumer || getGroupType(description) !== type) {
    return toNotFound(found);
  }
  const toAssignment = (topics: readonly NamedPartitions[]) => ({
    topicPartitions: topics.map(({ topicId, topic, partitions }) => ({
      topicId: ids.fromLogId(topicId),
      topicName: topic,
      partitions,
    })),
  });
  return {
    ...fields,
    ...description.consumer,
    groupState: description.state,
    assignorName: description.protocolName,
    members: mapLazily(description.consumer.members, (member) => ({
      ...member,
      subscribedTopicNames: member.topicNames,
      subscribedTopicRegex: member.topicRegex,
      assignment: toAssignment(member.assignment),
      targetAssignment: toAssignment(member.target),
      memberType: member.isClassic ? 0 : 1,
    })),
  };
}

/** Returns the error after which clients try the describe request of the other protocol. */
function toNotFound(
  { groupId, description }: FoundGroup,
): FoundGroup & { errorMessage: string } {
  const reason = description === undefined
    ? "does not exist"
    : `uses the ${getGroupType(description)} protocol`;
  return {
    groupId,
    errorCode: KAFKA_ERROR.GROUP_ID_NOT_FOUND,
    errorMessage: `Group ${quoteName(groupId)} ${reason}`,
  };
}

async function list(
  { service }: KafkaContext,
  call: KafkaCall,
  { statesFilter, typesFilter }: RequestOf<typeof LIST_GROUPS>,
): Promise<LazyResponseOf<typeof LIST_GROUPS>> {
  try {
    const summaries = await service.consumerGroups.list(call, undefined);
    const matchesType = compileFilter(typesFilter);
    const matchesState = compileFilter(statesFilter);
    const matching = await service.runSteps(
      call,
      filterInSteps(
        summaries,
        ({ state, type }) => matchesState(state) && matchesType(type),
      ),
    );
    const groups = mapLazily(
      matching,
      ({ groupId, protocolType, state, type }) => ({
        groupId,
        protocolType,
        groupState: state,
        groupType: type,
      }),
    );
    return { groups };
  } catch (error) {
    const code = reportGroupError(call, error);
    // The request is not routed to a coordinator, so clients do not retry that code.
    const errorCode = code === KAFKA_ERROR.NOT_COORDINATOR
      ? KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE
      : code;
    return { errorCode };
  }
}

/** Returns a test that ignores case. An empty filter matches everything. */
function compileFilter(filter: readonly string[]): (value: string) => boolean {
  const values = new Set(filter.map((value) => value.trim().toLowerCase()));
  return (value) => values.size === 0 || values.has(value.toLowerCase());
}

async function deleteAll(
  operations: ConsumerGroupOperations,
  call: KafkaCall,
  { groupIds }: RequestOf<typeof DELETE_GROUPS>,
): Promise<LazyResponseOf<typeof DELETE_GROUPS>> {
  const results = [];
  for (const groupId of new Set(groupIds)) {
    if (call.isClosed) break;
    const errorCode = await operations.delete(call, { groupId }).then(
      () => KAFKA_ERROR.NONE,
      (error) => reportGroupError(call, error),
    );
    results.push({ groupId, errorCode });
  }
  return { results };
}
