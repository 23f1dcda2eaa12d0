/** Scenarios for topics and settings. */
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import { onlyOwn, type Scenario, type Session } from "../session.ts";

/** The scenarios for topics. */
export const TOPIC_SCENARIOS: readonly Scenario[] = [
  { name: "metadata", apis: ["Metadata"], run: metadata },
  {
    name: "first use",
    apis: ["Metadata"],
    dependsOnDefaults: true,
    run: firstUse,
  },
  { name: "topic creation", apis: ["CreateTopics"], run: creation },
  {
    name: "growth and deletion",
    apis: ["CreatePartitions", "DeleteTopics"],
    run: growthAndDeletion,
  },
  {
    name: "describing settings",
    apis: ["DescribeConfigs"],
    dependsOnDefaults: true,
    run: describeSettings,
  },
  {
    name: "changing settings",
    apis: ["DescribeConfigs", "AlterConfigs", "IncrementalAlterConfigs"],
    run: alterSettings,
  },
];

const INT64_MAX = "9223372036854775807";
const TOPIC = { resourceType: 2, resourceName: "$t" };

/** Valid and invalid values of topic settings. */
const SETTINGS = {
  "unknown": ["1"],
  "retention.ms": [null, "x", "0", "1", "-2", " 1000 ", "+1000", INT64_MAX],
  "retention.bytes": ["0", "-2", INT64_MAX],
  "cleanup.policy": ["", "compact, delete", "Compact", "delete,delete"],
  "max.message.bytes": ["0", "20971520", "2147483647"],
  "delete.retention.ms": ["0", INT64_MAX],
  "min.compaction.lag.ms": [INT64_MAX],
  "max.compaction.lag.ms": ["1"],
  "min.cleanable.dirty.ratio": ["1e-3", ".01", "2"],
  "preallocate": ["True"],
  "segment.bytes": ["100"],
  "segment.ms": ["0"],
  "min.insync.replicas": ["0"],
  "compression.type": ["none", "zstd"],
};

async function metadata(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  const version = session.version("Metadata");
  const check = (name: string, topics: Message, rest = {}) =>
    session.check("Metadata", name, {
      topics,
      allowAutoTopicCreation: false,
      ...rest,
    });
  await check("known", { name: "$t" });
  await check(
    "authorized operations",
    { name: "$t" },
    {
      includeTopicAuthorizedOperations: true,
      includeClusterAuthorizedOperations: true,
    },
  );
  await check("duplicate", [{ name: "$t" }, { name: "$t" }]);
  await check("invalid name", [{ name: "a b" }, { name: "" }]);
  await session.check(
    "Metadata",
    "all",
    { topics: version === 0 ? [] : null },
    onlyOwn("topics", "name"),
  );
  if (version >= 1) await check("none", []);
  if (version >= 4) await check("unknown", { name: "$no" });
  if (version < 12) return;
  await check("by ID", { name: null, topicId: "$t" });
  await check("by ID, empty name", { topicId: "$t" });
  await check("unknown ID", { name: null, topicId: "$no" });
}

async function firstUse(session: Session): Promise<void> {
  await session.check("Metadata", "first use", { topics: { name: "$new" } });
  // Kafka creates the topic in the background.
  if (session.createsTopics) await session.awaitTopic("$new");
  await session.check("Metadata", "after first use", {
    topics: { name: "$new" },
  });
}

async function creation(session: Session): Promise<void> {
  await session.createTopic("$a.b");
  const topic = { name: "$v", numPartitions: 1, replicationFactor: 1 };
  // DescribeConfigs compares the defaults, so only explicit settings are compared here.
  const adjust = ({ topics }: Message) => {
    for (const topic of topics) {
      topic.configs &&= topic.configs.filter(({ configSource }: Message) =>
        configSource === 1
      );
    }
  };
  const validate = (name: string, fields: Message) =>
    session.check(
      "CreateTopics",
      name,
      { validateOnly: true, topics: { ...topic, ...fields } },
      { adjust },
    );
  for (
    const name of [
      "$a.b",
      "$a_b",
      "",
      ".",
      "..",
      ".$",
      "-$",
      "__$",
      "$..x.",
      "$A.B",
      "$/x",
      "$a.b-0",
      "$é",
    ]
  ) await validate(`name ${name}`, { name });
  for (const length of [249, 250]) {
    await validate(`name of ${length} bytes`, { name: "x".repeat(length) });
  }
  for (const numPartitions of [-2, -1, 0, 2000]) {
    await validate(`${numPartitions} partitions`, { numPartitions });
  }
  for (const replicationFactor of [-2, -1, 0, 5]) {
    await validate(`${replicationFactor} replicas`, { replicationFactor });
  }
  const assigned = { numPartitions: -1, replicationFactor: -1 };
  const assignments = { brokerIds: session.brokerId };
  await validate("assignment", { ...assigned, assignments });
  await validate("assignment and count", { assignments });
  await validate("assignment to an unknown broker", {
    ...assigned,
    assignments: { brokerIds: 77 },
  });
  for (const [name, values] of Object.entries(SETTINGS)) {
    for (const value of values) {
      await validate(`${name}=${value}`, { configs: { name, value } });
    }
  }
  await session.check("CreateTopics", "duplicate", { topics: [topic, topic] });
  await session.check(
    "CreateTopics",
    "new and existing",
    { topics: [topic, { ...topic, name: "$a.b" }] },
    { adjust },
  );
  await session.awaitTopic("$v");
}

async function growthAndDeletion(session: Session): Promise<void> {
  await session.createTopic("$t", 2);
  const topic = { name: "$t", count: 3, assignments: null };
  const grow = (name: string, topics: Message, rest = {}) =>
    session.check("CreatePartitions", name, { topics, timeoutMs, ...rest });
  await grow("unknown topic", { ...topic, name: "$no" });
  await grow("validation", topic, { validateOnly: true });
  await grow(
    "assignment to an unknown broker",
    { ...topic, assignments: { brokerIds: 77 } },
    { validateOnly: true },
  );
  await grow("duplicate", [topic, topic]);
  for (const count of [-1, 1, 2, 3]) {
    await grow(`count ${count}`, { ...topic, count });
  }
  await session.awaitMetadata();
  await session.check("Metadata", "after growth", { topics: { name: "$t" } });
  const remove = (name: string, ...topicNames: string[]) =>
    session.check("DeleteTopics", name, {
      topicNames,
      topics: topicNames.map((name) => ({ name })),
      timeoutMs,
    });
  await remove("known and unknown", "$t", "$no", "a b");
  await remove("already deleted", "$t");
  await session.createTopic("$d");
  await remove("duplicate", "$d", "$d");
  if (session.version("DeleteTopics") < 6) return;
  await session.createTopic("$i");
  const cases = {
    "unknown ID": { topicId: "$no" },
    "neither name nor ID": {},
    "name and ID": { name: "$no", topicId: "$no" },
    "by ID": { topicId: "$i" },
  };
  for (const [name, topics] of Object.entries(cases)) {
    await session.check("DeleteTopics", name, { topics, timeoutMs });
  }
}

async function describeSettings(session: Session): Promise<void> {
  await session.createTopic("$t");
  const check = (name: string, resource: Message, rest = {}) =>
    session.check("DescribeConfigs", name, {
      resources: { ...TOPIC, configurationKeys: null, ...resource },
      ...rest,
    });
  await check("topic", {});
  await check("topic, empty list", { configurationKeys: [] });
  await check(
    "synonyms",
    { configurationKeys: ["retention.ms", "unknown"] },
    { includeSynonyms: true, includeDocumentation: true },
  );
  await check("unknown topic", { resourceName: "$no" });
  await check("invalid name", { resourceName: "a b" });
  await check("broker", {
    resourceType: 4,
    resourceName: String(session.brokerId),
    configurationKeys: [
      "num.partitions",
      "message.max.bytes",
      "log.retention.ms",
      "log.retention.hours",
      "num.io.threads",
      "default.replication.factor",
      "offsets.retention.minutes",
      "transactional.id.expiration.ms",
      "delete.topic.enable",
      "auto.create.topics.enable",
      "log.cleanup.policy",
    ],
  });
  await check("broker defaults", {
    resourceType: 4,
    resourceName: "",
    configurationKeys: "num.partitions",
  });
  await check("group", {
    resourceType: 32,
    resourceName: "$g",
    configurationKeys: [
      "consumer.session.timeout.ms",
      "share.session.timeout.ms",
      "consumer.heartbeat.interval.ms",
    ],
  });
}

async function alterSettings(session: Session): Promise<void> {
  await session.createTopic("$t");
  const describe = async (name: string) => {
    await session.awaitMetadata();
    await session.check("DescribeConfigs", name, {
      resources: {
        ...TOPIC,
        configurationKeys: ["cleanup.policy", "retention.bytes", "segment.ms"],
      },
    });
  };
  const configs = { name: "retention.bytes", value: "5000" };
  const changes = {
    "append": { name: "cleanup.policy", configOperation: 2, value: "compact" },
    "subtract": { name: "cleanup.policy", configOperation: 3, value: "delete" },
    "append to a number": { ...configs, configOperation: 2 },
    "delete an unknown setting": {
      name: "unknown",
      configOperation: 1,
      value: null,
    },
    "set": { name: "retention.bytes", value: INT64_MAX },
    "no settings": [],
  };
  for (const [name, configs] of Object.entries(changes)) {
    await session.check("IncrementalAlterConfigs", name, {
      resources: { ...TOPIC, configs },
    });
  }
  await describe("after changes");
  await session.check("AlterConfigs", "replace", {
    resources: { ...TOPIC, configs: { name: "segment.ms", value: "9000" } },
  });
  const validated = {
    "valid": { ...TOPIC, configs },
    "unknown topic": { ...TOPIC, resourceName: "$no", configs },
    "unknown setting": { ...TOPIC, configs: { name: "unknown", value: "1" } },
    "null value": { ...TOPIC, configs: { ...configs, value: null } },
    "duplicate setting": { ...TOPIC, configs: [configs, configs] },
    "unknown resource type": { ...TOPIC, resourceType: 99 },
    "broker": {
      resourceType: 4,
      configs: { name: "min.insync.replicas", value: "1" },
    },
  };
  for (const api of ["AlterConfigs", "IncrementalAlterConfigs"]) {
    for (const [name, resources] of Object.entries(validated)) {
      await session.check(api, name, { resources, validateOnly: true });
    }
  }
  await describe("after replacement");
}
