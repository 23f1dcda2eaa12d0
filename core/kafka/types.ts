/** The requests, responses and states of Kafka's classic consumer group protocol. */
import type { StoredMember } from "../cluster/groups/consumer_group_types.ts";
import type { ProglogError } from "../errors.ts";
import type { ConsumerGroupDetails } from "./consumer/description.ts";

/** The state of a group, by its Kafka name. */
export type GroupState =
  | "Empty"
  | "PreparingRebalance"
  | "CompletingRebalance"
  | "Assigning" // consumer protocol: the targets are out of date
  | "Reconciling" // consumer protocol: a member has not reached its target
  | "Stable";

/** The reason why a group rejects a request. */
export type GroupError =
  | "coordinator_full" // the coordinator has no room for another group or member
  | "coordinator_loading" // the client must retry on the same connection
  | "coordinator_not_available" // a store failed, or a member cannot grow yet
  | "fenced_instance_id" // another member has taken over the instance ID
  | "fenced_member_epoch" // the member must give up its partitions and join again
  | "group_not_found" // the group does not exist, or uses the other protocol
  | "group_too_large" // too many members, or too much metadata
  | "illegal_generation"
  | "inconsistent_protocol" // no protocol is common to all members
  | "invalid_regex"
  | "invalid_session_timeout"
  | "member_id_required" // the client must join again with the returned ID
  | "not_coordinator"
  | "rebalance_in_progress"
  | "stale_member_epoch"
  | "topic_denied" // the caller may not consume a topic that it names
  | "unknown_member"
  | "unreleased_instance_id" // a running member has the instance ID
  | "unsupported_version";

/** The identity that a request claims. */
export interface MemberIdentity {
  /** The ID that the group issued. Empty if the client has none. */
  readonly memberId: string;
  /** The name of a static member, which survives restarts of the client. */
  readonly instanceId: string | undefined;
}

/** A member's claim to belong to a generation. */
export interface MemberClaim extends MemberIdentity {
  /** The generation ID or member epoch, or -1 for a client that is not a member. */
  readonly generationId: number;
}

/** The properties of a commit that a group of the consumer protocol checks. */
export interface CommitScope {
  readonly offsets?: readonly {
    readonly topic: string;
    readonly partition: number;
  }[];
  /** Whether the version of the request has member epochs. Undefined unless it is an OffsetCommit. */
  readonly hasMemberEpoch?: boolean | undefined;
}

/** An assignment strategy that a member supports, and its input from that member. */
export interface Protocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** A request to join the next generation. */
export interface JoinRequest extends MemberIdentity {
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  /** The kind of group, such as "consumer" or "connect". */
  readonly protocolType: string;
  /** The supported protocols, in order of preference. */
  readonly protocols: readonly Protocol[];
  /** Whether a new dynamic member must first obtain its ID (JoinGroup 4). */
  readonly requiresMemberId: boolean;
  /** Whether the client can lead without computing assignments (JoinGroup 9). */
  readonly canSkipAssignment: boolean;
  /** The authenticated subject of the client, if any. */
  readonly subject?: string;
  /** Reports whether the coordinator may assign a topic to the client. By default it may. */
  readonly mayConsume?: (topic: string) => boolean;
}

/** A member as the group's leader sees it. */
export type JoinedMember = Pick<StoredMember, "id" | "instanceId" | "metadata">;

/** The generation that a member has joined. */
export interface Joined {
  readonly ok: true;
  readonly memberId: string;
  readonly generationId: number;
  readonly protocolType: string;
  readonly protocolName: string;
  readonly leaderId: string;
  /** Whether the leader must keep the current assignments. */
  readonly skipsAssignment: boolean;
  /** All members if the recipient is the leader, and otherwise none. */
  readonly members: readonly JoinedMember[];
}

/** A rejected request. */
export interface Rejected {
  readonly ok: false;
  readonly error: GroupError;
  /** The issued ID, if the error is `member_id_required`. */
  readonly memberId?: string;
  /** An explanation for the client, if the error alone does not name the cause. */
  readonly message?: string;
  /** The error of the store, if its failure caused the rejection. */
  readonly cause?: ProglogError;
}

/** The response to a `JoinRequest`. */
export type JoinResponse = Joined | Rejected;

/** A request for a member's assignment. The leader's request carries all of them. */
export interface SyncRequest extends MemberClaim {
  readonly protocolType: string | undefined;
  readonly protocolName: string | undefined;
  readonly assignments: readonly {
    readonly memberId: string;
    readonly assignment: Uint8Array;
  }[];
}

/** A member's assignment in a stored generation. */
export interface Synced {
  readonly ok: true;
  readonly protocolType: string;
  readonly protocolName: string;
  readonly assignment: Uint8Array;
}

/** The response to a `SyncRequest`. */
export type SyncResponse = Synced | Rejected;

/** The current state and members of a group. */
export interface GroupDescription {
  readonly state: GroupState;
  readonly protocolType: string;
  readonly protocolName: string;
  readonly members: readonly StoredMember[];
  /** The epochs and targets of a share group or a group of the consumer protocol. Absent for a classic group. */
  readonly consumer?: ConsumerGroupDetails;
}

/** The protocol of a group, by its Kafka name. */
export type GroupType = "classic" | "consumer" | "share";

/** Returns the protocol of a group. */
export function getGroupType(
  { consumer, protocolType }: Pick<
    GroupDescription,
    "consumer" | "protocolType"
  >,
): GroupType {
  if (consumer === undefined) return "classic";
  return protocolType === "share" ? "share" : "consumer";
}
