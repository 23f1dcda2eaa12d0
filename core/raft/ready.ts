/**
 * The work that Raft hands to its runtime, the code that embeds it. The runtime
 * processes each `Ready` in this order:
 *
 * 1. Write `persist` to the log and the state file, so that the log view shows
 *    it.
 * 2. Send `sendNow`. Appends read the entries that were just written.
 * 3. Sync. When this and every earlier `persist` is durable, call `persisted`
 *    with `number` and send `sendAfterPersist`. One sync may cover several
 *    batches.
 * 4. Apply the entries up to `committedIndex`, call `applied`, and complete
 *    `readStates`. Applied state that is saved to disk must record its index,
 *    which must be durable in the log. A restart resumes there
 *    (`appliedIndex`).
 *
 * Even without `persist`, `sendAfterPersist` must wait for earlier writes.
 */
import type { LogIndex, LogPoint, Term } from "../ids.ts";
import type { Configuration, NodeId } from "./configuration.ts";
import type { ForcedElection, Outgoing, ReceivedEntry } from "./messages.ts";

/**
 * Whether the log holds every entry that this node has acknowledged ("whole"),
 * or may have lost some ("doubtful").
 */
export type LogIntegrity = "whole" | "doubtful";

/**
 * The state that must be durable before any message that depends on it is sent.
 */
export interface HardState {
  /** The latest term that this node has seen. */
  readonly term: Term;
  /** The candidate that this node voted for in `term`, if any. */
  readonly votedFor: NodeId | undefined;
  /**
   * The integrity of the log: whether this node may have lost acknowledged
   * entries. The field name is fixed by the released API.
   */
  readonly memory: LogIntegrity;
  /** The latest elections that may have lost committed entries, if any. */
  readonly forcedElections?: readonly ForcedElection[];
}

/**
 * The content of a proposed entry. Raft returns the same object in
 * `Ready.persist`.
 */
export interface Proposal {
  /** The size of the entry in the log, used for flow control. */
  readonly sizeBytes: number;
}

/** An entry to append to the log. */
export type PersistEntry<P extends Proposal = Proposal> =
  & { readonly index: LogIndex; readonly term: Term }
  & (
    | { readonly kind: "data"; readonly proposal: P }
    | { readonly kind: "noop" }
    | { readonly kind: "configuration"; readonly configuration: Configuration }
    /** An entry from the leader's log, to be written unchanged. */
    | {
      readonly kind: "raw";
      readonly raw: Uint8Array;
      /** The entry object from the received message. */
      readonly received: ReceivedEntry;
    }
  );

/**
 * An instruction to install a snapshot: discard the log and restart it after
 * `start`.
 */
export interface Reset {
  readonly start: LogPoint;
  readonly configuration: Configuration;
  /** The chunks of the snapshot data, in order. */
  readonly state: readonly Uint8Array[];
}

/**
 * The changes to persist, in this order: hard state, reset, truncation,
 * entries.
 */
export interface Persist<P extends Proposal = Proposal> {
  readonly hardState: HardState | undefined;
  /**
   * Set if the reset or truncation discards entries that may have been committed.
   * The runtime should first save a copy of its entries from this index on. The
   * index may be that of the log's start point, whose entry is already gone.
   */
  readonly saveFrom?: LogIndex;
  readonly reset: Reset | undefined;
  /** The index of the first entry to remove, if the log must be truncated. */
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly PersistEntry<P>[];
}

/**
 * The result of `Raft.readIndex`. On success, the entries up to `index` include
 * every write acknowledged before the read began.
 */
export type ReadState =
  | { readonly ok: true; readonly context: number; readonly index: LogIndex }
  | {
    readonly ok: false;
    readonly context: number;
    readonly reason: "leader_lost";
  };

/**
 * A notable change of state, for the runtime and for logging. The kinds are
 * part of the released API.
 */
export type RaftEvent =
  | {
    readonly kind: "role_changed";
    readonly role: RoleName;
    readonly term: Term;
    /**
     * The members that were absent, if this node was elected with doubtful votes.
     * It may lack committed entries that they have.
     */
    readonly forcedWithout?: readonly NodeId[];
  }
  | {
    readonly kind: "leader_changed";
    readonly leaderId: NodeId | undefined;
    /** The term of the change. A later one may have begun when the event is handled. */
    readonly term: Term;
  }
  | {
    readonly kind: "stepped_down";
    readonly reason:
      | "higher_term"
      | "quorum_lost"
      | "disk_stalled"
      | "write_failed"
      | "removed";
    /**
     * Set with "quorum_lost" if the quorum was reachable but repeatedly late.
     */
    readonly isLate?: true;
  }
  | {
    readonly kind: "configuration_changed";
    readonly index: LogIndex;
    readonly configuration: Configuration;
  }
  | { readonly kind: "configuration_committed"; readonly index: LogIndex }
  | { readonly kind: "truncated"; readonly from: LogIndex }
  | { readonly kind: "reset"; readonly start: LogPoint }
  | { readonly kind: "transfer_failed"; readonly to: NodeId }
  /** This node lost entries that it had acknowledged. */
  | {
    readonly kind: "forgot";
    readonly acknowledged: LogIndex;
    readonly lastIndex: LogIndex;
  }
  /** This node has caught up with the leader and votes normally again. */
  | { readonly kind: "caught_up"; readonly index: LogIndex }
  /**
   * A follower lost acknowledged entries, and this leader is replicating them
   * again.
   */
  | {
    readonly kind: "follower_forgot";
    readonly id: NodeId;
    readonly acknowledged: LogIndex;
    readonly lastIndex: LogIndex;
  }
  | {
    readonly kind: "message_ignored";
    readonly from: NodeId;
    readonly reason:
      | "other_group"
      | "later_version"
      | "other_node"
      | "unknown_member"
      | "term_jump"
      | "two_leaders"
      | "bad_state"
      | "beyond_log";
  };

/** The role of a node. Learners are followers. */
export type RoleName = "follower" | "pre_candidate" | "candidate" | "leader";

/**
 * A batch of work for the runtime: state to persist, messages to send and
 * entries to apply.
 */
export interface Ready<P extends Proposal = Proposal> {
  /** The sequence number of this batch, starting at 1. */
  readonly number: number;
  /** The changes to write, if any. */
  readonly persist: Persist<P> | undefined;
  /** Messages that may be sent before the writes are durable. */
  readonly sendNow: readonly Outgoing[];
  /** Messages that must wait until all writes so far are durable. */
  readonly sendAfterPersist: readonly Outgoing[];
  /**
   * The commit index. Entries up to it may be applied and served to readers.
   */
  readonly committedIndex: LogIndex;
  readonly events: readonly RaftEvent[];
  readonly readStates: readonly ReadState[];
}

/**
 * Returns the reason why a leader stepped down, distinguishing a late quorum
 * from a lost one.
 */
export function getStepDownReason(
  { reason, isLate }: Extract<RaftEvent, { kind: "stepped_down" }>,
): typeof reason | "quorum_late" {
  return isLate ? "quorum_late" : reason;
}
