/** Serves ListOffsets, OffsetForLeaderEpoch and DeleteRecords. */
import {
  DELETE_RECORDS,
  LIST_OFFSETS,
  OFFSET_FOR_LEADER_EPOCH,
} from "../../protocol/kafka/messages/records.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type {
  FoundOffset,
  OffsetQuery,
} from "../../service/kafka/partitions/partition_offsets.ts";
import {
  NODE_ERROR_CODES,
  READ_ERROR_CODES,
  READ_UNCOMMITTED,
} from "./fetch.ts";
import { flattenInSteps, nestInSteps, settle } from "./partition_lists.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/**
 * The timestamps of ListOffsets for the last tiered offset and the first that awaits
 * its upload. Kafka clients see every topic as local, so neither offset exists.
 */
const TIERED_TIMESTAMPS: readonly number[] = [-5, -6];
/** The timestamps of ListOffsets that do not denote a time. */
const SPECIAL_TARGETS: ReadonlyMap<number, OffsetQuery["target"]> = new Map([
  [-1, "latest"],
  [-2, "earliest"],
  [-3, "max"],
  // The earliest local offset.
  [-4, "earliest"],
  // These queries only check the partition and the permission.
  ...TIERED_TIMESTAMPS.map((timestamp) => [timestamp, "earliest"] as const),
]);

/** The offset of DeleteRecords that denotes the end of the partition. */
const HIGH_WATERMARK = -1;

/** Returns the routes of the requests about the offsets of partitions. */
export function partitionOffsetRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(LIST_OFFSETS, (call, request) => listOffsets(context, call, request)),
    route(
      OFFSET_FOR_LEADER_EPOCH,
      (call, request) => findEpochEnds(context, call, request),
    ),
    route(
      DELETE_RECORDS,
      (call, request) => deleteRecords(context, call, request),
    ),
  ];
}

async function listOffsets(
  { service }: KafkaContext,
  call: KafkaCall,
  { topics, isolationLevel }: RequestOf<typeof LIST_OFFSETS>,
): Promise<ResponseOf<typeof LIST_OFFSETS>> {
  const queries = await service.runSteps(
    call,
    flattenInSteps(topics, (topic, entry) => ({
      topic,
      partition: entry.partitionIndex,
      target: SPECIAL_TARGETS.get(entry.timestamp) ??
        { timeMs: entry.timestamp },
      includesOpen: isolationLevel === READ_UNCOMMITTED,
    })),
  );
  const outcomes = await settle<FoundOffset | undefined>(
    service.partitions.findOffsets(call, queries),
  );
  const steps = nestInSteps(
    call,
    { topics, outcomes },
    {
      errorCodes: Array.isArray(outcomes) ? READ_ERROR_CODES : NODE_ERROR_CODES,
      succeeded: (
        found,
        { partitionIndex, maxNumOffsets, timestamp },
      ): object =>
        TIERED_TIMESTAMPS.includes(timestamp) ? { partitionIndex } : ({
          partitionIndex,
          offset: found?.offset,
          timestamp: found?.timeMs,
          leaderEpoch: found?.epoch,
          oldStyleOffsets: found && maxNumOffsets > 0 ? [found.offset] : [],
        }),
      failed: ({ errorCode }, { partitionIndex }) => ({
        partitionIndex,
        errorCode,
      }),
    },
  );
  return { topics: await service.runSteps(call, steps) };
}

async function findEpochEnds(
  { service }: KafkaContext,
  call: KafkaCall,
  { topics }: RequestOf<typeof OFFSET_FOR_LEADER_EPOCH>,
): Promise<ResponseOf<typeof OFFSET_FOR_LEADER_EPOCH>> {
  const queries = await service.runSteps(
    call,
    flattenInSteps(topics, (topic, entry) => ({
      topic,
      partition: entry.partitionIndex,
      target: { endOfEpoch: entry.leaderEpoch },
    })),
  );
  const outcomes = await settle<FoundOffset | undefined>(
    service.partitions.findOffsets(call, queries),
  );
  const steps = nestInSteps(
    call,
    { topics, outcomes },
    {
      errorCodes: NODE_ERROR_CODES,
      succeeded: (end, { partitionIndex }): object => ({
        partitionIndex,
        leaderEpoch: end?.epoch,
        endOffset: end?.offset,
      }),
      failed: ({ errorCode }, { partitionIndex }) => ({
        partitionIndex,
        errorCode,
      }),
    },
  );
  return { topics: await service.runSteps(call, steps) };
}

async function deleteRecords(
  { service }: KafkaContext,
  call: KafkaCall,
  { topics }: RequestOf<typeof DELETE_RECORDS>,
): Promise<ResponseOf<typeof DELETE_RECORDS>> {
  const trims = await service.runSteps(
    call,
    flattenInSteps(topics, (topic, entry) => ({
      topic,
      partition: entry.partitionIndex,
      before: entry.offset === HIGH_WATERMARK ? "end" as const : entry.offset,
    })),
  );
  const outcomes = await settle<number>(service.partitions.trim(call, trims));
  const steps = nestInSteps(
    call,
    { topics, outcomes },
    {
      succeeded: (lowWatermark, { partitionIndex }): object => ({
        partitionIndex,
        lowWatermark,
      }),
      failed: ({ errorCode }, { partitionIndex }) => ({
        partitionIndex,
        errorCode,
      }),
    },
  );
  return { topics: await service.runSteps(call, steps) };
}
