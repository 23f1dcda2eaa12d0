/** The input and output of the assignors. */

/** Partition indexes by topic. */
export type Assignment = ReadonlyMap<string, readonly number[]>;

/** A member of a group, as an assignor sees it. */
export interface AssignorMember {
  readonly id: string;
  /** The ID of a static member. Empty, null or undefined for other members. */
  readonly instanceId?: string | null | undefined;
  /**
   * The subscribed topics. A collection that several members share is read only
   * once, so members with the same regular expression should share one.
   */
  readonly topics: readonly string[] | ReadonlySet<string>;
  /** The member's part of the previous target assignment. */
  readonly current: Assignment;
}

/** A topic that has subscribers, with the result of the assignor. */
export interface AssignedTopic {
  readonly name: string;
  /** The index of the member that owns each partition, or `NO_OWNER`. */
  readonly owners: number[];
}

/** The owner of a partition that is not assigned yet. */
export const NO_OWNER = -1;

/** A set of topics that have the same subscribers. */
export interface TopicPool {
  readonly topics: AssignedTopic[];
  /** The indexes of the subscribed members, in ascending order. */
  readonly subscribers: readonly number[];
}
