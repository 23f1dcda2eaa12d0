/** Serves DescribeTopicPartitions, which returns the topics of Metadata in pages. */
import { isProglogError } from "../../../core/errors.ts";
import { compareText } from "../../../core/pack/sorted_list.ts";
import {
  collectInSteps,
  listDistinct,
  sortInSteps,
  type Steps,
} from "../../../core/timing/steps.ts";
import type { ElementOf } from "../../protocol/kafka/elements.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import { DESCRIBE_TOPIC_PARTITIONS } from "../../protocol/kafka/messages/admin.ts";
import {
  type LazyResponseOf,
  type RequestOf,
  uuid,
} from "../../protocol/kafka/schema.ts";
import type { LookupResult } from "../../service/topics/topic_lookup.ts";
import { getAuthorizedOperations } from "./authorization.ts";
import { describeFailure, describePlacement } from "./metadata.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";

type Request = RequestOf<typeof DESCRIBE_TOPIC_PARTITIONS>;
type Response = LazyResponseOf<typeof DESCRIBE_TOPIC_PARTITIONS>;
type TopicResponse = ElementOf<Response["topics"]>;
type Found = readonly [name: string, topic: LookupResult];

/** Maximum number of partitions in a response. It is the default of a Kafka broker. */
const PAGE_PARTITIONS_MAX = 2_000;

/** Returns the route of DescribeTopicPartitions. */
export function topicPartitionRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(
      DESCRIBE_TOPIC_PARTITIONS,
      (call, request) => describePage(context, call, request),
    ),
  ];
}

async function describePage(
  context: KafkaContext,
  call: KafkaCall,
  request: Request,
): Promise<Response> {
  if (!hasValidCursor(request)) {
    const errorCode = KAFKA_ERROR.INVALID_REQUEST;
    return { topics: request.topics.map(({ name }) => ({ name, errorCode })) };
  }
  // The first view waits for an election. The leader may change during the lookup.
  const ids = new TopicIds((await context.viewCluster(call)).clusterId);
  const found = await findTopics(context, call, request);
  const placement = describePlacement(await context.viewCluster(call));
  return await context.service.runSteps(
    call,
    fillPage(context, call, { ...request, found, ids, placement }),
  );
}

function* fillPage(
  context: KafkaContext,
  call: KafkaCall,
  { cursor, responsePartitionLimit, found, ids, placement }: Request & {
    readonly found: readonly Found[];
    readonly ids: TopicIds;
    readonly placement: ReturnType<typeof describePlacement>;
  },
): Steps<Response> {
  const topics: TopicResponse[] = [];
  let remaining = Math.max(
    1,
    Math.min(responsePartitionLimit, PAGE_PARTITIONS_MAX),
  );
  for (const [name, topic] of found) {
    yield;
    if (remaining === 0) {
      return { topics, nextCursor: { topicName: name, partitionIndex: 0 } };
    }
    if (isProglogError(topic)) {
      topics.push(
        {
          ...describeFailure(call, { name, topicId: uuid.defaultValue }, topic),
          topicAuthorizedOperations: getAuthorizedOperations(context, call, {
            kind: "log",
            name,
          }),
        },
      );
      continue;
    }
    const start = name === cursor?.topicName ? cursor.partitionIndex : 0;
    const length = Math.max(
      0,
      Math.min(remaining, topic.partitionCount - start),
    );
    const leaderEpoch = context.service.topics.getEpoch(topic);
    topics.push({
      name,
      topicId: ids.fromLogId(topic.id),
      partitions: Array.from(
        { length },
        (_, n) => ({ partitionIndex: start + n, leaderEpoch, ...placement }),
      ),
      topicAuthorizedOperations: getAuthorizedOperations(context, call, {
        kind: "log",
        name,
      }),
    });
    remaining -= length;
    if (start + length < topic.partitionCount) {
      return {
        topics,
        nextCursor: { topicName: name, partitionIndex: start + length },
      };
    }
  }
  return { topics };
}

function hasValidCursor({ cursor, topics }: Request): boolean {
  if (cursor === null) return true;
  return cursor.partitionIndex >= 0 &&
    (topics.length === 0 ||
      topics.some(({ name }) => name === cursor.topicName));
}

/** Returns the requested topics from the cursor on, sorted by name. */
async function findTopics(
  { service }: KafkaContext,
  call: KafkaCall,
  { topics, cursor }: Request,
): Promise<Found[]> {
  const names = await service.runSteps(
    call,
    listDistinct(topics.values().map(({ name }) => name)),
  );
  const results: readonly LookupResult[] = names.length === 0
    ? await service.topics.list(call)
    : await service.topics.find(call, names);
  const toFound = (
    [index, topic]: [number, LookupResult],
  ): Found | undefined => {
    const name = isProglogError(topic) ? names[index]! : topic.name;
    return name >= (cursor?.topicName ?? "") ? [name, topic] : undefined;
  };
  const found = await service.runSteps(
    call,
    collectInSteps(results.entries(), toFound),
  );
  return await service.runSteps(
    call,
    sortInSteps(found, (a, b) => compareText(a[0], b[0])),
  );
}
