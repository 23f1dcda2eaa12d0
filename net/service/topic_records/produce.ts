/**
 * Appends the records of one request to the partitions of a topic, on the leader.
 *
 * The producer table needs consecutive sequence numbers in each log, but a request
 * reaches only some partitions. Each partition therefore gets the request's sequence
 * as the producer's epoch, which may skip numbers, with the sequence number 1.
 */
import { producerKey } from "../../../core/cluster/producers/producer_table.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import type { Repeatable } from "../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import { TopicRecords } from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import type {
  TopicProduceRequest,
  TopicProduceResponse,
} from "../../rpc/types.ts";
import { runOnLeader } from "../requests/dispatcher.ts";
import type { Node } from "../node.ts";
import type { RaftGroup } from "../raft_group.ts";
import { checkCompactedRecords } from "../records/compacted_records.ts";
import { checkDelayedRecords } from "../records/delayed_records.ts";
import { append, toProposal } from "../records/produce.ts";
import { checkTopicName } from "../topics/topic_changes.ts";
import type { Call } from "../types.ts";
import { distribute } from "./distribute.ts";
import { noSuchPartitionError, replacedTopicError } from "./errors.ts";
import { findTombstoneCopies } from "./tombstones.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";

/** Maximum number of partitions with an append in flight, for one request. */
const CONCURRENT_APPENDS = 256;
/** Derives the producer ID of the copies of tombstones from that of their request. */
const TOMBSTONE_PRODUCER_MASK = 0x9e3779b97f4a7c15n;

/**
 * Runs a request on the leader. Throws `not_found` for an unknown topic or
 * partition, and otherwise like `append`.
 */
export function produceToTopic(
  node: Node,
  call: Call,
  request: TopicProduceRequest,
): Promise<TopicProduceResponse> {
  return runOnLeader(
    node,
    {
      method: TopicRecords.method.produce,
      isRepeatable: getRepeatability(request),
      isAppend: true,
      authorize: () => {
        checkTopicName(request.topic);
        node.guard.authorize(call.peer, request.topic, "produce");
        checkProducer(request);
        return request.topic;
      },
      execute: async (raftGroup) => {
        if (request.expectId === undefined) {
          await raftGroup.autoCreator?.ensure(request.topic, call.peer);
        }
        return await new TopicAppend(raftGroup, call, request).run();
      },
    },
    { call, request },
  );
}

function getRepeatability(request: TopicProduceRequest): Repeatable {
  const isEmpty = request.records.length === 0;
  return isEmpty || request.producerId !== 0n ? "yes" : "no";
}

/** Throws if a retry of an idempotent request could not be recognized. */
function checkProducer(request: TopicProduceRequest): void {
  const { producerId, sequence, partition, partitionCount } = request;
  if (producerId === 0n || request.records.length === 0) return;
  const missingField = sequence === 0
    ? "a sequence of at least 1"
    : partition === undefined && partitionCount === 0
    ? "partition_count or partition"
    : undefined;
  if (missingField === undefined) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot append to topic "${request.topic}": a request with a producer_id needs ${missingField}`,
  );
}

/** One authorized request on the leader. */
class TopicAppend {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #request: TopicProduceRequest;
  readonly #topic: Topic;
  /** Whether any partition may have been changed. */
  #mayHaveAppended = false;

  constructor(raftGroup: RaftGroup, call: Call, request: TopicProduceRequest) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#request = request;
    this.#topic = requireTopic(raftGroup, request);
  }

  async run(): Promise<TopicProduceResponse> {
    const { logIds } = this.#topic;
    const topic = { id: logIds[0]!, partitionCount: logIds.length };
    if (this.#request.records.length === 0) return { ...topic, offsets: [] };
    const records = this.#validate();
    const { partition, partitionCount, producerId, sequence } = this.#request;
    const { batches, offsets } = distribute(records, {
      partition,
      partitionCount: partitionCount || logIds.length,
      // A retry must choose the same partitions.
      keylessSeed: producerId === 0n
        ? Math.floor(this.#raftGroup.clock.wallMs())
        : Number(BigInt.asUintN(32, producerId)) + sequence,
    });
    const baseOffsets = new Map<number, number>();
    try {
      if (partition === undefined) await this.#copyTombstones(batches);
      await forEachConcurrently(
        batches,
        CONCURRENT_APPENDS,
        async ([partition, records]) => {
          const offset = await this.#append(partition, records, producerId);
          baseOffsets.set(partition, offset);
        },
      );
    } catch (error) {
      throw isProglogError(error) ? this.#toRequestError(error) : error;
    }
    for (const item of offsets) item.offset += baseOffsets.get(item.partition)!;
    return { ...topic, offsets };
  }

  /** Returns the records as they are stored. Throws if any is invalid. */
  #validate(): Uint8Array {
    const { topic: log, records: encoded } = this.#request;
    const { records } = toProposal(
      { log, records: encoded, producerId: 0n, sequence: 0 },
      this.#raftGroup.getRecordBytesMax(
        this.#raftGroup.replica.logs.findId(log),
      ),
    );
    const error = checkCompactedRecords(this.#raftGroup, log, records) ??
      checkDelayedRecords(this.#raftGroup, this.#topic.logIds[0], records);
    if (error !== undefined) throw error;
    return records;
  }

  /**
   * Copies tombstones to the other partitions that hold their keys. The copies are
   * committed first, so that they are older than a value that follows in the request.
   */
  async #copyTombstones(
    batches: ReadonlyMap<number, Uint8Array>,
  ): Promise<void> {
    const [firstPartition] = batches.keys();
    const { producerId } = this.#request;
    const copierId = producerId && (producerId ^ TOMBSTONE_PRODUCER_MASK);
    const search = { topic: this.#topic, batches };
    await forEachConcurrently(
      await findTombstoneCopies(this.#raftGroup, this.#call, search),
      CONCURRENT_APPENDS,
      async ([partition, records]) => {
        // An attempt that has appended a batch has copied all tombstones. A late
        // duplicate must not erase the values that were written since.
        if (this.#hasReached(firstPartition!)) return;
        await this.#append(partition, records, copierId);
      },
    );
  }

  /** Reports whether a partition has this request, or a later one of its producer. */
  #hasReached(partition: number): boolean {
    const { producerId, sequence } = this.#request;
    if (producerId === 0n) return false;
    const key = producerKey(this.#topic.logIds[partition]!, producerId);
    return (this.#raftGroup.replica.producers.find(key)?.epoch ?? 0) >=
      sequence;
  }

  /** Appends records to a partition, and returns the offset of the first. */
  async #append(
    partition: number,
    records: Uint8Array,
    producerId: bigint,
  ): Promise<number> {
    const { name, logIds } = this.#topic;
    const log = partitionLogName(name, partition);
    const producer = { producerId, producerEpoch: this.#request.sequence };
    const expectLogId = logIds[partition];
    try {
      const { offset } = await append(this.#raftGroup, this.#call, {
        log,
        isRepeatable: getRepeatability(this.#request),
        input: { log, records, ...producer, sequence: 1, expectLogId },
      });
      this.#mayHaveAppended = true;
      return offset;
    } catch (error) {
      if (isProglogError(error) && outcomeOf(error) === "unknown") {
        this.#mayHaveAppended = true;
      }
      throw error;
    }
  }

  /** Converts the failure of one partition to that of the request. */
  #toRequestError(cause: ProglogError): ProglogError {
    const { topic, producerId, sequence } = this.#request;
    const error = cause.code !== "fenced" ? cause : new ProglogError(
      "fenced",
      `Cannot append sequence ${sequence} of producer ${producerId} to topic "${topic}": it has already sent sequence ${
        cause.details["epoch"]
      }`,
      { cause },
    );
    if (!this.#mayHaveAppended) return withOutcome(error, "not_done");
    if (producerId !== 0n) return withOutcome(error, "unknown");
    return new ProglogError(
      "outcome_unknown",
      `Some partitions of topic "${topic}" may have their records: ${error.message}`,
      { details: error.details, outcome: "unknown", cause },
    );
  }
}

/** Returns the topic of a request. Throws `not_found` unless it has its partitions. */
function requireTopic(
  raftGroup: RaftGroup,
  request: TopicProduceRequest,
): Topic {
  const { topic: name, expectId } = request;
  const topic = findLiveTopic(raftGroup, name);
  if (expectId !== undefined && topic?.logIds[0] !== expectId) {
    throw replacedTopicError("append to", name);
  }
  if (topic === undefined) throw noSuchTopicError(name);
  const partition = request.partition ?? request.partitionCount - 1;
  const partitionCount = topic.logIds.length;
  if (partition < partitionCount) return topic;
  throw noSuchPartitionError(name, { partition, partitionCount });
}
