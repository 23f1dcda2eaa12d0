/** The requests, responses and states of Kafka's consumer protocol (KIP-848). */
import type { MemberIdentity, Rejected } from "../types.ts";
import type {
  NamedPartitions,
  Subscription,
  TopicPartitions,
} from "./description.ts";

export type * from "./description.ts";

/** The member epoch with which a client joins. */
export const JOIN_EPOCH = 0;
/** The member epoch of a static member that has stopped and keeps its partitions. */
export const STATIC_LEAVE_EPOCH = -2;

/** A topic that exists. */
export interface TopicInfo {
  /** The ID of the first log. A recreated topic has another one. */
  readonly id: number;
  readonly partitionCount: number;
}

/** Returns a topic by its name, or undefined if it does not exist. */
export type TopicFinder = (name: string) => TopicInfo | undefined;

/**
 * The new topics of members, in ascending order. The keys are the members' settings
 * objects, so a member whose settings have changed since is not affected.
 */
export type RefreshedTopics = ReadonlyMap<Subscription, readonly string[]>;

/** A ConsumerGroupHeartbeat request. An undefined field is unchanged. */
export interface HeartbeatRequest extends MemberIdentity {
  readonly memberEpoch: number;
  readonly subject: string;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rackId?: string | undefined;
  readonly rebalanceTimeoutMs?: number | undefined;
  readonly topicNames?: readonly string[] | undefined;
  readonly topicRegex?: string | undefined;
  /**
   * The names that the subscription selects and that the subject may consume. They
   * need not exist. The default is `topicNames`.
   */
  readonly topics?: readonly string[] | undefined;
  /** The `topics` of other members, if those of this member have changed. */
  readonly refreshed?: RefreshedTopics | undefined;
  readonly assignor?: string | undefined;
  /** The partitions that the member is consuming. */
  readonly owned?: readonly TopicPartitions[] | undefined;
}

/** An accepted heartbeat. */
export interface HeartbeatAccepted {
  readonly ok: true;
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly heartbeatIntervalMs: number;
  /** All partitions that the member may consume, or undefined if they are unchanged. */
  readonly assignment: readonly NamedPartitions[] | undefined;
}

/** The response to a `HeartbeatRequest`. */
export type HeartbeatResponse = HeartbeatAccepted | Rejected;

/** The timing of the members, which the coordinator chooses in this protocol. */
export interface ConsumerTiming {
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
}
