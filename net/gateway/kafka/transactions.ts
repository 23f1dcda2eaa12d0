/** Serves the requests with which producers start, extend and end transactions. */
import { ProglogError } from "../../../core/errors.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import type { INIT_PRODUCER_ID } from "../../protocol/kafka/messages/records.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../protocol/kafka/messages/transactions.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { ProducerClaim } from "../../service/kafka/transactions/coordinator.ts";
import { getRejection } from "../../service/kafka/transactions/errors.ts";
import type { TransactionOperations } from "../../service/kafka/transactions/transaction_operations.ts";
import { reportCommitError } from "./group_errors.ts";
import { serveCommit } from "./offsets.ts";
import { flattenPartitions, nestOutcomes, settle } from "./partition_lists.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/**
 * The first versions whose clients know PRODUCER_FENCED (KIP-588). Earlier versions,
 * TxnOffsetCommit and Produce report INVALID_PRODUCER_EPOCH instead.
 */
const FENCED_VERSION_MIN = {
  init: 4,
  /** AddPartitionsToTxn, AddOffsetsToTxn and EndTxn. */
  control: 2,
} as const;

/** Returns the routes of the APIs that transactional producers call. */
export function transactionRoutes({ service }: KafkaContext): readonly Route[] {
  const operations = service.transactions;
  return [
    route(
      ADD_PARTITIONS_TO_TXN,
      (call, request) => addPartitions(operations, call, request),
    ),
    route(ADD_OFFSETS_TO_TXN, (call, { groupId, ...request }) => {
      const producer = toClaim(call, request);
      return toResponse(
        call,
        operations.addOffsets(call, { producer, groupId }),
      );
    }),
    route(TXN_OFFSET_COMMIT, (call, request) => {
      const producer = toClaim(call, request);
      return serveCommit(call, request, {
        commit: (offsets) =>
          operations.commitOffsets(call, { ...offsets, producer }),
        reportError: reportTransactionError,
      });
    }),
    route(END_TXN, (call, request) => {
      const producer = toClaim(call, request);
      const outcome = request.committed ? "committed" : "aborted";
      return toResponse(call, operations.end(call, { producer, outcome }));
    }),
  ];
}

/** Serves InitProducerId for a transactional ID. */
export async function initTransactionalProducer(
  { service }: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof INIT_PRODUCER_ID>,
): Promise<ResponseOf<typeof INIT_PRODUCER_ID>> {
  const { producerId, producerEpoch: epoch } = request;
  const hasEpoch = epoch >= 0;
  if (hasEpoch !== (producerId >= 0n)) {
    return { errorCode: KAFKA_ERROR.INVALID_REQUEST };
  }
  try {
    const producer = await service.transactions.init(call, {
      id: request.transactionalId ?? "",
      timeoutMs: request.transactionTimeoutMs,
      current: hasEpoch ? { producerId, epoch } : undefined,
    });
    return { producerId: producer.producerId, producerEpoch: producer.epoch };
  } catch (error) {
    const code = reportTransactionError(call, error);
    return { errorCode: findFencedCode(call, "init", error) ?? code };
  }
}

async function addPartitions(
  operations: TransactionOperations,
  call: KafkaCall,
  request: RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
): Promise<ResponseOf<typeof ADD_PARTITIONS_TO_TXN>> {
  const { topics } = request;
  const outcomes = await settle<undefined>(operations.addPartitions(call, {
    producer: toClaim(call, request),
    partitions: flattenPartitions(
      topics,
      (topic, partition) => ({ topic, partition }),
    ),
  }));
  const requestCode = outcomes instanceof ProglogError
    ? reportTransactionError(call, outcomes)
    : undefined;
  return {
    topics: nestOutcomes(
      call,
      { topics, outcomes },
      {
        // librdkafka aborts the transaction after the usual code of an unavailable partition.
        errorCodes: {
          overloaded: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
          unavailable: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
        },
        succeeded: (_added, partitionIndex): object => ({ partitionIndex }),
        failed: ({ errorCode }, partitionIndex, error) => ({
          partitionIndex,
          errorCode: findFencedCode(call, "control", error) ?? requestCode ??
            errorCode,
        }),
      },
    ),
  };
}

function toClaim(
  { connection }: KafkaCall,
  { transactionalId: id, producerId, producerEpoch: epoch }: Omit<
    RequestOf<typeof END_TXN>,
    "committed"
  >,
): Required<ProducerClaim> {
  return { id, producerId, epoch, connection };
}

/** Returns the response of an operation that has no result. */
async function toResponse(
  call: KafkaCall,
  operation: Promise<void>,
): Promise<{ readonly errorCode: KafkaErrorCode }> {
  try {
    await operation;
    return { errorCode: KAFKA_ERROR.NONE };
  } catch (error) {
    const code = reportTransactionError(call, error);
    return { errorCode: findFencedCode(call, "control", error) ?? code };
  }
}

/** Returns PRODUCER_FENCED if an error is final for a producer that knows this code. */
function findFencedCode(
  { apiVersion }: KafkaCall,
  api: keyof typeof FENCED_VERSION_MIN,
  error: unknown,
): KafkaErrorCode | undefined {
  const rejection = getRejection(error);
  const isFinal = rejection === "fenced" || rejection === "history_lost";
  return isFinal && apiVersion >= FENCED_VERSION_MIN[api]
    ? KAFKA_ERROR.PRODUCER_FENCED
    : undefined;
}

/**
 * Reports an error of the coordinator, and returns its code. It rethrows the error of
 * a stale connection, which closes it. A live producer then reconnects and retries.
 */
function reportTransactionError(
  call: KafkaCall,
  error: unknown,
): KafkaErrorCode {
  if (getRejection(error) === "stale_connection") throw error;
  return reportCommitError(call, error);
}
