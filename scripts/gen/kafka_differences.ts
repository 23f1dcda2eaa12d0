/**
 * The intended differences between the responses of Apache Kafka and proglog. The
 * differential test fails on any other difference, and on a row that no longer
 * matches. The reference page on Kafka is generated from this table.
 */
import { SHARE_DIFFERENCES } from "./kafka_share_differences.ts";

type Value = string | number | boolean | null;

/**
 * A row of the table. In cases, paths and values, "*" matches any text, and "(a|b)"
 * either alternative.
 */
export interface IntendedDifference {
  readonly apis: readonly string[];
  /** The versions that differ, such as "3-5" or "3+". The default is all. */
  readonly versions?: string;
  /** The names of the cases that differ. */
  readonly cases: readonly string[];
  /** Kafka's value and proglog's, by the last components of the field's path. */
  readonly fields: Readonly<Record<string, readonly [Value, Value]>>;
  /** Whether `--kafka-defaults` removes the difference. */
  readonly unlessKafkaDefaults?: boolean;
  /** The difference and its reason, in Markdown. */
  readonly reason: string;
}

/** The table of intended differences. */
export const DIFFERENCES: readonly IntendedDifference[] = [
  // Versions and features
  {
    apis: ["ApiVersions"],
    cases: ["valid"],
    fields: { "apiKeys[*].minVersion": ["1|2", 0] },
    reason: "proglog still serves old versions that Kafka 4 has removed.",
  },
  {
    apis: ["ApiVersions"],
    cases: ["valid"],
    fields: {
      "apiKeys[Produce].maxVersion": [13, 11],
      "apiKeys[InitProducerId].maxVersion": [5, 4],
      "apiKeys[AddPartitionsToTxn].maxVersion": [5, 3],
      "apiKeys[AddOffsetsToTxn].maxVersion": [4, 3],
      "apiKeys[TxnOffsetCommit].maxVersion": [6, 3],
      "apiKeys[EndTxn].maxVersion": [5, 3],
      "*Features[transaction.version].*": [2, 1],
    },
    reason:
      "proglog implements version 1 of the transaction protocol. The newer request versions belong to KIP-890.",
  },
  {
    apis: ["ApiVersions"],
    cases: ["valid"],
    fields: {
      "*Features[(metadata|kraft|eligible.leader.replicas|streams).version]": [
        "present",
        "absent",
      ],
      finalizedFeaturesEpoch: ["<set>", 0],
    },
    reason:
      "proglog has no KRaft metadata or streams groups, and its Kafka features cannot be updated.",
  },
  {
    apis: ["StreamsGroupHeartbeat"],
    cases: ["empty request"],
    fields: { errorCode: [42, 35] },
    reason: "The streams protocol is not supported.",
  },
  {
    apis: ["ApiVersions"],
    cases: ["valid"],
    fields: {
      "supportedFeatures[(group|share|transaction).version].minVersion": [0, 1],
      "supportedFeatures[(group|share|transaction).version]": [
        "absent",
        "present",
      ],
    },
    reason:
      "Features cannot be lowered to level 0. In version 3, Kafka omits the features that can.",
  },
  {
    apis: ["ApiVersions"],
    cases: ["valid"],
    fields: { "apiKeys[ApiVersions].maxVersion": [5, 4] },
    reason:
      "The agent does not check the cluster ID and node ID that version 5 adds to the request.",
  },

  // Administration
  {
    apis: [
      "CreateDelegationToken",
      "RenewDelegationToken",
      "ExpireDelegationToken",
      "DescribeDelegationToken",
    ],
    cases: ["disabled"],
    fields: { errorCode: [64, 61] },
    reason:
      "Delegation tokens are disabled for every client, with or without TLS.",
  },
  {
    apis: ["AlterPartitionReassignments"],
    cases: ["unknown topic"],
    fields: { errorCode: [3, 85] },
    reason:
      "No reassignment is ever in progress, so a cancellation does not look up its topic.",
  },
  {
    apis: [
      "AddRaftVoter",
      "RemoveRaftVoter",
      "UnregisterBroker",
      "UnregisterController",
    ],
    cases: ["another cluster", "unknown broker", "unknown controller"],
    fields: { errorCode: ["102|104|136", 44] },
    reason: "Kafka requests cannot change the members of the cluster.",
  },
  {
    apis: ["AlterPartitionReassignments", "AlterReplicaLogDirs"],
    cases: ["unknown broker", "unknown directory"],
    fields: { errorCode: ["39|57", 44] },
    reason:
      "Replicas cannot move, because every node stores every partition in one directory.",
  },
  {
    apis: ["AlterClientQuotas"],
    cases: ["unenforced *"],
    fields: { errorCode: [0, 42] },
    reason:
      "Quotas for client IDs and IP addresses, `request_percentage` and `controller_mutation_rate` are rejected, because proglog cannot enforce them.",
  },
  {
    apis: ["AlterUserScramCredentials"],
    cases: ["both mechanisms"],
    fields: { errorCode: [92, 0] },
    reason: "One request can change both mechanisms of a user.",
  },
  {
    apis: ["SaslHandshake"],
    cases: ["without TLS"],
    fields: { errorCode: [34, 0] },
    reason:
      "One port accepts clients with and without SASL. Kafka needs a listener for each.",
  },
  {
    apis: ["DescribeQuorum"],
    cases: ["metadata log"],
    fields: {
      "listeners[CONTROLLER]": ["present", "absent"],
      "listeners[PLAINTEXT]": ["absent", "present"],
    },
    reason:
      "There are no separate controllers, so the voters report their client listeners.",
  },

  // Topics and settings
  {
    apis: ["Metadata"],
    unlessKafkaDefaults: true,
    cases: ["after first use"],
    fields: { errorCode: [0, 3] },
    reason: "A topic is not created on first use.",
  },
  {
    apis: ["Metadata"],
    cases: ["first use"],
    fields: { errorCode: [3, 0] },
    reason:
      "A topic that is created on first use is ready in the same response. Kafka creates it in the background.",
  },
  {
    apis: ["CreateTopics"],
    cases: ["5 replicas"],
    fields: { errorCode: [38, 0] },
    reason:
      "Every node stores every partition, so any positive replication factor is accepted.",
  },
  {
    apis: ["CreateTopics"],
    cases: ["name $a_b"],
    fields: { errorCode: [17, 0] },
    reason:
      "Two names may differ only in `.` and `_`. Kafka forbids that because its metric names would collide.",
  },
  {
    apis: ["CreateTopics"],
    versions: "7",
    cases: ["name *", "* partitions", "-1 replicas", "assignment", "*=*"],
    fields: { topicId: ["<set>", "00000000000000000000000000000000"] },
    reason:
      "A request that only validates returns no topic ID. Kafka returns a random one that it never uses.",
  },
  {
    apis: ["CreateTopics"],
    cases: ["cleanup.policy=*", "preallocate=True", "retention.ms= 1000 "],
    fields: {
      "configs[cleanup.policy].value": [
        "compact, delete|delete,delete",
        "compact,delete|delete",
      ],
      "configs[preallocate].value": ["True", "true"],
      "configs[retention.ms].value": [" 1000 ", 1000],
    },
    reason:
      "The response has the settings in their stored form. Kafka repeats the text of the request.",
  },
  {
    apis: ["AlterConfigs", "IncrementalAlterConfigs"],
    cases: ["broker"],
    fields: { errorCode: [0, 42] },
    reason:
      "Broker settings are options of the agents, and requests cannot change them.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["broker"],
    fields: { readOnly: [false, true], configSource: [5, 4] },
    reason:
      "The settings of brokers are read-only. They have the source `STATIC_BROKER_CONFIG`, because they are fixed when the agent starts.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["broker"],
    fields: { "configs[log.retention.ms].value": [null, -1] },
    reason: "Retention is unlimited by default.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["broker"],
    fields: { "configs[offsets.retention.minutes].value": [10080, 2147483647] },
    reason: "By default, a group keeps its offsets while their records exist.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["broker", "topic*"],
    fields: {
      "configs[(max.message|message.max).bytes].value": [1048588, 4193280],
    },
    reason:
      "The default size limit is `--record-bytes-max`, which applies to a record in every protocol.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["synonyms"],
    fields: {
      documentation: ["<set>", null],
      "synonyms[retention.ms again]": ["absent", "present"],
    },
    reason:
      "Only settings without an effect have documentation. The synonyms always include the default, under the name of the topic setting.",
  },
  {
    apis: ["Metadata", "DescribeCluster"],
    cases: ["authorized operations"],
    fields: { clusterAuthorizedOperations: [8096, 7584] },
    reason: "No client may act as a broker.",
  },
  {
    apis: ["DescribeConfigs"],
    unlessKafkaDefaults: true,
    cases: ["broker"],
    fields: { "configs[auto.create.topics.enable].value": [true, false] },
    reason: "Topics are not created on first use.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["topic*"],
    fields: {
      "configs[flush.messages].value": ["9223372036854775807", 1],
      "configs[flush.ms].value": ["9223372036854775807", 0],
    },
    reason: "By default, every write is synced before it is acknowledged.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["topic*"],
    fields: {
      "configs[message.(downconversion.enable|format.version|timestamp.difference.max.ms)]":
        ["absent", "present"],
    },
    reason: "Topics still have the settings that Kafka 4 has removed.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["topic*"],
    fields: { "configs[min.insync.replicas].configSource": [3, 5] },
    reason:
      "There are no dynamic cluster defaults. Kafka creates one for this setting.",
  },
  {
    apis: ["DescribeConfigs", "Produce"],
    cases: ["topic*", "time in 2200"],
    fields: {
      "configs[message.timestamp.after.max.ms].value": [
        3600000,
        "9223372036854775807",
      ],
      errorCode: [32, 0],
    },
    reason:
      "By default, timestamps may be more than an hour ahead, as in Kafka 3.",
  },

  {
    apis: ["DescribeConfigs"],
    cases: ["broker"],
    fields: {
      "configs[(log.retention.hours|num.io.threads)]": ["present", "absent"],
    },
    reason:
      "Brokers report only settings that have an equivalent in proglog, each in one unit. These are examples of the others.",
  },

  // Records
  {
    apis: ["Produce"],
    cases: ["1100000 bytes"],
    fields: { errorCode: [10, 0] },
    reason:
      "The default size limit is about 4 MiB, as in the other protocols. Kafka's is 1 MiB.",
  },
  {
    apis: ["Produce"],
    cases: ["first sequence 7, new producer"],
    fields: { errorCode: [0, 45] },
    reason:
      "A producer that is younger than the partition must start at sequence 0. Otherwise its second batch could overtake a rejected first batch.",
  },
  {
    apis: ["Produce"],
    cases: ["retry of the sixth last batch"],
    fields: { errorCode: [45, 0] },
    reason: "proglog recognizes retries of more than the last five batches.",
  },
  {
    apis: ["Produce"],
    cases: ["retry of the *"],
    fields: { logAppendTimeMs: ["<set>", -1] },
    reason:
      "A retry gets the same response as the original. Kafka reports the producer's timestamp as an append time.",
  },
  {
    apis: ["Fetch"],
    cases: ["read_uncommitted during a transaction"],
    fields: { "records[0].producer": ["present", null] },
    reason:
      "Fetched batches carry no producer ID or sequence number. Consumers need them only to drop aborted records, which the agent does for them.",
  },
  {
    apis: ["ListOffsets"],
    versions: "7+",
    cases: ["trimmed log, time -3", "emptied log, time -3"],
    fields: {
      offset: [1, "4|-1"],
      timestamp: [9000, -1],
      leaderEpoch: ["<epoch>", -1],
    },
    reason:
      "The search for the highest timestamp ignores deleted records. Kafka can return an offset below the start of the log.",
  },
  {
    apis: ["ListOffsets", "OffsetForLeaderEpoch"],
    cases: ["currentLeaderEpoch=2147483647"],
    fields: { errorCode: [75, 0] },
    reason:
      "The client's current epoch is not checked, because the leader confirms its leadership with a majority instead.",
  },
  {
    apis: ["OffsetForLeaderEpoch"],
    cases: ["leaderEpoch=2147483647"],
    fields: { endOffset: [-1, 0], leaderEpoch: [-1, "<epoch>"] },
    reason:
      "An epoch identifies a topic. The epoch of any other topic ends at the start of the partition, so that its consumer skips nothing.",
  },
  {
    apis: ["Fetch"],
    versions: "7+",
    cases: ["session, other connection"],
    fields: { errorCode: [0, 70] },
    reason:
      "A fetch session belongs to its connection, so no other client can use or close it.",
  },
  {
    apis: ["Fetch"],
    cases: ["currentLeaderEpoch=2147483647"],
    fields: { errorCode: [75, 74] },
    reason:
      "A higher epoch belongs to another topic of this name. Only `FENCED_LEADER_EPOCH` makes every client refresh its metadata.",
  },
  {
    apis: ["Fetch"],
    cases: ["duplicate"],
    fields: { "partitions[0 again]": ["absent", "present"] },
    reason: "If a request names a partition twice, each entry gets a result.",
  },
  {
    apis: ["Produce"],
    versions: "5+",
    cases: ["*"],
    fields: { logStartOffset: [0, -1] },
    reason:
      "An error has no log start offset. Clients use it only with `UNKNOWN_PRODUCER_ID`, which proglog never sends.",
  },
  {
    apis: ["Produce"],
    cases: ["acks=0, partition 9"],
    fields: { errorCode: ["closed", 0] },
    reason:
      "With `acks=0`, an error in one partition is logged. Closing the connection would drop the batches of other topics.",
  },
  {
    apis: ["Produce"],
    versions: "8+",
    cases: ["time in nanoseconds"],
    fields: { "recordErrors[0]": ["present", "absent"] },
    reason:
      "Validation stops at the first invalid timestamp. A partial list would declare the other records valid.",
  },

  // Groups
  {
    apis: ["OffsetFetch"],
    cases: ["*"],
    fields: { committedLeaderEpoch: ["-1|7", "<epoch>"] },
    reason:
      "An offset within the log has the epoch of its topic, whichever epoch was committed. A consumer needs it to detect a recreated topic, whose first records it would otherwise skip.",
  },
  {
    apis: ["OffsetCommit", "OffsetFetch"],
    cases: ["offset 2^63 - 1"],
    fields: { errorCode: [0, 1], committedOffset: ["9223372036854775807", -1] },
    reason:
      "A committed offset is a cursor, whose limit is 2^53 − 1 in every protocol.",
  },
  {
    apis: ["DescribeGroups"],
    cases: ["completing again|random step *"],
    fields: { memberAssignment: ["a", "empty"] },
    reason:
      "A member has no assignment until its new generation is stable. Kafka shows the assignment of the previous generation.",
  },
  {
    apis: ["JoinGroup"],
    cases: ["session of 5 s"],
    fields: { errorCode: [26, 25] },
    reason: "The minimum session timeout is lower than Kafka's 6 s.",
  },
  {
    apis: ["ConsumerGroupHeartbeat"],
    cases: ["*"],
    fields: { heartbeatIntervalMs: [5000, 500] },
    reason:
      "A member that has not reached its target assignment sends heartbeats more often, so a moved partition is idle for less time.",
  },
  {
    apis: ["ConsumerGroupDescribe", "ListGroups"],
    cases: ["just after a leave"],
    fields: {
      groupState: ["Assigning", "Reconciling"],
      assignmentEpoch: [3, 4],
      "targetAssignment.*.partitions": ["[0,1]", "[0,1,2]"],
    },
    reason:
      "The target assignment is computed when a member leaves. Kafka computes it at the next heartbeat.",
  },
  {
    apis: ["ConsumerGroupHeartbeat"],
    cases: ["repeated static join"],
    fields: { errorCode: [111, 0] },
    reason:
      "A static member may repeat a join whose response was lost. Kafka's error is fatal in clients.",
  },
  {
    apis: ["ConsumerGroupHeartbeat"],
    cases: ["second revocation"],
    fields: { memberEpoch: [2, 3] },
    reason:
      "A member's epoch rises between two revocations, which fences its delayed commits for the partitions that it has released.",
  },
  {
    apis: ["JoinGroup"],
    cases: ["after the consumer protocol*"],
    fields: { generationId: [1, "*"] },
    reason:
      "Generations continue when an empty group changes its protocol, so an old generation never becomes valid again.",
  },

  {
    apis: ["DescribeConfigs"],
    cases: ["group defaults"],
    fields: {
      "configs[(streams.*|*.assignment.interval.ms)]": ["present", "absent"],
    },
    reason:
      "Groups have no settings for the streams protocol, and none that delay an assignment, which is always computed at once.",
  },

  ...SHARE_DIFFERENCES,
  // Transactions
  {
    apis: ["AddPartitionsToTxn", "EndTxn"],
    cases: ["after a timeout", "abort after a timeout"],
    fields: { "errorCode|partitionErrorCode": ["47|90", 0] },
    reason:
      "A producer can abort and continue after a timeout, as with version 2 of Kafka's transaction protocol. Its writes fail until then.",
  },
  {
    apis: ["AddOffsetsToTxn", "EndTxn"],
    versions: "2+",
    cases: ["after a timeout", "commit after a timeout"],
    fields: { errorCode: [90, 47] },
    reason:
      "Only another producer causes the fatal `PRODUCER_FENCED`. A timeout does not.",
  },
  {
    apis: ["InitProducerId"],
    cases: ["long transactional ID"],
    fields: { errorCode: [0, 42] },
    reason:
      "A transactional ID has at most 255 bytes, because every node keeps the IDs in memory.",
  },
  {
    apis: ["DescribeTransactions"],
    cases: ["(committed|aborted) transaction|random step *"],
    fields: { transactionStartTimeMs: ["<set>", -1] },
    reason:
      "The start time of a finished transaction is not stored, which keeps idle IDs small.",
  },
  {
    apis: ["Fetch"],
    unlessKafkaDefaults: true,
    cases: ["read_uncommitted during a transaction"],
    fields: { "records[0]": ["present", "absent"] },
    reason: "No consumer receives the records of an open transaction.",
  },
  {
    apis: ["Fetch", "ListOffsets"],
    cases: ["read_* after an abort*"],
    fields: {
      "highWatermark|lastStableOffset|offset": [2, 1],
      "records[1]": ["present", "absent"],
    },
    reason:
      "A commit or an abort takes no offset, because one Raft entry decides it for all partitions.",
  },
  {
    apis: ["Fetch"],
    cases: ["read_* after an abort"],
    fields: {
      "abortedTransactions[*]": ["present", "absent"],
      "records[0].isControl": [false, true],
      "records[0].(key|value|timestamp|producer.*)": ["*", "*"],
    },
    reason:
      "Aborted records are never sent, because packs drop them. At the end of the log, a control batch moves the consumer past them. As on Kafka, librdkafka 2.14 with automatic offsets can commit past unread records if it closes after it has prefetched such a batch.",
  },
  {
    apis: ["ListOffsets"],
    cases: ["read_* after an abort, time 0"],
    fields: {
      offset: [0, -1],
      timestamp: [1000, -1],
      leaderEpoch: ["<epoch>", -1],
    },
    reason: "A search by time does not find aborted records.",
  },
  {
    apis: ["InitProducerId"],
    cases: ["takeover", "after a timeout"],
    fields: { producerEpoch: ["2|3|4", "1|2|3"] },
    reason:
      "An abort by the coordinator and the next initialization raise the epoch once. Kafka raises it for each.",
  },
  {
    apis: ["TxnOffsetCommit"],
    versions: "3",
    cases: ["unknown member"],
    fields: { errorCode: [25, 22] },
    reason:
      "Pending offsets do not create their group, so a member of it gets the error of a missing group. Clients abort after either error.",
  },
  {
    apis: ["Produce"],
    cases: ["plain batch in a transaction"],
    fields: { errorCode: [48, 47] },
    reason:
      "The producer ID of a transactional ID is fenced outside transactions, because replicas assign records to a transaction by that ID.",
  },
  {
    apis: ["WriteTxnMarkers"],
    cases: ["unknown topic"],
    fields: { errorCode: [3, 44] },
    reason:
      "A transaction cannot end in single partitions. Use `proglog cluster transactions abort`.",
  },
  {
    apis: ["DescribeTransactions"],
    cases: ["open transaction|random step *"],
    fields: { "topics[__consumer_offsets]": ["present", "absent"] },
    reason: "Committed offsets are not stored in a topic.",
  },
  {
    apis: ["DescribeProducers"],
    cases: ["idempotent", "open transaction"],
    fields: {
      "activeProducers[<producer idempotent>]": ["present", "absent"],
      lastSequence: [0, -1],
      lastTimestamp: [1000, "*"],
    },
    reason:
      "The response lists open transactions, without sequence numbers or the timestamps of records. That suffices to find a hanging transaction.",
  },

  // Requests that only Kafka rejects
  {
    apis: ["ApiVersions"],
    cases: ["invalid software name"],
    fields: { errorCode: [42, 0] },
    reason: "Any name of the client software is accepted. Kafka rejects it.",
  },
  {
    apis: ["CreateTopics"],
    cases: ["segment.bytes=100"],
    fields: { errorCode: [40, 0] },
    reason: "A segment size below 1 MiB is accepted. Kafka rejects it.",
  },
  {
    apis: ["AlterConfigs"],
    cases: ["null value"],
    fields: { errorCode: [42, 0] },
    reason: "A setting with a null value is accepted. Kafka rejects it.",
  },
  {
    apis: ["Produce"],
    cases: ["baseOffset=5"],
    fields: { errorCode: [87, 0] },
    reason:
      "A batch with a base offset other than 0 is accepted. Kafka rejects it.",
  },
  {
    apis: ["ListOffsets"],
    cases: ["* log, time -(3|4|5|6|7)"],
    fields: { errorCode: [35, 0] },
    reason:
      "A negative timestamp that the request's version does not define is accepted. Kafka rejects it.",
  },
  {
    apis: ["ListOffsets"],
    cases: ["duplicate"],
    fields: {
      errorCode: [42, 0],
      "partitions[0 again]": ["absent", "present"],
    },
    reason:
      "A request that names a partition twice is accepted. Kafka rejects it.",
  },
  {
    apis: ["OffsetDelete"],
    cases: ["empty group ID"],
    fields: { errorCode: [24, 0] },
    reason: "The empty group ID is accepted. Kafka rejects it.",
  },
  {
    apis: ["InitProducerId"],
    cases: ["transactionalId="],
    fields: { errorCode: [42, 0] },
    reason:
      "An empty transactional ID, in place of null, is accepted. Kafka rejects it.",
  },
  {
    apis: ["TxnOffsetCommit"],
    cases: ["group not added"],
    fields: { errorCode: [48, 0] },
    reason:
      "A commit in an open transaction without AddOffsetsToTxn is accepted. Kafka rejects it.",
  },
];
