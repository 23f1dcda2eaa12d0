/** Serves ListTransactions, DescribeTransactions and DescribeProducers. */
import {
  TRANSACTION_STATES,
  type TransactionState,
} from "../../../core/cluster/transactions/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  groupInSteps,
  listDistinct,
  mapInSteps,
} from "../../../core/timing/steps.ts";
import { mapLazily } from "../../protocol/kafka/elements.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
} from "../../protocol/kafka/messages/transactions.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import { compileTopicPattern } from "../../service/kafka/consumer_groups/topic_pattern.ts";
import type { Service } from "../../service/service.ts";
import { NODE_ERROR_CODES } from "./fetch.ts";
import { reportGroupError } from "./group_errors.ts";
import { flattenInSteps, nestInSteps, settle } from "./partition_lists.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

const STATE_NAMES: Readonly<Record<TransactionState, string>> = {
  empty: "Empty",
  open: "Ongoing",
  committed: "CompleteCommit",
  aborted: "CompleteAbort",
};

/** The valid state filters, which include Kafka's states that never occur here. */
const STATE_FILTERS: ReadonlySet<string> = new Set([
  ...Object.values(STATE_NAMES),
  "PrepareCommit",
  "PrepareAbort",
  "PrepareEpochFence",
  "Dead",
]);

/** Returns the routes of the APIs that list and describe transactions. */
export function transactionListingRoutes(
  { service }: KafkaContext,
): readonly Route[] {
  return [
    route(
      LIST_TRANSACTIONS,
      (call, request) => list(service, call, request),
    ),
    route(
      DESCRIBE_TRANSACTIONS,
      (call, request) => describe(service, call, request),
    ),
    route(
      DESCRIBE_PRODUCERS,
      (call, request) => describeProducers(service, call, request),
    ),
  ];
}

async function list(
  service: Service,
  call: KafkaCall,
  { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern }:
    RequestOf<
      typeof LIST_TRANSACTIONS
    >,
): Promise<LazyResponseOf<typeof LIST_TRANSACTIONS>> {
  const compiled = transactionalIdPattern === ""
    ? undefined
    : compileTopicPattern(transactionalIdPattern);
  if (compiled?.ok === false) {
    return { errorCode: KAFKA_ERROR.INVALID_REGULAR_EXPRESSION };
  }
  const names = new Set(stateFilters);
  const states = TRANSACTION_STATES.filter((state) =>
    names.has(STATE_NAMES[state])
  );
  try {
    const summaries = await service.transactions.list(call, {
      states: names.size > 0 ? new Set(states) : undefined,
      producerIds: producerIdFilters.length > 0
        ? new Set(producerIdFilters)
        : undefined,
      idPattern: compiled?.pattern,
      ageMinMs: durationFilter >= 0 ? durationFilter : undefined,
    });
    return {
      unknownStateFilters: [...names.difference(STATE_FILTERS)],
      transactionStates: mapLazily(summaries, ({ id, producerId, state }) => (
        {
          transactionalId: id,
          producerId,
          transactionState: STATE_NAMES[state],
        }
      )),
    };
  } catch (error) {
    const errorCode = reportGroupError(call, error);
    // This API has no coordinator to look up, so Java retries only the second code.
    return errorCode === KAFKA_ERROR.NOT_COORDINATOR
      ? { errorCode: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS }
      : { errorCode };
  }
}

async function describe(
  service: Service,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_TRANSACTIONS>,
): Promise<LazyResponseOf<typeof DESCRIBE_TRANSACTIONS>> {
  // Repetitions in a request must not multiply the size of its response.
  const ids = await service.runSteps(
    call,
    listDistinct(request.transactionalIds),
  );
  const outcomes = await settle(service.transactions.describe(call, ids));
  const transactionStates = mapLazily(ids, (transactionalId, index) => {
    const outcome = outcomes instanceof ProglogError
      ? outcomes
      : outcomes[index]!;
    if (outcome instanceof ProglogError) {
      return {
        transactionalId,
        errorCode: reportGroupError(call, outcome),
        transactionStartTimeMs: 0,
        producerId: 0n,
        producerEpoch: 0,
      };
    }
    const byTopic = Map.groupBy(outcome.partitions, ({ topic }) => topic);
    return {
      transactionalId,
      transactionState: STATE_NAMES[outcome.state],
      transactionTimeoutMs: outcome.timeoutMs,
      transactionStartTimeMs: outcome.state === "open"
        ? outcome.openedMs
        : undefined,
      producerId: outcome.producerId,
      producerEpoch: outcome.epoch,
      topics: Array.from(byTopic, ([name, entries]) => (
        { name, partitions: entries.map(({ partition }) => partition) }
      )),
    };
  });
  return { transactionStates };
}

async function describeProducers(
  service: Service,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_PRODUCERS>,
): Promise<LazyResponseOf<typeof DESCRIBE_PRODUCERS>> {
  // Repetitions in a request must not multiply the size of its response.
  const byName = await service.runSteps(
    call,
    groupInSteps(request.topics, ({ name }) => name),
  );
  const topics = await service.runSteps(
    call,
    mapInSteps(byName, ([name, entries]) => (
      {
        name,
        partitions: [...new Set(entries.flatMap((entry) => entry.partitions))],
      }
    )),
  );
  const names = await service.runSteps(
    call,
    flattenInSteps(
      topics,
      (topic, partition) => ({ topic, partition }),
    ),
  );
  const outcomes = await settle(
    service.transactions.describeProducers(call, names),
  );
  const steps = nestInSteps(
    call,
    { topics, outcomes },
    {
      errorCodes: NODE_ERROR_CODES,
      succeeded: (producers, partitionIndex): object => ({
        partitionIndex,
        activeProducers: producers.map((producer) => ({
          producerId: producer.producerId,
          producerEpoch: producer.epoch,
          lastTimestamp: producer.openedMs,
          currentTxnStartOffset: producer.firstOffset,
        })),
      }),
      failed: (fields, partitionIndex) => ({ partitionIndex, ...fields }),
    },
  );
  return { topics: await service.runSteps(call, steps) };
}
