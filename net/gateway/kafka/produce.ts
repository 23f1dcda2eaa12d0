/** Serves Produce and InitProducerId. */
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../protocol/kafka/messages/records.ts";
import { peekProducer } from "../../protocol/kafka/records/batch_producer.ts";
import { decodeBatches } from "../../protocol/kafka/records/decode_batch.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import {
  type FailureScope,
  isBlockedError,
  needsNewConnection,
} from "../../service/kafka/partitions/partition_blocks.ts";
import {
  getInvalidIndexes,
  type PartitionWrite,
  type WriteRequest,
  type Written,
} from "../../service/kafka/partitions/write_partitions.ts";
import { toFailure } from "../../service/kafka/partition_lookup.ts";
import { getRejection } from "../../service/kafka/transactions/errors.ts";
import { type ErrorTable, reportError, toKafkaCode } from "./errors.ts";
import {
  flattenPartitions,
  nestOutcomes,
  type Outcomes,
} from "./partition_lists.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { initTransactionalProducer } from "./transactions.ts";
import { mayOvertakeRetries } from "./workarounds/librdkafka.ts";

/** The values of `acks`: none, the leader, and all replicas. */
const VALID_ACKS: readonly number[] = [0, 1, -1];
/** The first version in which a batch outside its transaction gets TRANSACTION_ABORTABLE. */
const ABORTABLE_VERSION_MIN = 11;
/**
 * The libraries whose stale connection is closed without an error response. After one,
 * franz-go waits 5 s for new metadata, and Sarama spends another of its three retries.
 */
const CLOSED_WITHOUT_RESPONSE: readonly string[] = ["kgo", "sarama"];
/** The codes that Produce reports differently from other APIs. */
const ERROR_CODES: ErrorTable = {
  invalid_argument: KAFKA_ERROR.INVALID_RECORD,
};
/** The codes after which producers send a batch again, and what they affect. */
const FAILURE_SCOPES: ReadonlyMap<number, FailureScope> = new Map([
  [KAFKA_ERROR.CORRUPT_MESSAGE, "partition"],
  [KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION, "partition"],
  [KAFKA_ERROR.KAFKA_STORAGE_ERROR, "node"],
  [KAFKA_ERROR.NOT_ENOUGH_REPLICAS, "node"],
  [KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER, "node"],
  [KAFKA_ERROR.REQUEST_TIMED_OUT, "node"],
]);

type ProduceRequest = RequestOf<typeof PRODUCE>;
type ProduceResponse = ResponseOf<typeof PRODUCE>;
type TopicResponses = NonNullable<ProduceResponse["topics"]>;

/** Returns the routes of the APIs that producers call. */
export function produceRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(PRODUCE, (call, request) => produce(context, call, request)),
    route(
      INIT_PRODUCER_ID,
      (call, request) => initProducerId(context, call, request),
    ),
  ];
}

async function produce(
  context: KafkaContext,
  call: KafkaCall,
  request: ProduceRequest,
): Promise<ProduceResponse | undefined> {
  const isAcknowledged = request.acks !== 0;
  const { partitions } = context.service;
  const writes = flattenPartitions(request.topics, (topic, entry) => ({
    topic,
    partition: entry.partitionIndex,
    encoded: entry.records,
    producer: peekProducer(entry.records),
  }));
  let outcomes: Outcomes<Written>;
  try {
    outcomes = checkRequest(request) ?? await partitions.write(call, {
      connection: call.connection,
      isAcknowledged,
      writes,
      transactionalId: request.transactionalId ?? undefined,
      decode: createDecoder(context),
      getScope,
      mayOvertakeRetries: () => mayOvertakeRetries(call.connection),
    });
  } catch (error) {
    outcomes = toFailure(error);
  }
  const topics = toTopics(call, request, outcomes);
  if (!isAcknowledged) {
    return void reportUnacknowledged(context, call, writes, outcomes);
  }
  closeIfUnusable(call, outcomes);
  const throttleTimeMs = partitions.quota.getThrottleMs(call.peer, "bytes");
  return { topics, throttleTimeMs };
}

/**
 * Logs the first failure of a request with acks=0. If the node has failed, it closes
 * the connection, which is the only way to make the producer look for the leader.
 */
function reportUnacknowledged(
  context: KafkaContext,
  call: KafkaCall,
  writes: readonly PartitionWrite[],
  outcomes: Outcomes<Written>,
): void {
  let dropped: string | undefined;
  for (let index = 0; index < writes.length; index++) {
    const outcome = outcomes instanceof ProglogError
      ? outcomes
      : outcomes[index];
    if (!(outcome instanceof ProglogError)) continue;
    if (getScope(outcome) === "node" || needsNewConnection(outcome)) {
      return call.connection.close(
        `a produce with acks=0 failed: ${outcome.message}`,
      );
    }
    dropped ??= `topic ${quoteName(writes[index]!.topic)}: ${outcome.message}`;
  }
  if (dropped !== undefined) {
    context.warn(call, "dropped a Kafka batch with acks=0", dropped);
  }
}

/**
 * Ends the connection if this node leads, but accepts a retry only on another one.
 * net/service/kafka/partitions/write_lane.ts explains why no other failure ends it.
 */
function closeIfUnusable(
  { connection }: KafkaCall,
  outcomes: Outcomes<Written>,
): void {
  if (outcomes instanceof ProglogError) return;
  for (const outcome of outcomes) {
    if (!(outcome instanceof ProglogError)) continue;
    const isStale = getRejection(outcome) === "stale_connection";
    if (!isStale && !needsNewConnection(outcome)) continue;
    return CLOSED_WITHOUT_RESPONSE.includes(connection.softwareName)
      ? connection.close(outcome.message)
      : connection.finish(outcome.message);
  }
}

function getScope(error: ProglogError): FailureScope | undefined {
  if (isBlockedError(error)) return undefined;
  return FAILURE_SCOPES.get(toProduceCode(error));
}

function toProduceCode(error: ProglogError): number {
  return Number(
    error.details["kafka_error_code"] ?? toKafkaCode(error, ERROR_CODES),
  );
}

function checkRequest(
  { acks }: ProduceRequest,
): ProglogError | undefined {
  if (!VALID_ACKS.includes(acks)) {
    const message = `Invalid acks ${acks}: expected 0, 1 or -1`;
    return rejection(KAFKA_ERROR.INVALID_REQUIRED_ACKS, message);
  }
  return undefined;
}

/**
 * Returns the function that validates the batches of one request, in order, and converts
 * them to stored records. It overwrites the request, so it can decode a batch only once.
 */
function createDecoder({ onBytes }: KafkaContext): WriteRequest["decode"] {
  let previousEnd = 0;
  return (encoded, rules, budget) => {
    const { remainingBytes } = budget;
    // The fields between two batches have been decoded, so their bytes are free.
    const headroomBytes = encoded.byteOffset - previousEnd;
    previousEnd = encoded.byteOffset + encoded.length;
    const decoded = decodeBatches(encoded, { ...rules, budget, headroomBytes });
    // Socket traffic does not reflect the garbage that decompression leaves.
    onBytes?.(remainingBytes - budget.remainingBytes);
    if (!decoded.ok) return rejection(decoded.errorCode, decoded.message);
    return decoded;
  };
}

function toTopics(
  call: KafkaCall,
  { topics }: ProduceRequest,
  outcomes: Outcomes<Written>,
): TopicResponses {
  type Partition = NonNullable<TopicResponses[number]["partitions"]>[number];
  return nestOutcomes(
    call,
    { topics, outcomes },
    {
      succeeded: (written, { partitionIndex }): Partition => ({
        partitionIndex,
        baseOffset: written.offset,
        logAppendTimeMs: written.appendTimeMs,
        logStartOffset: written.lowestOffset,
      }),
      failed: ({ errorMessage }, { partitionIndex }, error): Partition => ({
        partitionIndex,
        errorCode: call.apiVersion >= ABORTABLE_VERSION_MIN &&
            getRejection(error) === "invalid_state"
          ? KAFKA_ERROR.TRANSACTION_ABORTABLE
          : toProduceCode(error),
        recordErrors: getInvalidIndexes(error).map((batchIndex) => ({
          batchIndex,
        })),
        errorMessage,
      }),
    },
  );
}

/** Returns an error that the response reports with a specific Kafka code. */
function rejection(code: KafkaErrorCode, message: string): ProglogError {
  return new ProglogError("invalid_argument", message, {
    details: { kafka_error_code: code },
  });
}

/**
 * Serves InitProducerId. Without a transactional ID it issues a new ID in epoch 0, even
 * to a producer that has one, as Kafka does.
 */
async function initProducerId(
  context: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof INIT_PRODUCER_ID>,
): Promise<ResponseOf<typeof INIT_PRODUCER_ID>> {
  // Some clients send an empty ID instead of null.
  if (request.transactionalId) {
    return await initTransactionalProducer(context, call, request);
  }
  const { service, random } = context;
  try {
    const producerId = await service.partitions.issueProducerId(call, random);
    return { producerId, producerEpoch: 0 };
  } catch (error) {
    reportError(call, error);
    // Rate limits and fencing are transient, and every client retries this code.
    return { errorCode: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS };
  }
}
