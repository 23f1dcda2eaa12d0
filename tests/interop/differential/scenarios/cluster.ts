/** Scenarios for connections and the administration of the cluster. None changes the cluster. */
import { getApiName, type Message } from "../codec.ts";
import { mapLeaves } from "../normalize.ts";
import { onlyOwn, type Scenario } from "../session.ts";

const ANY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};
const SOFTWARE = {
  clientSoftwareName: "differential",
  clientSoftwareVersion: "1",
};
const UNKNOWN_NODE = 77;

/** Independent requests, by API and case. The topic "$t" has two partitions. */
const CASES: Readonly<Record<string, Readonly<Record<string, Message>>>> = {
  SaslHandshake: { "without TLS": { mechanism: "PLAIN" } },
  SaslAuthenticate: { "without a handshake": { authBytes: "\0a\0b" } },
  DescribeCluster: {
    "brokers": {},
    "authorized operations": {
      includeClusterAuthorizedOperations: true,
      includeFencedBrokers: true,
    },
    "controllers": { endpointType: 2 },
    "unknown endpoint type": { endpointType: 9 },
  },
  FindCoordinator: {
    "group": { key: "$g", coordinatorKeys: ["$g", "$h"] },
    "transaction": { keyType: 1, key: "$x", coordinatorKeys: "$x" },
    "empty key": { key: "", coordinatorKeys: "" },
    "unknown key type": { keyType: 9, key: "$g", coordinatorKeys: "$g" },
  },
  DescribeLogDirs: {
    "known and unknown": {
      topics: [
        { topic: "$t", partitions: [0, 9] },
        { topic: "$no", partitions: 0 },
      ],
    },
    "no topics": { topics: [] },
  },
  DescribeAcls: { "all": ANY_ACL },
  DeleteAcls: {
    "one topic": { filters: { ...ANY_ACL, resourceNameFilter: "$a" } },
  },
  CreateAcls: {
    "one topic": {
      creations: {
        resourceType: 2,
        resourceName: "$a",
        principal: "User:a",
        host: "*",
        operation: 3,
        permissionType: 3,
      },
    },
  },
  AlterReplicaLogDirs: {
    "unknown directory": {
      dirs: { path: "/$no", topics: { name: "$t", partitions: 0 } },
    },
  },
  CreateDelegationToken: {
    "disabled": { ownerPrincipalType: null, ownerPrincipalName: null },
  },
  RenewDelegationToken: { "disabled": {} },
  ExpireDelegationToken: { "disabled": {} },
  DescribeDelegationToken: { "disabled": { owners: null } },
  ElectLeaders: {
    "preferred": {
      topicPartitions: [
        { topic: "$t", partitions: [0, 9] },
        { topic: "$no", partitions: 0 },
      ],
    },
    "unclean": {
      electionType: 1,
      topicPartitions: { topic: "$t", partitions: 0 },
    },
  },
  AlterPartitionReassignments: {
    "cancel": { topics: { name: "$t", partitions: {} } },
    "unknown broker": {
      topics: { name: "$t", partitions: { replicas: UNKNOWN_NODE } },
    },
    "unknown topic": { topics: { name: "$no", partitions: {} } },
  },
  ListPartitionReassignments: {
    "all": {},
    "one topic": { topics: { name: "$t", partitionIndexes: [0, 9] } },
  },
  DescribeQuorum: {
    "metadata log": {
      topics: { topicName: "__cluster_metadata", partitions: {} },
    },
    "unknown topic": { topics: { topicName: "$no", partitions: {} } },
  },
  UpdateFeatures: {
    "unknown feature": {
      featureUpdates: { feature: "$no", maxVersionLevel: 1 },
    },
  },
  UnregisterBroker: { "unknown broker": { brokerId: UNKNOWN_NODE } },
  UnregisterController: {
    "unknown controller": { controllerId: UNKNOWN_NODE },
  },
  AddRaftVoter: {
    "another cluster": { clusterId: "$no", voterId: UNKNOWN_NODE },
  },
  RemoveRaftVoter: {
    "another cluster": { clusterId: "$no", voterId: UNKNOWN_NODE },
  },
  WriteTxnMarkers: {
    "unknown topic": {
      markers: { topics: { name: "$no", partitionIndexes: 0 } },
    },
  },
  ...Object.fromEntries(
    [
      "ShareGroupHeartbeat",
      "ShareFetch",
      "ShareAcknowledge",
      "AlterShareGroupOffsets",
      "DeleteShareGroupOffsets",
      "InitializeShareGroupState",
      "ReadShareGroupState",
      "WriteShareGroupState",
      "DeleteShareGroupState",
      "ReadShareGroupStateSummary",
      "StreamsGroupHeartbeat",
      "StreamsGroupTopologyDescriptionUpdate",
    ]
      .map((api) => [api, { "empty request": {} }]),
  ),
  ShareGroupDescribe: { "unknown group": { groupIds: "$no" } },
  StreamsGroupDescribe: { "unknown group": { groupIds: "$no" } },
  DescribeShareGroupOffsets: {
    "unknown group": { groups: { groupId: "$no" } },
  },
  DescribeTopicPartitions: {
    "known and unknown": {
      topics: [{ name: "$t" }, { name: "$no" }, { name: "a b" }],
    },
    "first page": { topics: { name: "$t" }, responsePartitionLimit: 1 },
    "second page": {
      topics: { name: "$t" },
      cursor: { topicName: "$t", partitionIndex: 1 },
    },
    "cursor of another topic": {
      topics: { name: "$t" },
      cursor: { topicName: "$no" },
    },
  },
};

/** The scenarios for the cluster. */
export const CLUSTER_SCENARIOS: readonly Scenario[] = [
  ...Object.entries(CASES).map(([api, cases]): Scenario => ({
    name: api,
    apis: [api],
    async run(session) {
      if (JSON.stringify(cases).includes('"$t"')) {
        await session.createTopic("$t", 2);
      }
      for (const [name, body] of Object.entries(cases)) {
        await session.check(
          api,
          name,
          body,
          api === "DescribeQuorum" ? { adjust: hideLogPositions } : {},
        );
      }
    },
  })),
  {
    name: "versions",
    apis: ["ApiVersions"],
    async run(session) {
      const adjust = ({ apiKeys }: Message) => {
        for (const entry of apiKeys) {
          entry.apiKey = getApiName(session.schemas, entry.apiKey);
        }
      };
      await session.check("ApiVersions", "valid", SOFTWARE, { adjust });
      if (session.version("ApiVersions") < 3) return;
      await session.check(
        "ApiVersions",
        "invalid software name",
        { ...SOFTWARE, clientSoftwareName: "a b" },
        { adjust },
      );
    },
  },
  {
    name: "resources with settings",
    apis: ["ListConfigResources"],
    async run(session) {
      await session.createTopic("$t");
      for (const type of [2, 16, 32, 99]) {
        await session.check("ListConfigResources", `type ${type}`, {
          resourceTypes: type,
        }, onlyOwn("configResources", "resourceName"));
      }
    },
  },
];

/** Hides the values of DescribeQuorum that depend on the history and the addresses of a cluster. */
function hideLogPositions(response: Message): void {
  const fields = ["leaderEpoch", "highWatermark", "logEndOffset", "port"];
  Object.assign(
    response,
    mapLeaves(
      response,
      (value, field) => fields.includes(field) && value > 0 ? "<set>" : value,
    ),
  );
}
