/** A model of a Kafka broker for a copy. It also has settings, groups and hidden topics. */
import { encodeSubscription } from "../../../../../core/kafka/consumer_protocol.ts";
import { KAFKA_ERROR } from "../../../../../net/protocol/kafka/error_codes.ts";
import { KafkaSource } from "../../../../support/kafka_source.ts";

const DEFAULTS = { "cleanup.policy": "delete", "retention.ms": "-1" };

/** A `KafkaClient` that serves all requests of a copy. */
export class ModelSource extends KafkaSource {
  /** The settings of each topic that differ from the defaults. */
  readonly configs = new Map();
  /** The settings of the groups that have any. */
  readonly groupConfigs = new Map();
  /** The offsets of each group, by "TOPIC/PARTITION". */
  readonly groups = new Map<string, Map<string, number>>();
  /** The metadata of all offsets of a group, if it has any. */
  readonly metadata = new Map<string, string>();
  /** The leader epoch of all offsets of a group, if they have one. */
  readonly epochs = new Map<string, number>();
  /** The topics that the client may not describe. */
  readonly hidden = new Set<string>();
  /** The groups that are listed, but whose offsets the client may not read. */
  readonly deniedGroups = new Set<string>();
  /** The groups that have yet to commit for the first time, and so are not listed. */
  readonly futureGroups = new Set<string>();
  /** The topics to which the members of each group subscribe. */
  readonly subscriptions = new Map<string, string[]>();
  groupType = "consumer";
  /** The protocol of all groups: "classic" or "consumer". */
  groupProtocol = "classic";
  groupState = "Empty";
  describesBrokers = true;
  partitionBytes = 0;

  override async fetchMetadata() {
    const metadata = await super.fetchMetadata();
    for (const name of this.hidden) metadata.topics.delete(name);
    return { ...metadata, brokers: new Map([[1, {}]]) };
  }

  override async send(api, request, options) {
    switch (api.name) {
      case "DescribeConfigs":
        return { results: request.resources.map((it) => this.#describe(it)) };
      case "ListConfigResources":
        return {
          resources: [...this.groupConfigs.keys()].map((resourceName) => (
            { resourceName }
          )),
        };
      case "DescribeLogDirs":
        return { results: this.describesBrokers ? [this.#listFiles()] : [] };
      case "ListGroups": {
        const groups = [...this.groups.keys()].filter((it) =>
          !this.futureGroups.has(it)
        ).map((groupId) => ({
          groupId,
          protocolType: this.groupType,
          groupState: this.groupState,
          groupType: this.groupProtocol,
        }));
        return { errorCode: 0, groups };
      }
      case "DescribeGroups":
      case "ConsumerGroupDescribe":
        return {
          groups: request.groupIds.map((it) => this.#describeGroup(api, it)),
        };
      case "DescribeShareGroupOffsets":
        return {
          groups: request.groups.map(({ groupId }) => {
            const names = this.subscriptions.get(groupId) ?? [];
            return { groupId, topics: names.map((name) => ({ name })) };
          }),
        };
      case "OffsetFetch":
        return { groups: request.groups.map((it) => this.#listOffsets(it)) };
      case "OffsetForLeaderEpoch":
        return { topics: request.topics.map((it) => this.#listEpochEnds(it)) };
      default:
        return await super.send(api, request, options);
    }
  }

  #describe({ resourceType, resourceName }) {
    const isGroup = resourceType === 32;
    const values = isGroup
      ? this.groupConfigs.get(resourceName)
      : { ...DEFAULTS, ...this.configs.get(resourceName) };
    const configs = Object.entries(values).map(([name, value]) => (
      { name, value, configSource: isGroup ? 8 : 1 }
    ));
    return { resourceName, errorCode: 0, configs };
  }

  #listEpochEnds({ name, partitions }) {
    const toRow = ({ partitionIndex, leaderEpoch }) => {
      const { errorCode, epochEnds } =
        this.topics.get(name).partitions[partitionIndex];
      return {
        partitionIndex,
        errorCode,
        endOffset: epochEnds.get(leaderEpoch) ?? -1,
      };
    };
    return { name, partitions: partitions.map(toRow) };
  }

  #listFiles() {
    const topics = [...this.topics].map(([name, { partitions }]) => ({
      name,
      partitions: partitions.map((_, partitionIndex) => (
        { partitionIndex, sizeBytes: this.partitionBytes }
      )),
    }));
    return { logDir: "/var/lib/kafka", topics };
  }

  /** Each protocol of groups has its own request. */
  #describeGroup(api, groupId) {
    const isClassic = this.groupProtocol === "classic";
    if (isClassic !== (api.name === "DescribeGroups")) {
      return { groupId, groupState: "Dead", members: [] };
    }
    const topics = this.subscriptions.get(groupId) ?? [];
    const topicPartitions = topics.map((topicName) => ({ topicName }));
    const member = isClassic
      ? { metadata: encodeSubscription({ topics }) }
      : { subscribedTopicNames: [], assignment: { topicPartitions } };
    return { groupId, groupState: this.groupState, members: [member] };
  }

  #listOffsets({ groupId }) {
    if (this.deniedGroups.has(groupId)) {
      const errorCode = KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED;
      return { groupId, errorCode, topics: [] };
    }
    const topics = [...this.groups.get(groupId)].map(
      ([key, committedOffset]) => {
        const [name, partition] = key.split("/");
        const partitionIndex = Number(partition);
        return {
          name,
          partitions: [{
            partitionIndex,
            committedOffset,
            committedLeaderEpoch: this.epochs.get(groupId) ?? -1,
            metadata: this.metadata.get(groupId),
            errorCode: 0,
          }],
        };
      },
    );
    return { groupId, errorCode: 0, topics };
  }
}
