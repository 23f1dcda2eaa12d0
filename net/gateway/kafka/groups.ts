/** Serves DescribeGroups, ListGroups and DeleteGroups. */
import { ProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../protocol/kafka/messages/groups.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type {
  ConsumerGroupOperations,
  DescribedGroup,
} from "../../service/consumer_groups/group_operations.ts";
import { reportGroupError } from "./group_errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/** The bits of READ and DESCRIBE, which every user of a group has. */
const USE_OPERATIONS = (1 << 3) | (1 << 8);
const DELETE_OPERATION = 1 << 6;
/** The type of a group that uses JoinGroup and SyncGroup. */
const GROUP_TYPE = "classic";

/** Returns the routes of the APIs that administer consumer groups. */
export function groupRoutes({ service }: KafkaContext): readonly Route[] {
  const operations = service.consumerGroups;
  return [
    route(
      DESCRIBE_GROUPS,
      (call, request) => describe(operations, call, request),
    ),
    route(LIST_GROUPS, (call, request) => list(operations, call, request)),
    route(
      DELETE_GROUPS,
      (call, request) => deleteAll(operations, call, request),
    ),
  ];
}

async function describe(
  operations: ConsumerGroupOperations,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_GROUPS>,
): Promise<ResponseOf<typeof DESCRIBE_GROUPS>> {
  // Repeating the ID of a large group must not multiply the response.
  const groupIds = [...new Set(request.groupIds)];
  let results: readonly DescribedGroup[];
  try {
    results = await operations.describe(call, groupIds);
  } catch (error) {
    const errorCode = reportGroupError(call, error);
    return { groups: groupIds.map((groupId) => ({ groupId, errorCode })) };
  }
  const groups = groupIds.map((groupId, index) => {
    const result = results[index];
    if (result instanceof ProglogError) {
      return { groupId, errorCode: reportGroupError(call, result) };
    }
    return {
      groupId,
      groupState: result?.state ?? "Dead",
      protocolType: result?.protocolType,
      protocolName: result?.protocolName,
      members: result?.members.map((member) => ({
        ...member,
        memberId: member.id,
        groupInstanceId: member.instanceId,
      })),
      authorizedOperations: request.includeAuthorizedOperations
        ? USE_OPERATIONS |
          (operations.mayDelete(call, groupId) ? DELETE_OPERATION : 0)
        : undefined,
    };
  });
  return { groups };
}

async function list(
  operations: ConsumerGroupOperations,
  call: KafkaCall,
  { statesFilter, typesFilter }: RequestOf<typeof LIST_GROUPS>,
): Promise<ResponseOf<typeof LIST_GROUPS>> {
  try {
    const summaries = await operations.list(call, undefined);
    if (!compileFilter(typesFilter)(GROUP_TYPE)) return {};
    const matchesState = compileFilter(statesFilter);
    const groups = summaries.filter(({ state }) => matchesState(state))
      .map((group) => ({
        ...group,
        groupState: group.state,
        groupType: GROUP_TYPE,
      }));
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
): Promise<ResponseOf<typeof DELETE_GROUPS>> {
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
