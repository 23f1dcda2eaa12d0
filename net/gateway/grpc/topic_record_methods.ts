/** The gRPC handlers of TopicRecords. Records pass through in their stored encoding. */
import { TopicRecords } from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath } from "../../rpc/protobuf.ts";
import {
  decodeTopicFetchRequest,
  encodeTopicFetchResponse,
  TOPIC_PRODUCE_CODEC,
} from "../../rpc/topic_messages.ts";
import type { Service } from "../../service/service.ts";
import { type MethodEntry, unaryHandler } from "./handlers.ts";

/** Maximum size of a Fetch request. It fits a position in 10,000 partitions. */
const FETCH_REQUEST_BYTES_MAX = 384 * 1024;

/** Returns the handlers of the methods of TopicRecords. */
export function topicRecordMethods(service: Service): MethodEntry[] {
  const { method } = TopicRecords;
  const { topicRecords } = service;
  return [
    [methodPath(method.produce), {
      kind: "unary",
      handle: unaryHandler(service, topicRecords.produce, {
        method: method.produce,
        codec: TOPIC_PRODUCE_CODEC,
      }),
    }],
    [methodPath(method.fetch), {
      kind: "unary",
      requestBytesMax: FETCH_REQUEST_BYTES_MAX,
      handle: unaryHandler(service, topicRecords.fetch, {
        method: method.fetch,
        codec: {
          decodeRequest: decodeTopicFetchRequest,
          encodeResponse: encodeTopicFetchResponse,
        },
      }),
    }],
  ];
}
