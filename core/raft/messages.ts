/**
 * The messages that Raft nodes exchange. `Message` is an incoming message.
 * `Outgoing` is a message that Raft asks the runtime (the code that embeds
 * Raft) to send; it refers to entries and snapshot data by position, and the
 * runtime attaches the bytes.
 *
 * These types are part of the released API, so their field names and values are
 * fixed.
 */
import type { LogIndex, LogPoint, Term } from "../ids.ts";
import type { Configuration, NodeId } from "./configuration.ts";

/** The fields common to all messages. */
export interface Envelope {
  /** The name of the Raft group. A node may host replicas of several groups. */
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  /**
   * The sender's term or, in a pre-vote, the term in which it would campaign.
   */
  readonly term: Term;
}

/** The index and term of a candidate's last entry. */
interface VoteRequestFields extends Envelope {
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
}

/** The state of a node that has no leader (see blocked_election.ts). */
export interface VoterReport {
  /** The last entry of its log. */
  readonly last: LogPoint;
  /** Whether it may have lost entries that it acknowledged. */
  readonly isDoubtful: boolean;
  /** Whether it can campaign. */
  readonly canLead: boolean;
  /** If it authorizes a forced election, the last entry that the winner must reach. */
  readonly forcedLast?: LogPoint;
}

/** Asks whether the receiver would vote for the sender in the next term. */
export interface PreVoteRequest extends VoteRequestFields {
  readonly kind: "pre_vote_request";
  /** The state of the sender. */
  readonly report?: VoterReport;
}

/** Requests a vote (RequestVote in the Raft paper). */
export interface VoteRequest extends VoteRequestFields {
  readonly kind: "vote_request";
  /**
   * Why the election started. With "transfer" the leader requested it, so
   * recent contact with the leader does not prevent a vote.
   */
  readonly cause: "timeout" | "transfer";
}

/**
 * A response to a candidate. "doubtful" is a vote granted by a node that may
 * have lost acknowledged entries (see lost_entries.ts).
 */
export type Vote = "granted" | "refused" | "doubtful";

/** The response to a vote or pre-vote request. */
export interface VoteResponse extends Envelope {
  readonly kind: "pre_vote_response" | "vote_response";
  readonly vote: Vote;
  /** The state of the sender. Only a pre-vote response has it. */
  readonly report?: VoterReport;
  /**
   * Set if the voter is doubtful, and its vote counts because the election is forced.
   * A pre-vote response has neither this field nor the next.
   */
  readonly isDoubtExpired?: true;
  /** The forced elections that the voter knows, if any. */
  readonly forcedElections?: readonly ForcedElection[];
}

/**
 * An election that may have lost committed entries (see forced_elections.ts).
 */
export interface ForcedElection {
  readonly term: Term;
  /** The last entry that the winner had. */
  readonly last: LogPoint;
}

/** An entry received from the leader: its metadata and its raw log bytes. */
export type ReceivedEntry =
  & { readonly index: LogIndex; readonly term: Term; readonly raw: Uint8Array }
  & (
    | { readonly kind: "data" | "noop" }
    | { readonly kind: "configuration"; readonly configuration: Configuration }
  );

/** The fields common to incoming and outgoing appends. */
interface AppendHeader extends Envelope {
  readonly kind: "append";
  /**
   * The index of the entry that precedes the new ones. It and `prevTerm` are 0
   * at the beginning of the log.
   */
  readonly prevIndex: LogIndex;
  readonly prevTerm: Term;
  readonly commitIndex: LogIndex;
}

/**
 * Carries consecutive entries starting at `prevIndex + 1` (AppendEntries in the
 * Raft paper). A probe may carry none.
 */
export interface Append extends AppendHeader {
  readonly entries: readonly ReceivedEntry[];
}

/**
 * An outgoing append. The runtime attaches the raw bytes of the entries in
 * `range`.
 */
export interface OutgoingAppend extends AppendHeader {
  /** The inclusive range of entries to attach, or undefined for none. */
  readonly range:
    | { readonly from: LogIndex; readonly to: LogIndex }
    | undefined;
  /**
   * The delivery mode. "in_order" uses the ordered connection. "beside" means
   * out of band, bypassing earlier appends to that node that may be stalled.
   */
  readonly way: "in_order" | "beside";
}

/** The fields common to a follower's responses. */
interface FollowerResponse extends Envelope {
  /**
   * The follower's preference for commit notifications. It is "later" if no
   * caller on the follower is waiting for a commit, so that the leader may
   * defer commit notifications.
   */
  readonly commitNews?: "later";
}

/**
 * Acknowledges that the follower's log matches the leader's, and is durable, up
 * to `matchIndex`.
 */
export interface AppendAccepted extends FollowerResponse {
  readonly kind: "append_accepted";
  readonly matchIndex: LogIndex;
}

/**
 * Reports that the follower's entry at `prevIndex` is missing or has a
 * different term.
 */
export interface AppendRejected extends Envelope {
  readonly kind: "append_rejected";
  readonly prevIndex: LogIndex;
  /** The follower's last index at or below `prevIndex` that could match. */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}

/**
 * The state of a node's storage. Runtimes exchange it in heartbeats and their
 * responses. Raft ignores it.
 */
export interface StorageReport {
  /**
   * The state of the disk. With "low", client records are rejected. With
   * "full", a write has failed.
   */
  readonly space: "ok" | "low" | "full";
  /**
   * The index of the last entry that the sender has compacted, or the last
   * index of a damaged range that no peer can repair.
   */
  readonly baseIndex: LogIndex;
  /**
   * Whether the sender is missing records: the entries up to `baseIndex`, which
   * it no longer has, hold records that have not been deleted.
   */
  readonly hasMissingRecords: boolean;
  /** The state of the sender's packs. It is absent if the sender has no use for any. */
  readonly packs?: PackReport;
}

/** The state of a node's packs, the files that hold the records of old entries. */
export interface PackReport {
  /** The name of the sender's manifest, or "" if it has none. */
  readonly manifestName: string;
  /** The last entry that the manifest covers. */
  readonly manifestIndex: LogIndex;
  /** The last entry that the manifest staged for a snapshot covers, or 0. */
  readonly stagedIndex: LogIndex;
  /** The last entry that the sender wants to be packed, or 0. */
  readonly wantedIndex: LogIndex;
  /** The last erasure request that is complete on the sender, or 0. */
  readonly erasedIndex: LogIndex;
  /** Whether the sender is making progress in installing a newer manifest. */
  readonly isAdopting: boolean;
  /** Whether a majority of the voters has the manifest. Only a leader sets it. */
  readonly isOnMajority: boolean;
  /** Set while the sender serves a backup file that compaction could overtake. */
  readonly isServingBackup?: true;
  /**
   * "failing" if the sender is a leader that cannot use the archive, and "ok" if
   * it is a follower of such a leader and can.
   */
  readonly archiveAccess?: "failing" | "ok" | undefined;
  /** Set if the cluster has an archive, and a member has a weak fsync policy. */
  readonly sync?: SyncReport | undefined;
  /** Set if the sender's segments exceed their limit, and it can install manifests. */
  readonly pressure?: SegmentPressure | undefined;
  /**
   * Whether the sender may belong to a copy of the cluster that owns the archive. A
   * leader reports on the cluster, and a follower on its own directory.
   */
  readonly origin?: "confirmed" | "suspected" | undefined;
}

/** The size of a node's segments, from which the leader derives the rate of appends. */
export interface SegmentPressure {
  readonly segmentBytes: number;
  /** The size to which packing reduces the segments. */
  readonly limitBytes: number;
  /** The size below which the throttle aims to keep them. */
  readonly ceilingBytes: number;
}

/** A leader's request to sync the log, or a follower's progress. */
export interface SyncReport {
  /**
   * From a leader, the last entry that followers should sync. From a follower,
   * the last committed entry that it has synced.
   */
  readonly index: LogIndex;
  /** Whether the sender acknowledges entries before it syncs them. */
  readonly isDeferred: boolean;
}

/**
 * Asserts leadership, advances the follower's commit index, and confirms reads.
 */
export interface Heartbeat extends Envelope {
  readonly kind: "heartbeat";
  readonly storage?: StorageReport;
  /** The forced elections, if any, until the receiver has responded in this term. */
  readonly forcedElections?: readonly ForcedElection[];
  /** The leader's commit index, capped at `matchIndex`. */
  readonly commitIndex: LogIndex;
  /**
   * The last index that the receiver has acknowledged, or 0 if the leader has
   * compacted that entry.
   */
  readonly matchIndex: LogIndex;
  readonly matchTerm: Term;
  /** The index of the leader's last entry. */
  readonly lastIndex: LogIndex;
  /**
   * The heartbeat round. A response that echoes it proves that the sender was
   * still the leader in that round.
   */
  readonly round: number;
}

/** A follower's response to a heartbeat. */
export interface HeartbeatResponse extends FollowerResponse {
  readonly kind: "heartbeat_response";
  readonly storage?: StorageReport;
  /** The round of the heartbeat, or 0 if this message is unsolicited. */
  readonly round: number;
  /** The index of the sender's last entry. */
  readonly lastIndex: LogIndex;
  /**
   * Whether the sender still has ("kept") or no longer has ("lost") the entries
   * that it acknowledged, up to the heartbeat's `matchIndex`.
   */
  readonly acknowledged: "kept" | "lost";
}

/** The fields common to incoming and outgoing snapshot chunks. */
interface SnapshotHeader extends Envelope {
  readonly kind: "snapshot";
  readonly start: LogPoint;
  readonly configuration: Configuration;
  /** The byte position of the chunk within the snapshot data. */
  readonly position: number;
}

/**
 * One chunk of a snapshot (InstallSnapshot in the Raft paper). The receiver
 * restarts its log after `start`.
 */
export interface Snapshot extends SnapshotHeader {
  readonly stateSizeBytes: number;
  /**
   * The CRC-32 of the entire snapshot data, which also distinguishes the chunks
   * of different snapshots.
   */
  readonly stateChecksum: number;
  readonly chunk: Uint8Array;
}

/**
 * An outgoing snapshot chunk. The runtime attaches up to `chunkBytesMax` bytes
 * of the state as of `start`.
 */
export interface OutgoingSnapshot extends SnapshotHeader {
  readonly chunkBytesMax: number;
}

/**
 * Reports that the follower has buffered the first `position` bytes of a
 * snapshot. They are not durable yet.
 */
export interface SnapshotResponse extends Envelope {
  readonly kind: "snapshot_response";
  readonly startIndex: LogIndex;
  readonly position: number;
}

/** Instructs the target of a leadership transfer to campaign immediately. */
export interface TimeoutNow extends Envelope {
  readonly kind: "timeout_now";
}

/** Asks the leader for a read index on behalf of a follower. */
export interface ReadRequest extends Envelope {
  readonly kind: "read_request";
  readonly context: number;
}

/**
 * The response to a `ReadRequest`, with the index that the follower must apply
 * before it serves the read.
 */
export interface ReadResponse extends Envelope {
  readonly kind: "read_response";
  readonly context: number;
  readonly index: LogIndex;
}

type MessageWithoutPayload =
  | PreVoteRequest
  | VoteRequest
  | VoteResponse
  | AppendAccepted
  | AppendRejected
  | Heartbeat
  | HeartbeatResponse
  | SnapshotResponse
  | TimeoutNow
  | ReadRequest
  | ReadResponse;

/** An incoming message. */
export type Message = MessageWithoutPayload | Append | Snapshot;
/** A message for the runtime to send. */
export type Outgoing =
  | MessageWithoutPayload
  | OutgoingAppend
  | OutgoingSnapshot;

/** A message that only the leader of its term sends. */
export type LeaderMessage = Append | Heartbeat | Snapshot;

/** Reports whether only a leader can have sent `message`. */
export function isFromLeader(message: Message): message is LeaderMessage {
  return message.kind === "append" || message.kind === "heartbeat" ||
    message.kind === "snapshot";
}
