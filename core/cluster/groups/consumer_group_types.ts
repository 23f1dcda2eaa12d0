/** The replicated state of a Kafka consumer group. */
import type { LogId } from "../../ids.ts";

/** A member of a generation. */
export interface StoredMember {
  readonly id: string;
  /** The ID of a static member, or undefined for a dynamic one. */
  readonly instanceId?: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  /** The member's opaque metadata for the generation's protocol. */
  readonly metadata: Uint8Array;
  /** The opaque assignment that the group's leader computed for the member. */
  readonly assignment: Uint8Array;
}

/** The outcome of a rebalance. A generation without members is an empty group. */
export interface Generation {
  readonly id: number;
  readonly protocolType: string;
  readonly protocolName: string;
  /**
   * The ID of the member that computed the assignments, or `COORDINATOR_LEADER_ID`
   * in a group of the consumer protocol. Empty if there are none yet.
   */
  readonly leaderId: string;
  readonly members: readonly StoredMember[];
}

/** The fields of a group that never change. */
export interface GroupIdentity {
  readonly id: string;
  /** The name of the cursors that hold the group's offsets. */
  readonly cursorName: string;
  /** The subject that created the group, or empty if it is unknown. */
  readonly owner: string;
}

/** The parts of a committed offset that a cursor cannot hold. */
export interface OffsetDetails {
  /** The committed offset if it is negative, and otherwise 0. */
  readonly negativeOffset: number;
  readonly metadata: string;
}

/** A consumer group. */
export interface StoredGroup extends GroupIdentity {
  /** The latest generation. Undefined if the group has only committed offsets. */
  readonly generation?: Generation | undefined;
  /** The time of the last change, or 0 if there has been none since a restore. */
  readonly activeMs: number;
  /** The logs on which the group has a cursor. */
  readonly offsets: ReadonlyMap<LogId, OffsetDetails>;
}

/** The position of a group in one log. */
export interface CommittedOffset {
  readonly logId: LogId;
  /** Any safe integer. It need not be an offset of the log. */
  readonly offset: number;
  /** Text that the client stores with the offset. */
  readonly metadata: string;
}
