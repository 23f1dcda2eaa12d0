/**
 * The operations on the records of share groups. Except for `authorize`, only the leader
 * serves them: they are not forwarded, and reject with `not_leader` elsewhere.
 */
import { ProglogError } from "../../../core/errors.ts";
import { toCursorName } from "../../group_cursor_names.ts";
import {
  type GroupSettings,
  readGroupSettings,
} from "../kafka/consumer_groups/group_settings.ts";
import { authorizeGroup } from "../kafka/consumer_groups/group_store.ts";
import {
  findPartitions,
  type Outcome,
  toFailure,
} from "../kafka/partition_lookup.ts";
import {
  countBytes,
  createTaskBuilder,
} from "../kafka/partitions/partition_operations.ts";
import { TopicNames } from "../kafka/partitions/topic_names.ts";
import type { RangeResult } from "../queues/workers/transient_workers.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Dispatcher, UnaryOperation } from "../requests/dispatcher.ts";
import type { Call } from "../types.ts";
import {
  type AcquireRequest,
  type Deliveries,
  type SessionPartition,
  ShareFetch,
} from "./share_fetch.ts";

/** The acknowledgements of one partition, in offset order. */
export interface Acknowledgement extends SessionPartition {
  readonly results: readonly RangeResult[];
}

/** A request to acknowledge records. The caller must have authorized the group. */
interface AcknowledgeRequest
  extends Pick<AcquireRequest, "session" | "lockMs"> {
  readonly acknowledgements: readonly Acknowledgement[];
}

/** The operations on the records of share groups. */
export interface ShareRecordOperations {
  /** Authorizes the use of a share group, on any node, and returns its settings. */
  readonly authorize: (call: Call, groupId: string) => GroupSettings;
  /**
   * Applies all or none of the acknowledgements of each partition, and resolves after
   * their commit. The error is `conflict` if the member does not hold a record.
   */
  readonly acknowledge: UnaryOperation<AcknowledgeRequest, Outcome<void>[]>;
  /** Locks and reads records, and waits for them if necessary. */
  readonly acquire: UnaryOperation<AcquireRequest, Deliveries>;
}

/** Returns the operations on the records of share groups. */
export function shareRecordOperations(
  dispatcher: Dispatcher,
): ShareRecordOperations {
  const toTask = createTaskBuilder<AcquireRequest>(dispatcher);
  return {
    authorize(call, groupId): GroupSettings {
      const { raftGroup } = dispatcher.node;
      authorizeGroup(raftGroup, call.peer, groupId);
      return readGroupSettings(raftGroup.replica, groupId);
    },
    acknowledge: dispatcher.withoutMethod(
      { servesRecords: true },
      (call, request) => acknowledge(dispatcher.node.raftGroup, call, request),
    ),
    acquire: dispatcher.withoutMethod<AcquireRequest, Deliveries>(
      { servesRecords: true, responseBytes: (all) => countBytes(all.values()) },
      (call, request) => new ShareFetch(toTask(call, request)).run(),
    ),
  };
}

async function acknowledge(
  raftGroup: RaftGroup,
  call: Call,
  { session, acknowledgements: names, lockMs }: AcknowledgeRequest,
): Promise<Outcome<void>[]> {
  const topicNames = new TopicNames();
  for (const name of names) topicNames.resolve(name, raftGroup.replica);
  const found = findPartitions(raftGroup, call, { action: "consume", names });
  // Without a wait, the locks end before the fetch of the same request counts them.
  const partitions = found instanceof Promise ? await found : found;
  const { worker, groupId } = session;
  const name = toCursorName(groupId);
  let notHeldError: ProglogError | undefined;
  return await Promise.all(partitions.map((partition, index) => {
    if (partition instanceof ProglogError) return partition;
    const { results } = names[index]!;
    const { logId } = partition;
    const locks = raftGroup.consumers.queues.get({ logId, name })?.transient;
    if (locks && results.every((range) => locks.holds(worker, range))) {
      return locks.settle(worker, results, lockMs).catch(toFailure);
    }
    return notHeldError ??= new ProglogError(
      "conflict",
      "Cannot acknowledge a record that the member does not hold: its lock has ended, or it was never acquired",
    );
  }));
}
