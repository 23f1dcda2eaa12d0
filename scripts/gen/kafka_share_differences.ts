/** The rows of kafka_differences.ts that concern share groups and group settings. */

/** The rows, in the form of `IntendedDifference`. */
export const SHARE_DIFFERENCES = [
  {
    apis: ["ApiVersions", "DescribeConfigs", "IncrementalAlterConfigs"],
    cases: ["valid", "group defaults", "group, dead-letter topic"],
    fields: {
      "*Features[share.version].(maxVersion|*VersionLevel)": [2, 1],
      "configs[errors.deadletterqueue.*]": ["present", "absent"],
      errorCode: [0, 40],
    },
    reason:
      "A dead record stays in its partition, where `proglog queues` lists and retries it. Level 2 of `share.version` and its settings, which copy it to another topic, are not supported.",
  },
  {
    apis: ["DescribeConfigs"],
    cases: ["group defaults"],
    fields: { "configs[proglog.*]": ["absent", "present"] },
    reason:
      "Additional settings give a share group the features of a queue, such as retry backoff and order by key.",
  },
  {
    apis: ["ShareGroupHeartbeat"],
    cases: ["first join", "second member"],
    fields: {
      "topicPartitions[<topic $t>]": ["absent", "present"],
      partitions: ["1|2", 3],
    },
    reason:
      "Every member is assigned all partitions of its topics when it joins, because one leader serves them all. Kafka first initializes them, and divides them among the members.",
  },
  {
    apis: ["ShareGroupHeartbeat"],
    cases: ["previous epoch"],
    fields: { assignment: [null, "present"] },
    reason:
      "A member that sends its previous epoch has missed a response, so it gets its assignment again.",
  },
  {
    apis: ["ShareGroupDescribe"],
    cases: ["empty share group", "share group from a reset"],
    fields: { "groupEpoch|assignmentEpoch": ["<set>", 0] },
    reason:
      "An empty share group has no epoch. Members and epochs exist only in the leader's memory, because no lock depends on them.",
  },
  {
    apis: ["DescribeShareGroupOffsets"],
    cases: ["after acknowledgements", "all topics"],
    fields: { startOffset: [0, 2] },
    reason:
      "The start offset is that of the first unfinished record, or a lower one if the queue's store has more than 500,000 records. Kafka reports a stored offset, which lags behind the acknowledgements.",
  },
  {
    apis: ["DescribeShareGroupOffsets"],
    cases: ["all before the first fetch"],
    fields: { "topics[$t]": ["present", "absent"] },
    reason:
      "A group lists a topic once it has a queue there, which the first fetch or a reset creates. Kafka lists it from the first assignment, without a start offset.",
  },
  {
    apis: ["AlterShareGroupOffsets", "DescribeShareGroupOffsets"],
    cases: ["startOffset=99"],
    fields: { errorCode: [0, 1], startOffset: [99, 1], lag: [-97, 1] },
    reason:
      "A start offset after the end of the partition is rejected, because future records would count as finished.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["batch larger than maxRecords", "rest of the batch"],
    fields: {
      acquiredRecords: ["0x1 1x1 2x1 3x1", "0x1 1x1"],
      "records[(2|3)]": ["present", "absent"],
      "responses[<topic $t>]": ["absent", "present"],
    },
    reason:
      "`MaxRecords` is a strict limit in both acquire modes, because a queue locks single records. In the default mode, Kafka completes the producer's batch.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["minBytes=1000"],
    fields: {
      acquiredRecords: ["1x1 2x1", "1x1"],
      "records[2]": ["present", "absent"],
    },
    reason:
      "`MinBytes` is ignored. A fetch returns as soon as it has a record, because a queue knows which records are available, but not their size.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["partly deleted batch"],
    fields: {
      acquiredRecords: ["1x1 2x1", "2x1"],
      "records[1]": ["present", "absent"],
    },
    reason:
      "A deleted record is never delivered. Kafka delivers it while the rest of its batch exists.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["failing delivery 4", "failing delivery 5"],
    fields: {
      acquiredRecords: [
        "0x4 1x4 2x4 3x4|0x5",
        "0x4 1x4 2x4 3x4 4x4 5x4 6x4 7x4|0x5 1x5 2x5 3x5 4x5 5x5 6x5 7x5",
      ],
      "records[(1|2|3|4|5|6|7)]": ["absent", "present"],
    },
    reason:
      "A record is delivered alone only in its last attempt, and only if its member has vanished. That keeps a record which crashes its consumer from harming others. Kafka also shrinks earlier deliveries, and those of released records.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["behind one locked record"],
    fields: { "responses[<topic $t>]": ["absent", "present"] },
    reason:
      "`share.partition.max.record.locks` counts only locked records, so one slow record does not stop its partition. Kafka counts all offsets from the first unfinished one.",
  },
  {
    apis: ["ShareFetch", "ShareAcknowledge"],
    cases: [
      "offset after the end",
      "range beyond the end",
      "offset before the start",
    ],
    fields: { "errorCode|acknowledgeErrorCode": ["0|42", 121] },
    reason:
      "An acknowledgement of any record that the member does not hold fails with `INVALID_RECORD_STATE`, so a success always means that it took effect. Kafka ignores offsets before the start offset.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["acquire mode 2", "unknown group", "classic group"],
    fields: { errorCode: [-1, "42|3"] },
    reason:
      "An unknown acquire mode is an invalid request, and a share group that does not exist has no partitions. Kafka reports an internal error.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["deleted topic"],
    fields: { errorCode: [3, 100] },
    reason:
      "A session identifies topics only by ID, so a deleted topic is an unknown ID. Clients refresh their metadata after either error.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["compacted topic"],
    fields: { errorCode: [0, 42] },
    reason:
      "A compacted topic cannot have queues, because compaction would remove unfinished jobs.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["read_uncommitted during a transaction"],
    fields: { "responses[<topic $t>]": ["present", "absent"] },
    reason:
      "A share group receives only committed records at either isolation level, because a queue must not run an aborted job.",
  },
  {
    apis: ["ShareFetch"],
    cases: ["read_* after an abort"],
    fields: {
      acquiredRecords: ["2x1 3x1", "2x1"],
      "records[3]": ["present", "absent"],
      "records[2].isControl": [true, false],
      "records[2].(key|value|timestamp|producer)": ["*", "*"],
    },
    reason:
      "A commit or an abort takes no offset, so members acquire no transaction markers.",
  },
] as const;
