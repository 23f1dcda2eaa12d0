/** Selects the codec of each method that a follower forwards to the leader. */
import type { SubscribeEvent } from "../../service/cursors/subscribe.ts";
import type {
  FetchResponse,
  ProduceRequest,
  ProduceResponse,
} from "../../service/types.ts";
import {
  accessCodec,
  CHANGE_ACCESS,
  EXPLAIN_ACCESS,
  LIST_ACCESS,
} from "../../rpc/access_messages.ts";
import { type Codec, plainCodec } from "../../rpc/codec.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import {
  Consumers,
  type SubscribeRequest,
} from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import { Queues } from "../../rpc/gen/proglog/v1/queues_pb.ts";
import { TopicRecords } from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import { Transactions } from "../../rpc/gen/proglog/v1/transactions_pb.ts";
import { TRANSACT_CODEC } from "../../rpc/transact_messages.ts";
import { TOPIC_PRODUCE_CODEC } from "../../rpc/topic_messages.ts";
import {
  SETTLE_JOBS_CODEC,
  TAKE_JOBS_CODEC,
  WORK_CODEC,
} from "./job_codecs.ts";
import {
  decodeProduceRequest,
  decodeProduceResponse,
  encodeProduceRequest,
  encodeProduceResponse,
} from "../../rpc/log_messages.ts";
import { encode } from "../../rpc/protobuf.ts";
import type { ApiMethod, Plain } from "../../rpc/types.ts";

/** The codec of Log.Produce and Log.ProduceStream. */
export const PRODUCE_CODEC: Codec<ProduceRequest, ProduceResponse> = {
  decodeRequest: decodeProduceRequest,
  encodeRequest: (request) => request.encoded ?? encodeProduceRequest(request),
  decodeResponse: (encoded) => {
    const { partition, offset, count } = decodeProduceResponse(encoded);
    return { partition, offset, count, encoded };
  },
  encodeResponse: (response) =>
    response.encoded ?? encodeProduceResponse(response),
};

/**
 * The codec of Consumers.Subscribe. It covers all responses except record
 * batches, which record_methods.ts encodes. A follower does not decode the
 * leader's responses: it keeps their bytes in `relayed` and passes them on.
 */
export const SUBSCRIBE_CODEC: Codec<
  Plain<SubscribeRequest>,
  Exclude<SubscribeEvent, FetchResponse>
> = {
  ...plainCodec(Consumers.method.subscribe),
  decodeResponse: (relayed) => ({ relayed }),
  encodeResponse: (event) =>
    "relayed" in event
      ? event.relayed
      : encode(Consumers.method.subscribe.output, event),
};

const HANDWRITTEN_CODECS = new Map<ApiMethod, Codec<unknown, unknown>>([
  [Log.method.produce, PRODUCE_CODEC],
  [Log.method.produceStream, PRODUCE_CODEC],
  [TopicRecords.method.produce, TOPIC_PRODUCE_CODEC],
  [Transactions.method.transact, TRANSACT_CODEC],
  [Transactions.method.transactIf, TRANSACT_CODEC],
  [Transactions.method.transactJobs, TRANSACT_CODEC],
  [Transactions.method.transactJobsWithOptions, TRANSACT_CODEC],
  [Consumers.method.subscribe, SUBSCRIBE_CODEC],
  [Queues.method.work, WORK_CODEC],
  [Queues.method.takeJobs, TAKE_JOBS_CODEC],
  [Queues.method.settleJobs, SETTLE_JOBS_CODEC],
  [LIST_ACCESS.method, accessCodec(LIST_ACCESS)],
  [CHANGE_ACCESS.method, accessCodec(CHANGE_ACCESS)],
  [EXPLAIN_ACCESS.method, accessCodec(EXPLAIN_ACCESS)],
]);

/**
 * Returns the codec of a method. The type arguments are not checked here;
 * methods.ts checks them when it binds the method to its operation.
 */
export function getCodec<Request, Response>(
  method: ApiMethod,
): Codec<Request, Response> {
  const codec = HANDWRITTEN_CODECS.get(method) ?? plainCodec(method);
  return codec as Codec<Request, Response>;
}
