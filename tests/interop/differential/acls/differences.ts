/** The decisions that are meant to differ from those of Kafka's authorizer. */

/** An intended difference. */
export interface AclDifference {
  /** A phrase of docs/reference/kafka_behavior.md that states it. */
  readonly manual: string;
  /** The names of the sets under which it may occur. */
  readonly sets: RegExp;
  /** Whether the setting "grants-only" removes the difference. */
  readonly needsOwnership?: boolean;
  /** The outcomes of each request, as "KAFKA/PROGLOG". */
  readonly outcomes: Readonly<Record<string, readonly string[]>>;
}

const WITHOUT_DENIAL = /^(?!.*: deny|denials)/;
const ON_CLUSTER = /^Cluster|only the cluster|denials of names/;

/** The intended differences. */
export const ACL_DIFFERENCES: readonly AclDifference[] = [
  {
    manual: "A user with any permission may create it",
    needsOwnership: true,
    sets: WITHOUT_DENIAL,
    outcomes: {
      "OffsetCommit of a new group": ["group/allowed", "group/topic"],
      "InitProducerId of a new ID": ["transaction/allowed"],
    },
  },
  {
    manual: "They need no ACL",
    sets: WITHOUT_DENIAL,
    outcomes: {
      "FindCoordinator of a group": ["group/allowed"],
      "FindCoordinator of a transaction": ["transaction/allowed"],
      "DescribeConfigs of a group": ["group/allowed"],
      "DescribeGroups reports DescribeConfigs": ["hidden/allowed"],
      "DescribeConfigs of the brokers": ["cluster/allowed"],
      "ListPartitionReassignments": ["cluster/allowed"],
      "ListConfigResources": ["cluster/allowed", "cluster/hidden"],
      "DescribeLogDirs": ["cluster/allowed", "cluster/hidden"],
      "ElectLeaders": ["cluster/allowed", "cluster/topic"],
    },
  },
  {
    manual: "Every client can get a producer ID",
    sets: /./,
    outcomes: {
      "InitProducerId without a transactional ID": ["cluster/allowed"],
    },
  },
  {
    manual: "It gives no access to existing topics or groups",
    sets: ON_CLUSTER,
    outcomes: {
      "ListGroups": ["allowed/hidden"],
      "ListConfigResources": ["allowed/hidden"],
      "DescribeLogDirs": ["allowed/hidden"],
      "ElectLeaders": ["allowed/topic"],
      "DeleteTopics": ["allowed/topic"],
      "OffsetForLeaderEpoch": ["allowed/topic"],
    },
  },
  {
    manual: "overrides Create on the cluster",
    sets: /denials of names/,
    outcomes: { "CreateTopics": ["allowed/topic"] },
  },
  {
    manual: "can grant only what it has",
    sets: ON_CLUSTER,
    outcomes: { "CreateAcls beyond the caller's access": ["allowed/cluster"] },
  },
  {
    manual: "can grant only what it has",
    sets: /Cluster: deny Describe$/,
    outcomes: { "CreateAcls": ["allowed/cluster"] },
  },
  {
    manual: "instead of an empty list",
    sets: /Cluster: none|no ACLs/,
    outcomes: {
      "ListGroups": ["hidden/group"],
      "ListTransactions": ["hidden/transaction"],
    },
  },
  {
    manual: "Produce reports the topic",
    sets: /^[^:]+$/,
    outcomes: { "Produce in a transaction": ["transaction/topic"] },
  },
  {
    manual: "They never include ClusterAction",
    sets: /./,
    outcomes: {
      "DescribeCluster reports ClusterAction": ["allowed/hidden"],
    },
  },
];
