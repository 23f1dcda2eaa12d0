/** Appends one batch to each of several partitions, on the leader. */
import { releaseBytes } from "../../../../core/bytes/releasable_bytes.ts";
import type {
  Accepted,
  ProducerRequest,
} from "../../../../core/cluster/proposal.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { Offset } from "../../../../core/ids.ts";
import { PROPOSAL_BYTES_MAX } from "../../../../core/limits.ts";
import type { PrepaidQuota } from "../../limits/subject_limits.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { admitAppend, requiresKeys } from "../../records/admit_append.ts";
import { findKeylessRecords } from "../../records/compacted_records.ts";
import {
  cancelledError,
  type ValidatedRecords,
} from "../../records/produce.ts";
import type { ServedLog } from "../../replica.ts";
import type { ProducerClaim } from "../transactions/coordinator.ts";
import type { Call } from "../../types.ts";
import type { ConnectionInput, FailureScope } from "./partition_blocks.ts";
import {
  findPartitions,
  type Outcome,
  type Partition,
  PartitionLookup,
  toFailure,
} from "../partition_lookup.ts";
import { getIssueTimeMs } from "../../../../core/cluster/producers/producer_ids.ts";
import { chargePartition } from "./transcode_cost.ts";
import type { AddressedBatch, WriteLane } from "./write_lane.ts";
import type { WriteWindow } from "./write_window.ts";

/** The maximum number of invalid records that the error of a batch identifies. */
const INVALID_INDEXES_MAX = 100;

/** A batch in the encoding of its protocol. */
export interface PartitionWrite extends AddressedBatch {
  /** The batch. It is passed to `releaseBytes` once all of the request is decoded. */
  readonly encoded: Uint8Array;
}

/** The rules that a topic sets for the records of a batch. */
export interface RecordRules {
  readonly recordBytesMax: number;
  /** Whether the producer's timestamps are stored. */
  readonly keepsTimestamps: boolean;
  /** The inclusive range of the timestamps that may be stored. */
  readonly timestampRange: { readonly minMs: number; readonly maxMs: number };
  /** Decides whether a valid batch is stored as its producer compressed it. */
  readonly mayStayCompressed: (
    batch: { readonly hasKeylessRecords: boolean },
  ) => boolean;
  /** Whether an uncompressed batch may be stored without being transcoded. */
  readonly keepsUncompressed: boolean;
}

/** A valid batch, in the form in which it is stored. */
export interface DecodedWrite extends ValidatedRecords {
  /** Set if the batch is not transcoded. See `Proposal.expansionBytes`. */
  readonly expansionBytes?: number;
  /** Whether the batch is part of its producer's open transaction. */
  readonly isTransactional?: boolean;
}

/** A request to append batches. */
export interface WriteRequest {
  /**
   * The connection. Its requests are appended in the order of the calls. It must
   * be closed if the error of a batch satisfies `needsNewConnection`.
   */
  readonly connection: ProducerClaim["connection"] & ConnectionInput & {
    readonly isDisconnected: boolean;
  };
  readonly writes: readonly PartitionWrite[];
  /** The transactional ID that the request names, if any. */
  readonly transactionalId?: string | undefined;
  /** Whether the caller waits for the result. If not, it may disconnect at once. */
  readonly isAcknowledged: boolean;
  /**
   * Validates and converts a batch, and deducts the cost of its decompression from
   * `budget`. It is called only for authorized writes.
   */
  readonly decode: (
    encoded: Uint8Array,
    rules: RecordRules,
    budget: { remainingBytes: number },
  ) => Outcome<DecodedWrite>;
  /**
   * Returns the scope of an error. It is undefined if producers do not retry after the
   * error, or if it is only the consequence of an earlier one.
   */
  readonly getScope: (error: ProglogError) => FailureScope | undefined;
  /** Reports whether the client can send a batch ahead of one that another node has failed. */
  readonly mayOvertakeRetries: () => boolean;
}

/** The position of an appended batch. */
export interface Written {
  readonly offset: number;
  readonly lowestOffset: number;
  /** The append time, if the topic uses it as the time of its records. */
  readonly appendTimeMs: number | undefined;
}

/** The result of a write that may still be in flight. */
export type PendingWrite = Outcome<Promise<Outcome<Written>>>;

/** A request that holds the lock of its lane. */
export interface WriteTask {
  readonly raftGroup: RaftGroup;
  readonly call: Call;
  readonly request: WriteRequest;
  /** The position of the request in the order of `TransactionCoordinator.nextArrival`. */
  readonly arrival: number;
  readonly lane: WriteLane;
  readonly window: WriteWindow;
  readonly quota: PrepaidQuota;
}

/**
 * Proposes the batches of a request, and resolves without waiting for their
 * commit. If it rejects, none was proposed.
 */
export async function proposeWrites(task: WriteTask): Promise<PendingWrite[]> {
  const { raftGroup, call, request: { writes }, lane, window } = task;
  const query = { action: "produce", names: writes } as const;
  const found = findPartitions(raftGroup, call, query);
  const partitions = found instanceof Promise ? await found : found;
  const drained = lane.drainIfNamesChanged(
    raftGroup.replica.logs.nameChangeCount,
  );
  if (drained !== undefined) await drained;
  const results: PendingWrite[] = [];
  const { reopenCount } = window;
  for (const write of writes) {
    const granted = window.lock(call.peer.subject ?? "");
    if (granted !== undefined) await granted;
    try {
      for (let turn; (turn = raftGroup.timeSlicer.deferIfDue("transcode"));) {
        await turn.cold;
      }
      const partition = partitions[results.length]!;
      const hasWaited = window.reopenCount !== reopenCount;
      const result = partition instanceof ProglogError
        ? partition
        : (hasWaited ? checkAfterWait(task, write) : undefined) ??
          startWrite(task, write, partition);
      if (result instanceof ProglogError) recordFailure(task, write, result);
      results.push(result);
    } finally {
      window.unlock();
    }
  }
  return results;
}

/** Records a failed batch, so that no later one of its connection overtakes it. */
export function recordFailure(
  { lane, request, arrival }: WriteTask,
  write: PartitionWrite,
  error: ProglogError,
): void {
  const scope = request.getScope(error);
  const failure = scope && { cause: error, scope, arrival };
  lane.markRejected(write, failure);
  if (write.producer !== undefined || failure === undefined) return;
  // A producer that gets no response does not retry.
  if (scope === "partition" && !request.isAcknowledged) return;
  lane.blocks.add(write, failure);
}

/** Returns the error of a batch that has become obsolete while it waited, if any. */
function checkAfterWait(
  { raftGroup, call, request }: WriteTask,
  write: PartitionWrite,
): ProglogError | undefined {
  // The producer has timed out, and retries on another connection.
  if (request.isAcknowledged && request.connection.isDisconnected) {
    return cancelledError();
  }
  const partition = new PartitionLookup(raftGroup, call, "produce").find(write);
  return partition instanceof ProglogError ? partition : undefined;
}

function startWrite(
  task: WriteTask,
  write: PartitionWrite,
  partition: Partition,
): PendingWrite {
  const { raftGroup, call, request } = task;
  if (request.isAcknowledged && call.isClosed) return cancelledError();
  const { logId } = partition;
  const name = raftGroup.replica.logs.name(logId);
  if (name === undefined) {
    return new ProglogError("not_found", "The topic was deleted");
  }
  const decoded = decodeWrite(task, write, partition);
  if (decoded instanceof ProglogError) return decoded;
  const { records, expansionBytes = 0 } = decoded;
  const decodedBytes = records.length + expansionBytes;
  task.quota.chargeExpansion(call.peer, decodedBytes - write.encoded.length);
  const error = admitAppend(raftGroup.replica, {
    logId,
    records,
    areKeysChecked: decoded.expansionBytes !== undefined,
    producerId: decoded.isTransactional ? undefined : write.producer?.id,
  });
  if (error !== undefined) return withKeylessIndexes(error, records);
  const overQuota = write.producer && raftGroup.replica.tables.admitProducer({
    logId,
    producerId: write.producer.id,
    subject: call.peer.subject,
    nowMs: raftGroup.clock.wallMs(),
  });
  if (overQuota !== undefined) return overQuota;
  task.window.add(decodedBytes);
  return raftGroup.producePauses.run(
    name,
    () => propose(task, write, { partition, decoded }),
  );
}

/** Adds the indexes of the records without a key to the rejection of a batch. */
function withKeylessIndexes(
  error: ProglogError,
  records: Uint8Array,
): ProglogError {
  if (error.code !== "invalid_argument") return error;
  const indexes = findKeylessRecords(records, INVALID_INDEXES_MAX);
  const details = { ...error.details, record_indexes: indexes.join() };
  const { code, message } = error;
  return new ProglogError(code, message, { details, outcome: "not_done" });
}

/**
 * Returns the indexes of all invalid records of a rejected batch, or an empty list
 * if the error concerns the whole batch.
 */
export function getInvalidIndexes({ details }: ProglogError): number[] {
  const indexes = details["record_indexes"];
  return indexes ? `${indexes}`.split(",").map(Number) : [];
}

function decodeWrite(
  task: WriteTask,
  { encoded }: PartitionWrite,
  partition: Partition,
): Outcome<DecodedWrite> {
  const { request } = task;
  const { settings } = partition;
  const budget = { remainingBytes: PROPOSAL_BYTES_MAX };
  const batchBytesMax = Math.min(settings.messageBytesMax, PROPOSAL_BYTES_MAX);
  const decoded = encoded.length > batchBytesMax
    ? new ProglogError(
      "too_large",
      `Cannot append a batch of ${encoded.length} bytes: the limit of the topic is ${batchBytesMax}`,
    )
    : request.decode(
      encoded,
      getRecordRules(task, partition, encoded.length),
      budget,
    );
  const decompressedBytes = PROPOSAL_BYTES_MAX - budget.remainingBytes;
  // A batch may have been decompressed before it failed, to an unknown size.
  chargePartition(
    task.raftGroup.timeSlicer,
    decoded instanceof ProglogError
      ? Infinity
      : Math.max(decoded.records.length, decompressedBytes),
  );
  return decoded;
}

function getRecordRules(
  { raftGroup }: WriteTask,
  { logId, settings }: Partition,
  batchBytes: number,
): RecordRules {
  const nowMs = Math.floor(raftGroup.clock.wallMs());
  const needsKeys = requiresKeys(raftGroup.replica, logId);
  return {
    recordBytesMax: raftGroup.getBatchRecordBytesMax(settings, batchBytes),
    keepsTimestamps: settings.timestampType === "CreateTime",
    timestampRange: {
      minMs: nowMs - settings.timestampBeforeMaxMs,
      maxMs: nowMs + settings.timestampAfterMaxMs,
    },
    // A batch that lacks a required key is transcoded, and `admitAppend` rejects it.
    mayStayCompressed: ({ hasKeylessRecords }) =>
      settings.keepsCompression &&
      !(hasKeylessRecords && needsKeys),
    // The key index and compaction would decode every batch of a compacted topic.
    keepsUncompressed: settings.keepsCompression &&
      !needsKeys,
  };
}

/** Proposes a batch that is in the window, and removes it when it completes. */
function propose(
  task: WriteTask,
  write: PartitionWrite,
  { partition: { log, logId, settings }, decoded }: {
    readonly partition: Partition;
    readonly decoded: DecodedWrite;
  },
): Promise<Outcome<Written>> {
  const { raftGroup, lane, window } = task;
  const { records, count, expansionBytes } = decoded;
  const sizeBytes = records.length + (expansionBytes ?? 0);
  const fail = (cause: unknown): ProglogError => {
    window.remove(sizeBytes);
    const error = toFailure(cause);
    recordFailure(task, write, error);
    return error;
  };
  // Until a new leader is confirmed, the batches of its last term may still fail.
  const error = raftGroup.leaderTerm.checkConfirmed() ??
    (write.producer ? undefined : lane.blocks.check(write, task.arrival));
  if (error !== undefined) return Promise.resolve(fail(error));
  const producer = toProducerRequest(task, write, decoded);
  const isRestart = lane.markProposed(write);
  let isQueued = false;
  const proposal = {
    records,
    count,
    expansionBytes,
    isImmutable: true,
    isFlowControlled: true,
    isPipelined: true,
    producer,
    onQueued: (): void => void (isQueued = true),
  };
  const accepted = decoded.isTransactional && write.producer
    ? raftGroup.transactions.append(task.call, {
      producerId: write.producer.id,
      epoch: write.producer.epoch,
      connection: task.request.connection,
      transactionalId: task.request.transactionalId,
      arrival: task.arrival,
      logId,
    }, () => log.propose(proposal))
    : log.propose(proposal);
  if (!isQueued) lane.markRejected(write);
  return accepted.then(({ offset }: Accepted): Written | Promise<Written> => {
    window.remove(sizeBytes);
    releaseBytes(records);
    lane.markAppended(write, task.arrival);
    const { lowestOffset } = log;
    if (settings.timestampType !== "LogAppendTime") {
      return { offset, lowestOffset, appendTimeMs: undefined };
    }
    return readAppendTimeMs(log, { offset, count }).then((timeMs) => (
      { offset, lowestOffset, appendTimeMs: timeMs ?? raftGroup.clock.wallMs() }
    ));
  }, (cause) => {
    const error = fail(cause);
    if (error.code !== "out_of_order" || isRestart) return error;
    const mayFollowOtherNode = task.request.mayOvertakeRetries();
    return lane.explainGap(write, { arrival: task.arrival, mayFollowOtherNode })
      .then((retriable) => retriable ?? error);
  });
}

function toProducerRequest(
  { raftGroup, lane }: WriteTask,
  write: PartitionWrite,
  { isTransactional }: DecodedWrite,
): ProducerRequest | undefined {
  if (write.producer === undefined) return undefined;
  const { id, epoch, baseSequence } = write.producer;
  // A batch that follows a rejected one must not become the producer's first.
  const issuedAtMs = lane.followsRejection(write)
    ? Infinity
    : isTransactional && raftGroup.replica.transactions.mayLackSequence(id)
    ? -Infinity
    : getIssueTimeMs(id);
  const sequence = baseSequence + 1;
  return { id, epoch, sequence, countsRecords: { issuedAtMs } };
}

/** Returns the append time of a batch, unless it is deleted or unreadable. */
async function readAppendTimeMs(
  log: ServedLog,
  { offset, count }: Accepted,
): Promise<number | undefined> {
  try {
    const batch = await whenWarm(() =>
      log.read({
        offset: offset as Offset,
        endOffset: offset + count as Offset,
        bytesMax: 1,
        headroomBytes: 0,
        keepsBatch: () => true,
        includesOpen: true,
      })
    );
    return batch?.count === 0 ? undefined : batch?.appendTimeMs;
  } catch (error) {
    // The records are committed, so a failed read must not fail the write.
    toFailure(error);
    return undefined;
  }
}
