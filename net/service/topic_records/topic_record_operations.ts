/** The operations that append to and read from all partitions of a topic. */
import {
  TopicRecords,
  type TrimTopicRequest,
  type TrimTopicResponse,
} from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import type {
  TopicFetchRequest,
  TopicFetchResponse,
  TopicProduceRequest,
  TopicProduceResponse,
} from "../../rpc/types.ts";
import {
  type ApiOperation,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { ScratchBuffer } from "../records/scratch_buffer.ts";
import { checkTopicName } from "../topics/topic_changes.ts";
import { TopicFetch } from "./fetch.ts";
import { produceToTopic } from "./produce.ts";
import { trimTopic } from "./trim.ts";

/** The operations on the records of topics. */
export interface TopicRecordOperations {
  /** Appends records to the partitions of their keys, and resolves when they are committed. */
  readonly produce: UnaryOperation<TopicProduceRequest, TopicProduceResponse>;
  /** Reads records in the order of their append times, on any node. */
  readonly fetch: UnaryOperation<TopicFetchRequest, TopicFetchResponse>;
  /** Deletes the records of all partitions before a time. */
  readonly trim: ApiOperation<TrimTopicRequest, TrimTopicResponse>;
}

/** Returns the operations on the records of topics. */
export function topicRecordOperations(
  dispatcher: Dispatcher,
): TopicRecordOperations {
  const { node } = dispatcher;
  const { method } = TopicRecords;
  const buffers = new ScratchBuffer();
  return {
    produce: dispatcher.unary<TopicProduceRequest, TopicProduceResponse>(
      {
        method: method.produce,
        servesRecords: true,
        requestBytes: ({ records }) => records.length,
      },
      (call, request) => produceToTopic(node, call, request),
    ),
    fetch: dispatcher.unary<TopicFetchRequest, TopicFetchResponse>(
      {
        method: method.fetch,
        servesRecords: true,
        responseBytes: fetchedBytes,
      },
      (call, request) => new TopicFetch({ node, call, request, buffers }).run(),
    ),
    trim: dispatcher.onLeader({
      method: method.trim,
      isRepeatable: "yes",
      isAudited: unlessDryRun,
      authorize: (call, { topic }) => {
        checkTopicName(topic);
        node.guard.authorize(call.peer, topic, "delete");
        return topic;
      },
      execute: trimTopic,
    }),
  };
}

function fetchedBytes({ records }: TopicFetchResponse): number {
  return records.reduce((sum, { encoded }) => sum + encoded.length, 0);
}
