/** The Kafka APIs. The permissions are those of docs/reference/access.md. */
import { TopicIds } from "../../../../net/gateway/kafka/topic_ids.ts";
import * as acls from "../../../../net/protocol/kafka/messages/acls.ts";
import * as admin from "../../../../net/protocol/kafka/messages/admin.ts";
import * as cluster from "../../../../net/protocol/kafka/messages/cluster.ts";
import * as consumers from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import * as groups from "../../../../net/protocol/kafka/messages/groups.ts";
import * as offsets from "../../../../net/protocol/kafka/messages/offsets.ts";
import * as records from "../../../../net/protocol/kafka/messages/records.ts";
import * as shareGroups from "../../../../net/protocol/kafka/messages/share_groups.ts";
import * as shareRecords from "../../../../net/protocol/kafka/messages/share_records.ts";
import * as topics from "../../../../net/protocol/kafka/messages/topics.ts";
import * as transactions from "../../../../net/protocol/kafka/messages/transactions.ts";
import { batchOf } from "../../gateway/kafka/support/partition_world.ts";
import { UNSUPPORTED_REQUESTS } from "../../gateway/kafka/support/unsupported_requests.ts";
import {
  type Operation,
  PRODUCER_IDS,
  row,
  toJoin,
  withGroups,
  withMembers,
  withShareQueues,
  withTopic,
  withTransactionalIds,
} from "./operation.ts";
import {
  allOf,
  ANY_PERMISSION,
  AUTHENTICATED,
  canSee,
  CLUSTER_ADMIN,
  has,
  MAY_DELETE_FOREIGN_GROUP,
  MAY_USE_FOREIGN_GROUP,
  type Requirement,
} from "./permissions.ts";
import { kafka, type Request } from "./requests.ts";

const CONSUME = has("consume", "orders");
/** The resource type of a topic in requests for settings. */
const TOPIC_RESOURCE = 2;
/** The ACL that allows carol to describe the cluster. */
const ACL = {
  resourceType: 4,
  resourceName: "kafka-cluster",
  principal: "User:carol",
  host: "*",
  operation: 8,
  permissionType: 3,
};

/** Returns the `topics` field of a request for one partition of "orders". */
function partition(fields: object | number) {
  return { topics: [{ name: "orders", partitions: [fields] }] };
}

function clusterOperations(): Operation[] {
  const metadata = (name: string, allowAutoTopicCreation: boolean) =>
    kafka(
      cluster.METADATA,
      { topics: [{ name }], allowAutoTopicCreation },
      { versionMin: allowAutoTopicCreation ? 0 : 4 },
    );
  return [
    row(metadata("orders", false), canSee("orders"), "any node"),
    row(
      kafka(cluster.METADATA, { topics: null }, { versionMin: 1 }),
      canSee("orders"),
      "any node",
      { variant: "of all topics", lists: "orders" },
    ),
    row(metadata("orders-new", false), canSee("orders-new"), "leader", {
      variant: "of a missing topic",
      status: "UNKNOWN_TOPIC_OR_PARTITION",
    }),
    row(
      metadata("orders-new", true),
      allOf(canSee("orders-new"), has("create", "orders-new")),
      "leader",
      { variant: "that creates a topic" },
    ),
    row(
      kafka(cluster.FIND_COORDINATOR, { key: "new", coordinatorKeys: ["new"] }),
      AUTHENTICATED,
      "any node",
    ),
    row(kafka(cluster.DESCRIBE_CLUSTER, {}), AUTHENTICATED, "any node"),
    ...[null, [{ name: "orders", partitionIndexes: [0] }]].map((selected) =>
      row(
        kafka(topics.DESCRIBE_LOG_DIRS, { topics: selected }),
        canSee("orders"),
        "any node",
        {
          variant: selected ? "of one topic" : "of all topics",
          lists: "orders",
        },
      )
    ),
    row(kafka(acls.DESCRIBE_ACLS, ACL), CLUSTER_ADMIN, "leader", {
      deniedStatus: "SECURITY_DISABLED",
    }),
    row(kafka(acls.CREATE_ACLS, { creations: [ACL] }), CLUSTER_ADMIN, "leader"),
    row(kafka(acls.DELETE_ACLS, { filters: [ACL] }), CLUSTER_ADMIN, "leader"),
  ];
}

function adminOperations(): Operation[] {
  const quorum = { topics: [{ name: "__cluster_metadata", partitions: [{}] }] };
  return [
    row(kafka(admin.DESCRIBE_QUORUM, quorum), CLUSTER_ADMIN, "leader"),
    ...[
      kafka(admin.DESCRIBE_CLIENT_QUOTAS, {}),
      kafka(admin.DESCRIBE_USER_SCRAM_CREDENTIALS, {}),
      kafka(admin.ALTER_CLIENT_QUOTAS, {
        entries: [{
          entity: [{ entityType: "user", entityName: "carol" }],
          changes: [{ key: "producer_byte_rate", value: 1_000 }],
        }],
      }),
      kafka(admin.ALTER_USER_SCRAM_CREDENTIALS, {
        upsertions: [{
          name: "carol",
          mechanism: 1,
          iterations: 4096,
          salt: new Uint8Array(16),
          saltedPassword: new Uint8Array(32),
        }],
      }),
    ].map((request) => row(request, CLUSTER_ADMIN, "leader")),
    row(
      kafka(admin.LIST_PARTITION_REASSIGNMENTS, {}),
      AUTHENTICATED,
      "any node",
    ),
    row(
      kafka(admin.ELECT_LEADERS, partition(0)),
      canSee("orders"),
      "any node",
      { status: "ELECTION_NOT_NEEDED" },
    ),
    row(
      kafka(admin.DESCRIBE_TOPIC_PARTITIONS, partition(0)),
      canSee("orders"),
      "any node",
    ),
    ...[
      kafka(admin.DESCRIBE_TOPIC_PARTITIONS, {}),
      kafka(admin.LIST_CONFIG_RESOURCES, {}, { versionMin: 1 }),
    ].map((request) =>
      row(request, canSee("orders"), "any node", {
        variant: "of all topics",
        lists: "orders",
      })
    ),
    ...UNSUPPORTED_REQUESTS.map(({ api, fields, status }) =>
      row(kafka(api, fields), AUTHENTICATED, "any node", { status })
    ),
  ];
}

function recordOperations(): Operation[] {
  const produce = { acks: -1, ...partition({ records: batchOf(["new"]) }) };
  const fetch = (fetchOffset: number) =>
    kafka(records.FETCH, {
      maxBytes: 1_000,
      ...partition({ fetchOffset, partitionMaxBytes: 1_000 }),
    });
  const secondPartition = [{
    name: "orders-topic",
    partitions: [{ partitionIndex: 1, records: batchOf(["new"]) }],
  }];
  const timestamps = { earliest: -2, latest: -1, "a time": 1 };
  return [
    row(
      kafka(records.PRODUCE, produce, { versionMin: 3 }),
      has("produce", "orders"),
      "leader",
    ),
    row(
      kafka(
        records.PRODUCE,
        { acks: -1, topics: secondPartition },
        { versionMin: 3 },
      ),
      has("produce", "orders-topic"),
      "leader",
      { variant: "to partition 1", setup: withTopic },
    ),
    row(kafka(records.INIT_PRODUCER_ID, {}), AUTHENTICATED, "any node"),
    // Committed records are never stale, but the end of a partition can be.
    row(fetch(0), CONSUME, "any node"),
    row(fetch(4), CONSUME, "leader", {
      variant: "beyond the end",
      status: "OFFSET_OUT_OF_RANGE",
    }),
    ...Object.entries(timestamps).map(([name, timestamp]) =>
      row(
        kafka(records.LIST_OFFSETS, partition({ timestamp }), {
          versionMin: 1,
        }),
        CONSUME,
        "leader",
        {
          variant: `of ${name}`,
        },
      )
    ),
    row(
      kafka(records.OFFSET_FOR_LEADER_EPOCH, partition({})),
      CONSUME,
      "leader",
    ),
    ...[0, 1].map((offset) =>
      row(
        kafka(records.DELETE_RECORDS, partition({ offset })),
        has("admin", "orders"),
        "leader",
        {
          variant: `before offset ${offset}`,
        },
      )
    ),
  ];
}

function topicOperations(): Operation[] {
  const name = "orders-topic";
  const admin = has("admin", name);
  const resource = { resourceType: TOPIC_RESOURCE, resourceName: name };
  const configs = [{ name: "retention.ms", value: "1000000" }];
  const resources = [{ ...resource, configs }];
  const setup = withTopic;
  const changes = [
    [topics.CREATE_PARTITIONS, { topics: [{ name, count: 3 }] }],
    [topics.ALTER_CONFIGS, { resources }],
    [topics.INCREMENTAL_ALTER_CONFIGS, { resources }],
  ];
  return [
    row(
      kafka(topics.CREATE_TOPICS, { topics: [{ name, numPartitions: 2 }] }),
      has("create", name),
      "leader",
    ),
    row(
      kafka(topics.DESCRIBE_CONFIGS, { resources: [resource] }),
      canSee(name),
      "any node",
      { setup },
    ),
    ...changes.flatMap(([api, fields]) => [
      row(kafka(api, fields), admin, "leader", { setup }),
      row(kafka(api, { ...fields, validateOnly: true }), admin, "leader", {
        variant: "as a dry run",
        setup,
      }),
    ]),
    row(
      kafka(topics.DELETE_TOPICS, { topics: [{ name }], topicNames: [name] }),
      admin,
      "leader",
      { setup },
    ),
  ];
}

/** Returns the rows of the operations on a group, for callers that meet `mayUse`. */
function groupOperations(
  groupId: string,
  mayUse: Requirement,
  mayDelete: Requirement = mayUse,
): Operation[] {
  const usesOffsets = allOf(mayUse, CONSUME);
  const fetch = (topics: unknown, versionMin = 0) =>
    kafka(offsets.OFFSET_FETCH, {
      groupId,
      topics,
      groups: [{ groupId, topics }],
    }, {
      versionMin,
    });
  const member = { groupId, groupInstanceId: "i", memberId: "unknown" };
  const resource = { resourceType: 32, resourceName: groupId };
  const configs = [{ name: "proglog.rate.max", value: "5" }];
  const withoutMembers = [
    ...[topics.ALTER_CONFIGS, topics.INCREMENTAL_ALTER_CONFIGS].map((api) =>
      row(
        kafka(api, { resources: [{ ...resource, configs }] }),
        mayDelete,
        "leader",
      )
    ),
    row(
      kafka(offsets.OFFSET_COMMIT, {
        groupId,
        ...partition({ committedOffset: 2 }),
      }),
      usesOffsets,
      "leader",
    ),
    row(
      kafka(offsets.OFFSET_COMMIT, {
        groupId,
        ...partition({ committedOffset: 1 }),
      }),
      usesOffsets,
      "leader",
      { variant: "without a change" },
    ),
    row(
      fetch([{ name: "orders", partitionIndexes: [0] }]),
      usesOffsets,
      "leader",
    ),
    row(fetch(null, 2), usesOffsets, "leader", {
      variant: "of all topics",
      lists: "orders",
    }),
    row(
      kafka(offsets.OFFSET_DELETE, { groupId, ...partition({}) }),
      allOf(mayDelete, CONSUME),
      "leader",
    ),
    row(
      kafka(groups.JOIN_GROUP, toJoin(groupId), {
        versionMin: 1,
        versionMax: 3,
      }),
      mayUse,
      "leader",
    ),
    row(
      kafka(consumers.CONSUMER_GROUP_HEARTBEAT, {
        groupId,
        memberId: "m",
        rebalanceTimeoutMs: 60_000,
        subscribedTopicNames: ["orders"],
        topicPartitions: [],
      }),
      allOf(mayUse, CONSUME),
      "leader",
    ),
    row(
      kafka(consumers.CONSUMER_GROUP_DESCRIBE, { groupIds: [groupId] }),
      mayUse,
      "leader",
      { status: "GROUP_ID_NOT_FOUND" },
    ),
    row(kafka(groups.LIST_GROUPS, {}), mayUse, "leader", { lists: groupId }),
    row(
      kafka(groups.DELETE_GROUPS, { groupIds: [groupId] }),
      mayDelete,
      "leader",
    ),
  ].map((operation) => ({ ...operation, setup: withGroups }));
  // Member IDs are random, so these rows send a wrong one.
  const fenced = { status: "FENCED_INSTANCE_ID" };
  const withMember = [
    row(
      kafka(groups.DESCRIBE_GROUPS, { groupIds: [groupId] }),
      mayUse,
      "leader",
    ),
    row(
      kafka(groups.SYNC_GROUP, member, { versionMin: 3 }),
      mayUse,
      "any node",
      fenced,
    ),
    row(
      kafka(groups.HEARTBEAT, member, { versionMin: 3 }),
      mayUse,
      "any node",
      fenced,
    ),
    row(
      kafka(
        groups.LEAVE_GROUP,
        { groupId, members: [{ groupInstanceId: "i" }] },
        { versionMin: 3 },
      ),
      mayUse,
      "any node",
    ),
  ].map((operation) => ({ ...operation, setup: withMembers }));
  return [...withoutMembers, ...withMember].map((operation) => ({
    ...operation,
    variant: `in the ${groupId} group ${operation.variant ?? ""}`.trim(),
  }));
}

/** Returns a request that acquires record 1 of "orders", and optionally releases it. */
function shareRecordRequest(groupId: string, { releases }): Request {
  const acknowledgementBatches = [
    { firstOffset: 1, lastOffset: 1, acknowledgeTypes: [2] },
  ];
  const forms = [2, 1].map((version) => ({
    name: `version ${version}`,
    async send(node, subject) {
      const logId = node.group.replica.logs.findId("orders");
      const topicId = new TopicIds("cluster").fromLogId(logId);
      const send = (api, fields, entry) =>
        kafka(
          api,
          {
            groupId,
            memberId: `m${version}`,
            topics: [{ topicId, partitions: [entry] }],
            ...fields,
          },
          { versionMax: version },
        ).forms[0].send(node, subject);
      const fetched = await send(
        shareRecords.SHARE_FETCH,
        { maxRecords: 1 },
        {},
      );
      if (!releases) return fetched;
      return await send(shareRecords.SHARE_ACKNOWLEDGE, {
        shareSessionEpoch: 1,
      }, {
        acknowledgementBatches,
      });
    },
  }));
  return { route: `Kafka Share${releases ? "Acknowledge" : "Fetch"}`, forms };
}

/** Returns the rows of the operations on a share group, for callers that meet `mayUse`. */
function shareGroupOperations(
  groupId: string,
  mayUse: Requirement,
  mayDelete: Requirement = mayUse,
): Operation[] {
  const usesTopic = allOf(mayUse, CONSUME);
  const join = { groupId, memberId: "m", subscribedTopicNames: ["orders"] };
  const describe = (fields: object) =>
    kafka(shareGroups.DESCRIBE_SHARE_GROUP_OFFSETS, {
      groups: [{ groupId, ...fields }],
    });
  const offsets = { groupId, ...partition({ startOffset: 2 }) };
  return [
    row(kafka(shareGroups.SHARE_GROUP_HEARTBEAT, join), usesTopic, "any node"),
    row(
      kafka(shareGroups.SHARE_GROUP_DESCRIBE, { groupIds: [groupId] }),
      mayUse,
      "leader",
    ),
    ...[false, true].map((releases) =>
      row(shareRecordRequest(groupId, { releases }), usesTopic, "leader")
    ),
    row(describe(partition(0)), usesTopic, "leader"),
    row(describe({ topics: null }), usesTopic, "leader", {
      variant: "of all topics",
      lists: "orders",
    }),
    row(
      kafka(shareGroups.ALTER_SHARE_GROUP_OFFSETS, offsets),
      usesTopic,
      "leader",
    ),
    row(
      kafka(shareGroups.DELETE_SHARE_GROUP_OFFSETS, offsets),
      allOf(mayDelete, CONSUME),
      "leader",
    ),
    row(
      kafka(groups.DELETE_GROUPS, { groupIds: [groupId] }),
      mayDelete,
      "leader",
    ),
  ].map((operation) => ({
    ...operation,
    setup: withShareQueues,
    variant: `in the ${groupId} share group ${operation.variant ?? ""}`.trim(),
  }));
}

/** Returns the rows of the operations on a transactional ID, for callers that meet `mayUse`. */
function transactionOperations(
  name: keyof typeof PRODUCER_IDS,
  mayUse: Requirement,
): Operation[] {
  const [transactionalId, producerId] = [`${name}-id`, PRODUCER_IDS[name]];
  const producer = { transactionalId, producerId };
  const mayProduce = allOf(mayUse, has("produce", "orders"));
  const batch = batchOf(["new"], { id: producerId, attributes: 0x10 });
  const mayUseGroup = {
    own: mayUse,
    foreign: allOf(mayUse, MAY_USE_FOREIGN_GROUP),
  };
  return [
    row(
      kafka(records.INIT_PRODUCER_ID, {
        transactionalId,
        transactionTimeoutMs: 1_000,
      }),
      mayUse,
      "leader",
    ),
    row(
      kafka(transactions.ADD_PARTITIONS_TO_TXN, {
        ...producer,
        ...partition(0),
      }),
      mayProduce,
      "leader",
    ),
    row(
      kafka(
        records.PRODUCE,
        { acks: -1, ...partition({ records: batch }) },
        { versionMin: 3 },
      ),
      mayProduce,
      "leader",
    ),
    ...Object.entries(mayUseGroup).flatMap(([groupId, needs]) => {
      const fields = {
        ...producer,
        groupId,
        ...partition({ committedOffset: 2 }),
      };
      const details = { variant: `and the ${groupId} group` };
      return [
        row(
          kafka(transactions.ADD_OFFSETS_TO_TXN, fields),
          needs,
          "leader",
          details,
        ),
        row(
          kafka(transactions.TXN_OFFSET_COMMIT, fields),
          allOf(needs, CONSUME),
          "leader",
          details,
        ),
      ];
    }),
    row(kafka(transactions.END_TXN, producer), mayUse, "leader"),
    row(kafka(transactions.LIST_TRANSACTIONS, {}), mayUse, "leader", {
      lists: transactionalId,
    }),
    row(
      kafka(transactions.DESCRIBE_TRANSACTIONS, {
        transactionalIds: [transactionalId],
      }),
      allOf(mayUse, canSee("orders")),
      "leader",
      { lists: "orders" },
    ),
  ].map((operation) => ({
    ...operation,
    setup: withTransactionalIds,
    variant: `with the ${name} transactional ID ${operation.variant ?? ""}`
      .trim(),
  }));
}

export const KAFKA_OPERATIONS: readonly Operation[] = [
  ...clusterOperations(),
  ...adminOperations(),
  ...recordOperations(),
  ...topicOperations(),
  row(
    kafka(groups.JOIN_GROUP, toJoin("new"), { versionMin: 1, versionMax: 3 }),
    ANY_PERMISSION,
    "leader",
    {
      variant: "that creates a group",
    },
  ),
  ...transactionOperations("own", ANY_PERMISSION),
  ...transactionOperations("foreign", CLUSTER_ADMIN),
  row(kafka(transactions.DESCRIBE_PRODUCERS, partition(0)), CONSUME, "leader", {
    setup: withTransactionalIds,
  }),
  ...shareGroupOperations("own", ANY_PERMISSION),
  ...shareGroupOperations(
    "foreign",
    MAY_USE_FOREIGN_GROUP,
    MAY_DELETE_FOREIGN_GROUP,
  ),
  ...groupOperations("own", ANY_PERMISSION),
  ...groupOperations(
    "foreign",
    MAY_USE_FOREIGN_GROUP,
    MAY_DELETE_FOREIGN_GROUP,
  ),
];
