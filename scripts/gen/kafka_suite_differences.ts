/** The intended differences from Kafka that the test suites of clients detect. */

/** Tests that may pass on Kafka, and do not pass on proglog. */
export interface SuiteDifference {
  readonly suite: "franz-go" | "kafka-go" | "kafka-python";
  readonly tests: RegExp;
  readonly reason: string;
}

/** The table. `deno task test:ecosystem` fails for a row that matches nothing. */
export const SUITE_DIFFERENCES: readonly SuiteDifference[] = [
  {
    suite: "franz-go",
    tests:
      /^Test(ConsumeRegex|ConsumeRegexShareSkipsInternal|848RegexBrokerResolves)$/,
    reason:
      "There is no topic `__consumer_offsets`: offsets are replicated state.",
  },
  {
    suite: "kafka-go",
    tests:
      /^Test(Dialer|ClientCreate(Topics|Partitions)$|Conn.*(advertises_the_broker|list_brokers|retrieve_controller))/,
    reason:
      "The tests assume the broker ID 1. A node derives its ID from its identity.",
  },
  {
    suite: "kafka-go",
    tests: /^Test\w+(UserScramCredentials|ClientQuotas)$/,
    reason:
      "The suite runs with `--insecure`, which stores no passwords or quotas. Its quota also names a client ID, and quotas apply only to users.",
  },
  {
    suite: "kafka-go",
    tests: /^TestConn.test_delete_topics/,
    reason:
      "The Metadata request that creates a topic also returns its partitions, which Kafka does only for a later request.",
  },
  {
    suite: "kafka-go",
    tests: /^TestConn.*invalid_refreshTimeout$/,
    reason: "Session timeouts below Kafka's minimum of 6 s are accepted.",
  },
  {
    suite: "kafka-python",
    tests: /test_alter_(replica_log_dirs|partition_reassignments)$/,
    reason:
      "Replicas cannot move: every node stores every partition in one directory.",
  },
  {
    suite: "kafka-python",
    tests: /test_create_partitions$/,
    reason: "The test assumes the broker ID 0.",
  },
  {
    suite: "kafka-python",
    tests: /test_transactional_producer_offsets$/,
    reason:
      "The test commits the leader epoch 0. OffsetFetch returns the epoch of the topic, which never changes.",
  },
];
