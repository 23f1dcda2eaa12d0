/** The commands of the tools test, in order, and the output that each must print. */

/** The main classes of Kafka's scripts, without the prefix `kafka-`. */
export const MAIN_CLASSES: Readonly<Record<string, string>> = Object
  .fromEntries(
    Object.entries({
      "acls": "AclCommand",
      "broker-api-versions": "BrokerApiVersionsCommand",
      "client-metrics": "ClientMetricsCommand",
      "cluster": "ClusterTool",
      "configs": "ConfigCommand",
      "console-consumer": "consumer.ConsoleConsumer",
      "console-producer": "ConsoleProducer",
      "console-share-consumer": "consumer.ConsoleShareConsumer",
      "consumer-groups": "consumer.group.ConsumerGroupCommand",
      "consumer-perf-test": "ConsumerPerformance",
      "delegation-tokens": "DelegationTokenCommand",
      "delete-records": "DeleteRecordsCommand",
      "features": "FeatureCommand",
      "get-offsets": "GetOffsetShell",
      "groups": "GroupsCommand",
      "leader-election": "LeaderElectionCommand",
      "log-dirs": "LogDirsCommand",
      "metadata-quorum": "MetadataQuorumCommand",
      "producer-perf-test": "ProducerPerformance",
      "reassign-partitions": "reassign.ReassignPartitionsCommand",
      "share-consumer-perf-test": "ShareConsumerPerformance",
      "share-groups": "consumer.group.ShareGroupCommand",
      "streams-groups": "streams.StreamsGroupCommand",
      "topics": "TopicCommand",
      "transactions": "TransactionsCommand",
    }).map(([tool, name]) => [tool, `org.apache.kafka.tools.${name}`])
      .concat([["streams-application", "StreamsProtocol"]]),
  );

/** A command line, in which `@` stands for the connection options and `~` for a directory. */
type Command = readonly [line: string, output: RegExp, status?: number];

const NOTHING = /^\s*$/;

export const COMMANDS: readonly Command[] = [
  [
    "topics @ --create --topic orders",
    /Created topic orders/,
  ],
  [
    "configs @ --alter --topic orders --add-config cleanup.policy=[]",
    /Completed/,
  ],
  ["console-producer @ --topic orders --sync", NOTHING],
  ["topics @ --alter --topic orders --partitions 3", NOTHING],
  [
    "topics @ --describe --topic orders --partition-size-limit-per-response 2",
    /PartitionCount: 3\sReplicationFactor: 3\sConfigs: cleanup.policy=\n(.*Isr: \d+,\d+,\d+.*\n){3}$/,
  ],
  ["topics @ --describe --under-replicated-partitions", NOTHING],
  [
    "console-consumer @ --topic orders --group billing --from-beginning --max-messages 3",
    /^one\ntwo\nthree$/m,
  ],
  [
    "consumer-groups @ --describe --group billing",
    /billing +orders +0 +3 +3 +0/,
  ],
  [
    "consumer-groups @ --reset-offsets --group billing --topic orders:0 --shift-by -1 --execute",
    /billing +orders +0 +2/,
  ],
  ["groups @ --list", /billing +Classic +consumer/],
  ["delete-records @ --offset-json-file ~/offsets.json", /low_watermark: 1/],
  ["get-offsets @ --topic orders", /^orders:0:3\norders:1:0\norders:2:0\n$/],
  ["get-offsets @ --topic orders --time earliest-local", /^orders:0:1\n/],
  ["get-offsets @ --topic orders --time latest-tiered", NOTHING],
  [
    "configs @ --alter --topic orders --add-config retention.ms=5000",
    /Completed/,
  ],
  ["configs @ --describe --entity-type topics", /retention.ms=5000/],
  [
    "configs @ --describe --entity-type brokers --all",
    /(advertised.listeners=SSL:\/\/127.0.0.1:\d+ sensitive.*){3}/s,
  ],
  [
    "configs @ --describe --entity-type users",
    /'alice' are .*producer_byte_rate=5000.0/,
  ],
  [
    "configs @ --describe --group billing --all",
    /consumer.session.timeout.ms=45000/,
  ],
  [
    "configs @ --alter --group billing --add-config consumer.session.timeout.ms=50000",
    /Completed updating config for group billing/,
  ],
  ["configs @ --describe --group billing", /consumer.session.timeout.ms=50000/],
  [
    "configs @ --alter --user alice --add-config producer_byte_rate=1000000",
    /Completed updating config for user alice/,
  ],
  [
    "configs @ --alter --user alice --add-config SCRAM-SHA-256=[password=example]",
    /Completed updating config for user alice/,
  ],
  [
    "configs @ --describe --user alice",
    /producer_byte_rate=1000000[^]*SCRAM-SHA-256=iterations=4096/,
  ],
  [
    "configs @ --alter --client app --add-config producer_byte_rate=1",
    /only to users/,
    1,
  ],
  [
    "producer-perf-test @ --topic orders --num-records 100 --record-size 10 --throughput -1 --transactional-id perf-1",
    /^100 records sent/m,
  ],
  [
    "consumer-perf-test @ --topic orders --num-records 102 --timeout 30000",
    /, 102, /,
  ],
  [
    "transactions @ list --transactional-id-pattern perf-\\d",
    /perf-1\s.*CompleteCommit/,
  ],
  [
    "transactions @ list --transactional-id-pattern perf",
    /TransactionState\s*$/,
  ],
  [
    "transactions @ list --transactional-id-pattern (",
    /INVALID_REGULAR_EXPRESSION/,
    1,
  ],
  ["transactions @ describe --transactional-id perf-1", /CompleteCommit/],
  [
    "metadata-quorum @ describe --status",
    /HighWatermark: +[1-9].*CurrentVoters:(.*SSL:){3}/s,
  ],
  ["metadata-quorum @ describe --replication", /Leader.*Follower.*Follower/s],
  [
    "features @ describe",
    /group.version.*Level: 1.*\n.*share.version.*Level: 1.*\n.*transaction.version.*Level: 1/,
  ],
  ["features @ upgrade --feature transaction.version=2", /levels are fixed/, 1],
  ["cluster cluster-id @", /Cluster ID: \S+/],
  ["cluster list-endpoints @ --include-fenced-brokers", /(unfenced.*){3}/s],
  ["cluster unregister @ --id 1", /proglog cluster remove/, 1],
  ["broker-api-versions @", /DescribeQuorum\(55\): 0 to 2/],
  ["log-dirs @ --describe --topic-list orders", /"orders-0","size":[1-9]/],
  [
    "leader-election @ --election-type preferred --topic orders --partition 0",
    /already elected/,
  ],
  [
    "leader-election @ --election-type preferred --all-topic-partitions",
    NOTHING,
  ],
  ["reassign-partitions @ --list", /No partition reassignments found/],
  ["client-metrics @ --list", NOTHING],
  ["acls @ --list", NOTHING],
  [
    "acls @ --add --allow-principal User:app --producer --topic orders --idempotent --transactional-id pay",
    /Adding ACLs/,
  ],
  [
    "acls @ --add --allow-principal User:app --consumer --topic ord --group bill --resource-pattern-type prefixed",
    /Adding ACLs/,
  ],
  [
    "acls @ --add --allow-principal User:* --deny-principal User:guest --operation Describe --topic *",
    /Adding ACLs/,
  ],
  [
    "acls @ --add --allow-principal User:guest --deny-principal User:guest --deny-host 127.0.0.1 --topic orders",
    /the host must be "\*"/,
    1,
  ],
  ["acls @ --list --principal User:app", /^([^]*?principal=User:app){9}.*\s*$/],
  [
    "acls @ --list --topic orders --resource-pattern-type match",
    /^(?=.*name=orders,)(?=.*name=ord, patternType=PREFIXED)(?=.*name=\*,).*=DENY/s,
  ],
  [
    "acls @ --remove --force --allow-principal User:app --producer --topic orders --idempotent --transactional-id pay",
    NOTHING,
  ],
  [
    "acls @ --remove --force --topic orders --group billing --resource-pattern-type match",
    NOTHING,
  ],
  ["acls @ --list", NOTHING],
  ["delegation-tokens @ --describe", /not enabled/, 1],
  ["share-groups @ --list", NOTHING],
  ["topics @ --create --topic jobs", /Created topic jobs/],
  ["console-producer @ --topic jobs --sync", NOTHING],
  [
    "configs @ --alter --group workers --add-config share.auto.offset.reset=earliest,proglog.retry.backoff.ms=100",
    /Completed updating config for group workers/,
  ],
  [
    "configs @ --alter --group workers --add-config share.delivery.count.limit=1",
    /share.delivery.count.limit/,
    1,
  ],
  [
    "configs @ --describe --group workers",
    /^(?=.*proglog.retry.backoff.ms=100)(?=.*share.auto.offset.reset=earliest)/s,
  ],
  [
    "configs @ --alter --group workers --delete-config proglog.retry.backoff.ms",
    /Completed/,
  ],
  [
    "console-share-consumer @ --topic jobs --group workers --max-messages 3",
    /^one\ntwo\nthree$/m,
  ],
  ["share-groups @ --list", /^workers\n$/],
  ["share-groups @ --list --state", /workers +Empty/],
  ["groups @ --list", /workers +Share +share/],
  ["share-groups @ --describe --group workers", /workers +jobs +0 +3 +0\s/],
  ["share-groups @ --describe --group workers --state", /Empty +0/],
  ["share-groups @ --describe --group workers --members", /no active members/],
  [
    "share-groups @ --reset-offsets --group workers --topic jobs --to-earliest --execute",
    /workers +jobs +0 +0/,
  ],
  ["share-groups @ --describe --group workers", /workers +jobs +0 +0 +3\s/],
  [
    "console-share-consumer @ --topic jobs --group workers --max-messages 3 --reject",
    /^one\ntwo\nthree$/m,
  ],
  [
    "console-consumer @ --topic jobs.dead --partition 0 --offset earliest --max-messages 3",
    /^one\ntwo\nthree$/m,
  ],
  [
    "share-groups @ --delete-offsets --group workers --topic jobs",
    /jobs +Successful/,
  ],
  [
    "share-consumer-perf-test @ --topic jobs --group workers --num-records 3 --timeout 30000",
    /, 3, /,
  ],
  ["share-groups @ --delete --group workers", /was successful/],
  ["share-groups @ --list", NOTHING],
  ["topics @ --delete --topic jobs.*", NOTHING],
  ["streams-groups @ --list", NOTHING],
  [
    "streams-application ~/streams",
    /UnsupportedVersionException: .*streams/i,
    1,
  ],
  ["consumer-groups @ --delete --group billing", /was successful/],
  ["topics @ --delete --topic orders", NOTHING],
  ["topics @ --list", /^default\n$/],
];
