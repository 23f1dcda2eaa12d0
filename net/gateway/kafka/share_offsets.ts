/** Serves DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets. */
import type { ProglogError } from "../../../core/errors.ts";
import * as messages from "../../protocol/kafka/messages/share_groups.ts";
import type { ShareOffsetsOperation } from "../../service/share_groups/share_group_operations.ts";
import type { ShareOffsetsRequest } from "../../service/share_groups/share_offsets.ts";
import { reportError } from "./errors.ts";
import { reportGroupFailure } from "./group_errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";

/** Returns the routes of the APIs on the offsets of share groups. */
export function shareOffsetRoutes(context: KafkaContext): readonly Route[] {
  const { describeOffsets, alterOffsets, deleteOffsets } =
    context.service.shareGroups;
  const serve =
    (operation: ShareOffsetsOperation) =>
    (call: KafkaCall, request: ShareOffsetsRequest) =>
      operation(call, request).then((results) => {
        const ids = new TopicIds(context.getClusterId());
        const report = (error: ProglogError | undefined) =>
          error && reportError(call, error);
        const topics = results.map(({ name, topicId, partitions, error }) => ({
          name,
          topicId: topicId && ids.fromLogId(topicId),
          partitions: partitions?.map((it) => ({ ...it, ...report(it.error) })),
          ...report(error),
        }));
        return { topics };
      }, (error) => reportGroupFailure(call, error));
  return [
    route(messages.DESCRIBE_SHARE_GROUP_OFFSETS, async (call, request) => {
      const groups = [];
      // Repeating the ID of a large group must not multiply the response.
      const byId = new Map(request.groups.map((it) => [it.groupId, it.topics]));
      for (const [groupId, named] of byId) {
        if (call.isClosed) break;
        const topics = named && named.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map((partition) => ({ partition })),
        }));
        const result = await serve(describeOffsets)(call, { groupId, topics });
        groups.push({ groupId, ...result });
      }
      return { groups };
    }),
    route(messages.ALTER_SHARE_GROUP_OFFSETS, serve(alterOffsets)),
    route(messages.DELETE_SHARE_GROUP_OFFSETS, serve(deleteOffsets)),
  ];
}
