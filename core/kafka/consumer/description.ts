/** The description of a group of the consumer protocol. */

/** Some partitions of one topic. */
export interface TopicPartitions {
  readonly topicId: number;
  readonly partitions: readonly number[];
}

/** Some partitions of one topic, with the name under which they were assigned. */
export interface NamedPartitions extends TopicPartitions {
  readonly topic: string;
}

/** The topics that a member asks for. */
export interface Subscription {
  /** Distinct topic names in ascending order. */
  readonly topicNames: readonly string[];
  /** A regular expression, or empty if there is none. */
  readonly topicRegex: string;
}

/** A member in a `ConsumerGroupDetails`. */
export interface ConsumerDescription extends Subscription {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly memberEpoch: number;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rackId: string | undefined;
  /** Whether the member uses JoinGroup and SyncGroup. */
  readonly isClassic: boolean;
  readonly assignment: readonly NamedPartitions[];
  readonly target: readonly NamedPartitions[];
}

/** The part of a group's description that only the consumer protocol has. */
export interface ConsumerGroupDetails {
  readonly groupEpoch: number;
  /** The group epoch for which the targets were computed. */
  readonly assignmentEpoch: number;
  /** The members, in the order of `GroupDescription.members`. */
  readonly members: readonly ConsumerDescription[];
}
