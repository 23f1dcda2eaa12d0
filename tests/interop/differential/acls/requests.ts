/** The requests whose authorization is compared, in the order in which they are sent. */
import { ATTRIBUTE, encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import {
  commitRequest,
  fetchRequest,
  listOffsetsRequest,
  offsetFetchRequest,
  produceRequest,
} from "../scenarios/requests.ts";
import { EVERY_ACL, parseBinding, parseFilter } from "./bindings.ts";

/** A request. Its name starts with its API. */
export type AclRequest = readonly [
  name: string,
  /** The types of the resources whose ACLs may decide it. */
  types: string,
  body: Message,
  /** For a listing, the name that it may contain. */
  listed?: string,
];

/** Returns the requests. `producer` has the transactional ID "$x". */
export function listRequests(producer: Message): AclRequest[] {
  return [
    ...TOPIC_REQUESTS,
    ...listTransactionRequests(producer),
    ...GROUP_REQUESTS,
    ...SHARE_REQUESTS,
    ...CLUSTER_REQUESTS,
    ["DeleteTopics", "Topic Cluster", { topics: { name: "$t" }, timeoutMs }],
  ];
}

const topic = { resourceType: 2, resourceName: "$t" };
const change = {
  resources: { ...topic, configs: { name: "retention.ms", value: "-1" } },
  validateOnly: true,
};
const TOPIC_REQUESTS: readonly AclRequest[] = [
  ["Metadata", "Topic Cluster", {
    topics: { name: "$t" },
    includeTopicAuthorizedOperations: true,
  }],
  ["Metadata by ID", "Topic", { topics: { name: null, topicId: "$t" } }],
  ["Metadata of all topics", "Topic", { topics: null }, "$t"],
  ["Metadata of a missing topic", "Topic", {
    topics: { name: "$no" },
    allowAutoTopicCreation: false,
  }],
  ["DescribeTopicPartitions", "Topic", { topics: { name: "$t" } }],
  ["Produce", "Topic", produceRequest("$t", { records: encodeBatch() })],
  [
    "Produce to partition 1",
    "Topic",
    produceRequest("$t", { index: 1, records: encodeBatch() }),
  ],
  ["InitProducerId without a transactional ID", "Topic Cluster", {
    transactionalId: null,
  }],
  ["Fetch", "Topic", fetchRequest("$t", [{}, { partition: 1 }])],
  ["ListOffsets", "Topic", listOffsetsRequest("$t", { timestamp: -1 })],
  ["OffsetForLeaderEpoch", "Topic", {
    topics: { topic: "$t", partitions: {} },
  }],
  ["DescribeProducers", "Topic", {
    topics: { name: "$t", partitionIndexes: 0 },
  }],
  ["DeleteRecords", "Topic", {
    topics: { name: "$t", partitions: {} },
    timeoutMs,
  }],
  ["CreateTopics", "Topic Cluster", {
    topics: { name: "$new", numPartitions: 2, replicationFactor: 1 },
    validateOnly: true,
  }],
  ["CreatePartitions", "Topic", {
    topics: { name: "$t", count: 3, assignments: null },
    validateOnly: true,
    timeoutMs,
  }],
  ["DescribeConfigs", "Topic", {
    resources: { ...topic, configurationKeys: "retention.ms" },
  }],
  ["AlterConfigs", "Topic", change],
  ["IncrementalAlterConfigs", "Topic", change],
];

function listTransactionRequests(
  { producerId, producerEpoch }: Message,
): AclRequest[] {
  const transactionalId = "$x";
  const claim = { transactionalId, producerId, producerEpoch };
  const records = encodeBatch([{}], {
    ...claim,
    baseSequence: 0,
    attributes: ATTRIBUTE.transactional,
  });
  const type = "TransactionalId";
  return [
    ["FindCoordinator of a transaction", type, {
      keyType: 1,
      coordinatorKeys: "$x",
    }],
    ["AddPartitionsToTxn", `${type} Topic`, {
      v3AndBelowTransactionalId: "$x",
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: { name: "$t", partitions: 0 },
    }],
    [
      "Produce in a transaction",
      `${type} Topic`,
      produceRequest("$t", { records }, { transactionalId }),
    ],
    ["AddOffsetsToTxn", `${type} Group Topic`, { ...claim, groupId: "$g" }],
    [
      "TxnOffsetCommit",
      `${type} Group Topic`,
      commitRequest({ ...claim, groupId: "$g" }),
    ],
    ["DescribeTransactions", type, { transactionalIds: "$x" }],
    ["ListTransactions", `${type} Cluster`, {}, "$x"],
    ["EndTxn", `${type} Group Topic`, claim],
    ["InitProducerId", type, {
      transactionalId,
      transactionTimeoutMs: timeoutMs,
    }],
    ["InitProducerId of a new ID", type, {
      transactionalId: "$new",
      transactionTimeoutMs: timeoutMs,
    }],
  ];
}

const member = { groupId: "$g", memberId: "unknown" };
const GROUP_REQUESTS: readonly AclRequest[] = [
  ["FindCoordinator of a group", "Group", { coordinatorKeys: "$g" }],
  ["OffsetCommit", "Group Topic", commitRequest({ groupId: "$g" })],
  ["OffsetCommit of a new group", "Group", commitRequest({ groupId: "$new" })],
  ["OffsetFetch", "Group Topic", offsetFetchRequest("$g")],
  [
    "OffsetFetch of all topics",
    "Group Topic",
    offsetFetchRequest("$g", null),
    "stored",
  ],
  ["DescribeGroups", "Group Cluster", {
    groups: "$g",
    includeAuthorizedOperations: true,
  }],
  ["ConsumerGroupDescribe", "Group", { groupIds: "$g" }],
  ["DescribeConfigs of a group", "Group", {
    resources: {
      resourceType: 32,
      resourceName: "$g",
      configurationKeys: "consumer.session.timeout.ms",
    },
  }],
  ["ListGroups", "Group Cluster", {}, "$g"],
  ["JoinGroup", "Group", {
    ...member,
    sessionTimeoutMs: timeoutMs,
    rebalanceTimeoutMs: timeoutMs,
    protocolType: "consumer",
    protocols: { name: "range" },
  }],
  ["SyncGroup", "Group", {
    ...member,
    protocolType: "consumer",
    protocolName: "range",
  }],
  ["Heartbeat", "Group", member],
  ["LeaveGroup", "Group", { groupId: "$g", members: { memberId: "unknown" } }],
  ["OffsetDelete", "Group Topic", {
    groupId: "$g",
    topics: { name: "$t", partitions: {} },
  }],
  ["ConsumerGroupHeartbeat", "Group Topic", {
    groupId: "$g",
    memberId: "m",
    rebalanceTimeoutMs: timeoutMs,
    subscribedTopicNames: "$t",
    topicPartitions: [],
  }],
  ["DeleteGroups", "Group", { groupsNames: "$g" }],
];

/** The request that creates the share group "$s". */
export const SHARE_RESET = {
  groupId: "$s",
  topics: { topicName: "$t", partitions: {} },
};
const shareMember = { groupId: "$s", memberId: "m" };
/** Kafka loads a share partition in the background. A missing one has a stable result. */
const missingPartition = { partitionIndex: 9 };
const SHARE_REQUESTS: readonly AclRequest[] = [
  ["DescribeShareGroupOffsets", "Group Topic", {
    groups: { groupId: "$s", topics: { topicName: "$t", partitions: 0 } },
  }],
  ["DescribeShareGroupOffsets of all topics", "Group Topic", {
    groups: { groupId: "$s", topics: null },
  }, "$t"],
  ["AlterShareGroupOffsets", "Group Topic", SHARE_RESET],
  ["DeleteShareGroupOffsets", "Group Topic", {
    groupId: "$s",
    topics: { topicName: "$t" },
  }],
  ["ShareGroupHeartbeat", "Group Topic", {
    ...shareMember,
    subscribedTopicNames: "$t",
  }],
  ["ShareGroupDescribe", "Group", { groupIds: "$s" }],
  ["ShareFetch", "Group Topic", {
    ...shareMember,
    maxRecords: 1,
    batchSize: 1,
    topics: { topicId: "$t", partitions: missingPartition },
  }],
  ["ShareAcknowledge", "Group Topic", {
    ...shareMember,
    shareSessionEpoch: 1,
    topics: {
      topicId: "$t",
      partitions: {
        ...missingPartition,
        acknowledgementBatches: { acknowledgeTypes: 1 },
      },
    },
  }],
  ["IncrementalAlterConfigs of a group", "Group", {
    resources: {
      resourceType: 32,
      resourceName: "$s",
      configs: { name: "share.delivery.count.limit", value: "3" },
    },
    validateOnly: true,
  }],
];

const CLUSTER_REQUESTS: readonly AclRequest[] = [
  ["DescribeCluster", "Cluster", { includeClusterAuthorizedOperations: true }],
  ["DescribeQuorum", "Cluster", {
    topics: { topicName: "__cluster_metadata", partitions: {} },
  }],
  ["DescribeConfigs of the brokers", "Cluster", {
    resources: { resourceType: 4, resourceName: "" },
  }],
  ["ListConfigResources", "Cluster", { resourceTypes: 2 }, "$t"],
  [
    "DescribeLogDirs",
    "Cluster",
    { topics: { topic: "$t", partitions: 0 } },
    "$t",
  ],
  ["ElectLeaders", "Cluster", {
    topicPartitions: { topic: "$t", partitions: 0 },
  }],
  ["ListPartitionReassignments", "Cluster", {}],
  ["DescribeAcls", "Cluster", parseFilter(EVERY_ACL)],
  ["CreateAcls", "Cluster", {
    creations: parseBinding(
      "Allow Alter Cluster kafka-cluster Literal User:other",
    ),
  }],
  ["CreateAcls beyond the caller's access", "Cluster", {
    creations: parseBinding("Allow Read Topic $t Literal User:other"),
  }],
  ["DeleteAcls", "Cluster", {
    filters: parseFilter("Any Any Any - Any User:other"),
  }],
  ["DescribeClientQuotas", "Cluster", {}],
  ["AlterClientQuotas", "Cluster", {
    validateOnly: true,
    entries: {
      entity: { entityType: "user", entityName: "other" },
      ops: { key: "producer_byte_rate", value: 1e6 },
    },
  }],
  ["DescribeUserScramCredentials", "Cluster", { users: { name: "other" } }],
  ["AlterUserScramCredentials", "Cluster", {
    deletions: { name: "other", mechanism: 1 },
  }],
];
