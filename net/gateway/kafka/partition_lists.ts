/**
 * Converts between the nested lists of topics and partitions in Kafka's messages
 * and the flat lists of the service.
 */
import { ProglogError } from "../../../core/errors.ts";
import { mapInSteps, type Steps } from "../../../core/timing/steps.ts";
import {
  type Outcome,
  toFailure,
} from "../../service/kafka/partition_lookup.ts";
import { type ErrorFields, type ErrorTable, reportError } from "./errors.ts";
import type { KafkaCall } from "./route.ts";

/** The partitions of one topic in a request or a response. */
export interface TopicEntry<Partition> {
  readonly name: string;
  readonly partitions: readonly Partition[];
}

/** Converts every partition of a request, in order. */
export function flattenPartitions<Partition, T>(
  topics: readonly TopicEntry<Partition>[],
  convert: (topic: string, partition: Partition) => T,
): T[] {
  const converted: T[] = [];
  for (const { name, partitions } of topics) {
    for (const partition of partitions) {
      converted.push(convert(name, partition));
    }
  }
  return converted;
}

/** Like `flattenPartitions`, with one step per topic. */
export function* flattenInSteps<Partition, T>(
  topics: readonly TopicEntry<Partition>[],
  convert: (topic: string, partition: Partition) => T,
): Steps<T[]> {
  const converted: T[] = [];
  for (const { name, partitions } of topics) {
    for (const partition of partitions) {
      converted.push(convert(name, partition));
    }
    yield;
  }
  return converted;
}

/** The outcome of each partition, or the error of the whole request. */
export type Outcomes<T> = Outcome<readonly Outcome<T>[]>;

/** Resolves to the outcomes of an operation, even if it fails as a whole. */
export function settle<T>(
  operation: Promise<readonly Outcome<T>[]>,
): Promise<Outcomes<T>> {
  return operation.catch(toFailure);
}

/** The conversion of outcomes to the partitions of a response. */
export interface ResponseFormat<Partition, T, Response> {
  readonly errorCodes?: ErrorTable;
  succeeded(value: T, partition: Partition): Response;
  failed(
    fields: ErrorFields,
    partition: Partition,
    error: ProglogError,
  ): Response;
}

/** Returns the topics of a response. */
export function nestOutcomes<Partition, T, Response>(
  call: KafkaCall,
  { topics, outcomes }: {
    readonly topics: readonly TopicEntry<Partition>[];
    readonly outcomes: Outcomes<T>;
  },
  format: ResponseFormat<Partition, T, Response>,
): TopicEntry<Response>[] {
  const convert = createConverter(call, outcomes, format);
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(convert),
  }));
}

/** Like `nestOutcomes`, with one step per topic. */
export function nestInSteps<Partition, T, Response>(
  call: KafkaCall,
  { topics, outcomes }: {
    readonly topics: readonly TopicEntry<Partition>[];
    readonly outcomes: Outcomes<T>;
  },
  format: ResponseFormat<Partition, T, Response>,
): Steps<TopicEntry<Response>[]> {
  const convert = createConverter(call, outcomes, format);
  return mapInSteps(
    topics,
    ({ name, partitions }) => ({ name, partitions: partitions.map(convert) }),
  );
}

/**
 * Returns a function that converts the next outcome with each call. An error that
 * consecutive partitions share is reported once.
 */
export function createConverter<Partition, T, Response>(
  call: KafkaCall,
  outcomes: Outcomes<T>,
  format: ResponseFormat<Partition, T, Response>,
): (partition: Partition) => Response {
  let index = 0;
  let last: { error: ProglogError; fields: ErrorFields } | undefined;
  return (partition) => {
    const outcome = outcomes instanceof ProglogError
      ? outcomes
      : outcomes[index++] as Outcome<T>;
    if (!(outcome instanceof ProglogError)) {
      return format.succeeded(outcome, partition);
    }
    if (last?.error !== outcome) {
      const fields = reportError(call, outcome, format.errorCodes);
      last = { error: outcome, fields };
    }
    return format.failed(last.fields, partition, outcome);
  };
}
