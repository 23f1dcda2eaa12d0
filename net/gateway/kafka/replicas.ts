/**
 * Serves DescribeQuorum, ElectLeaders and ListPartitionReassignments. One Raft group
 * stores the metadata and all partitions, and its leader is the preferred replica.
 */
import { isProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  DESCRIBE_QUORUM,
  ELECT_LEADERS,
  LIST_PARTITION_REASSIGNMENTS,
} from "../../protocol/kafka/messages/admin.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { QuorumStatus } from "../../service/admin/cluster_operations.ts";
import { CLUSTER_ERROR_CODES, reportAdminError } from "./admin_results.ts";
import { checkDenial, CLUSTER } from "./authorization.ts";
import { type ErrorFields, reportError } from "./errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/** The name by which DescribeQuorum refers to the Raft log. */
const METADATA_TOPIC = "__cluster_metadata";
const UNKNOWN_PARTITION: ErrorFields = {
  errorCode: KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: "There is no such partition",
};
const NOT_NEEDED: ErrorFields = {
  errorCode: KAFKA_ERROR.ELECTION_NOT_NEEDED,
  errorMessage:
    "One node leads all partitions: use `proglog cluster transfer-leader`",
};

/** Returns the routes of the requests about replicas and their leader. */
export function replicaRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(
      DESCRIBE_QUORUM,
      (call, request) => describeQuorum(context, call, request),
    ),
    route(
      ELECT_LEADERS,
      (call, request) =>
        checkDenial(context, call, { ...CLUSTER, action: "alter" }) ??
          elect(context, call, request),
    ),
    // Partitions are never reassigned.
    route(
      LIST_PARTITION_REASSIGNMENTS,
      (call) =>
        checkDenial(context, call, { ...CLUSTER, action: "describe" }) ??
          { topics: [] },
    ),
  ];
}

async function describeQuorum(
  context: KafkaContext,
  call: KafkaCall,
  { topics }: RequestOf<typeof DESCRIBE_QUORUM>,
): Promise<ResponseOf<typeof DESCRIBE_QUORUM>> {
  const requested = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex }) =>
      name === METADATA_TOPIC && partitionIndex === 0
    )
  );
  if (requested.length !== 1 || !requested[0]) {
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((it) => ({ ...it, ...UNKNOWN_PARTITION })),
      })),
    };
  }
  const { brokers } = await context.viewCluster(call);
  const name = call.connection.listener.name.toUpperCase();
  try {
    const status = await context.service.cluster.quorum(call);
    return {
      topics: [{
        name: METADATA_TOPIC,
        partitions: [toQuorum(context, status)],
      }],
      nodes: brokers.map(({ id, host, port }) => ({
        nodeId: id,
        listeners: [{ name, host, port }],
      })),
    };
  } catch (error) {
    return reportError(call, error, CLUSTER_ERROR_CODES);
  }
}

/** Converts the leader's status. Indexes start at 1, so a last index is an end offset. */
function toQuorum(
  { clock, toBrokerId }: KafkaContext,
  { leaderId = "", term, commitIndex = 0, replicas = [] }: QuorumStatus,
): object {
  const nowMs = clock.wallMs();
  const leaderEnd = Math.max(
    Number(commitIndex),
    ...replicas.map((it) => Number(it.matchIndex ?? 0)),
  );
  const describe = (role: string): object[] =>
    replicas.filter((replica) => replica.role === role).map((replica) => {
      const { id = "", isLeader, isHeard } = replica;
      const silentMs = Number(replica.silentMs ?? 0);
      const lagMs = Number(replica.lagMs ?? 0);
      const replicaId = toBrokerId(id);
      if (!isLeader && !isHeard) return { replicaId };
      return {
        replicaId,
        logEndOffset: isLeader ? leaderEnd : Number(replica.matchIndex),
        lastFetchTimestamp: Math.floor(nowMs - silentMs),
        lastCaughtUpTimestamp: Math.floor(nowMs - Math.max(silentMs, lagMs)),
      };
    });
  return {
    leaderId: toBrokerId(leaderId),
    leaderEpoch: Number(term),
    highWatermark: Number(commitIndex),
    voters: describe("voter"),
    observers: describe("learner"),
  };
}

async function elect(
  context: KafkaContext,
  call: KafkaCall,
  { topics }: RequestOf<typeof ELECT_LEADERS>,
): Promise<ResponseOf<typeof ELECT_LEADERS>> {
  // A node without a leader must not report that no election is needed.
  await context.viewCluster(call);
  // The response for all partitions omits those that need no election.
  if (topics === null) return { topics: [] };
  const found = await context.service.topics.find(
    call,
    topics.map(({ name }) => name),
  );
  return {
    topics: topics.map(({ name, partitions }, index) => {
      const topic = found[index]!;
      const [count, failure] = isProglogError(topic)
        ? [0, reportAdminError(call, topic)]
        : [topic.partitionCount, UNKNOWN_PARTITION];
      return {
        name,
        partitions: partitions.map((partitionIndex) => ({
          partitionIndex,
          ...(partitionIndex >= 0 && partitionIndex < count
            ? NOT_NEEDED
            : failure),
        })),
      };
    }),
  };
}
