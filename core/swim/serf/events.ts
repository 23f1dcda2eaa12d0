/** Defines the events that a gossip node emits. */
import type { Endpoint } from "../../address.ts";
import type { KeyOperation } from "../wire/serf_keys.ts";
import type { Tags } from "../wire/tags.ts";

/**
 * The status of a member. A "leaving" member has announced its departure, a
 * "left" member has departed gracefully, and a "failed" member has stopped
 * responding.
 */
export type MemberStatus = "alive" | "leaving" | "left" | "failed";

/** A snapshot of one member of the cluster. */
export interface MemberView {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  readonly tags: Tags;
  readonly status: MemberStatus;
  /** The time of the last status change, on the node's monotonic clock. */
  readonly sinceMs: number;
}

/** A change in the membership of the cluster. */
export interface MemberEvent {
  readonly kind:
    | "member_join"
    | "member_update"
    | "member_leave"
    | "member_failed"
    /**
     * The member was removed from the list, because it timed out or was pruned.
     */
    | "member_reap";
  readonly member: MemberView;
}

/** Any event of a gossip node. */
export type GossipEvent =
  | MemberEvent
  | {
    /**
     * Two live nodes have the same name. `isOurs` is true if it is this node's
     * name.
     */
    readonly kind: "name_conflict";
    readonly name: string;
    readonly isOurs: boolean;
    readonly known: Endpoint;
    readonly claimed: Endpoint;
    /**
     * "same" if both nodes also have the same identity, so that one is a copy
     * of the other.
     */
    readonly identity: "same" | "other";
  }
  | {
    readonly kind: "user_event";
    readonly name: string;
    readonly payload: Uint8Array;
    readonly lamportTime: number;
  }
  | { readonly kind: "query"; readonly query: ReceivedQuery }
  | {
    /**
     * An internal Serf query about encryption keys. The node responds to it
     * automatically.
     */
    readonly kind: "key_query";
    readonly operation: KeyOperation;
    readonly query: ReceivedQuery;
  }
  | {
    readonly kind: "query_response" | "query_ack";
    readonly id: number;
    readonly from: string;
    readonly payload: Uint8Array;
  }
  | { readonly kind: "query_done"; readonly id: number }
  | {
    /**
     * An attempt to join through one address has finished. `failure` is
     * undefined on success.
     */
    readonly kind: "join_attempt";
    readonly to: Endpoint;
    readonly failure: string | undefined;
  }
  /** The graceful leave is complete, and the node can be stopped. */
  | { readonly kind: "left" }
  /** A diagnostic message for the log. It requires no action. */
  | { readonly kind: "notice"; readonly text: string };

/** A query from a member, to which this node may respond until `deadlineMs`. */
export interface ReceivedQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly from: string;
  readonly id: number;
  readonly lamportTime: number;
  readonly replyTo: Endpoint;
  readonly relayFactor: number;
  readonly deadlineMs: number;
}
