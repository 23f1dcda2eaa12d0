/** Serves DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets. */
import { mapInSteps } from "../../../core/timing/steps.ts";
import * as messages from "../../protocol/kafka/messages/share_groups.ts";
import type * as offsets from "../../service/share_groups/share_offsets.ts";
import { reportError } from "./errors.ts";
import { reportGroupFailure } from "./group_errors.ts";
import type { KafkaCall, KafkaContext } from "./route.ts";
import { type Route, route } from "./route.ts";
import { TopicIds } from "./topic_ids.ts";

/** Returns the routes of the APIs on the offsets of share groups. */
export function shareOffsetRoutes(context: KafkaContext): readonly Route[] {
  const { service } = context;
  const serve =
    (operation: keyof offsets.ShareOffsetOperations) =>
    (call: KafkaCall, request: offsets.ShareOffsetsRequest) =>
      service.shareOffsets[operation](call, request).then(async (results) => {
        const ids = new TopicIds(context.getClusterId());
        const withCode = <T extends { error?: unknown }>(item: T) =>
          item.error ? { ...item, ...reportError(call, item.error) } : item;
        const steps = mapInSteps(results, (topic) => ({
          ...withCode(topic),
          topicId: topic.topicId && ids.fromLogId(topic.topicId),
          partitions: topic.partitions?.map(withCode),
        }));
        return { topics: await service.runSteps(call, steps) };
      }, (error) => reportGroupFailure(call, error));
  return [
    route(messages.DESCRIBE_SHARE_GROUP_OFFSETS, async (call, request) => {
      const groups = [];
      // Repeating the ID of a large group must not multiply the response.
      const byId = new Map(request.groups.map((it) => [it.groupId, it.topics]));
      for (const [groupId, named] of byId) {
        if (call.isClosed) break;
        const steps = mapInSteps(named ?? [], ({ name, partitions }) => ({
          name,
          partitions: partitions.map((partition) => ({ partition })),
        }));
        const topics = named && await service.runSteps(call, steps);
        const result = await serve("describe")(call, { groupId, topics });
        groups.push({ groupId, ...result });
      }
      return { groups };
    }),
    route(messages.ALTER_SHARE_GROUP_OFFSETS, serve("alter")),
    route(messages.DELETE_SHARE_GROUP_OFFSETS, serve("delete")),
  ];
}
