/** The decisions that are meant to differ from those of Kafka's authorizer. */

/** An intended difference. */
export interface AclDifference {
  /** A phrase of docs/kafka.md that states it. */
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
    manual: "may create a group or transactional ID",
    needsOwnership: true,
    sets: WITHOUT_DENIAL,
    outcomes: {
      "OffsetCommit of a new group": ["group/allowed", "group/topic"],
      "InitProducerId of a new ID": ["transaction/allowed"],
    },
  },
  {
    manual: "These requests need no ACL",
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
    manual: "IdempotentWrite has no effect",
    sets: /./,
    outcomes: {
      "InitProducerId without a transactional ID": ["cluster/allowed"],
    },
  },
  {
    manual:
      "An ACL on the cluster gives no access to existing topics or groups",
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
    manual: "can grant only access that it has",
    sets: ON_CLUSTER,
    outcomes: { "CreateAcls beyond the caller's access": ["allowed/cluster"] },
  },
  {
    manual: "can grant only access that it has",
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
    manual: "Authorized operations never include",
    sets: /./,
    outcomes: {
      "DescribeGroups reports AlterConfigs": ["allowed/hidden"],
      "DescribeCluster reports ClusterAction": ["allowed/hidden"],
    },
  },
];
