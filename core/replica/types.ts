/** The types of a replica's dependencies, options and results. */
import type { LevelVersion } from "../cluster/features/feature_levels.ts";
import type { SectionOptions } from "../cluster/sections.ts";
import type { Clock, Disk, Random, Scheduler } from "../env.ts";
import type { ProglogError } from "../errors.ts";
import type { Term } from "../ids.ts";
import type { LogWriterConfig } from "../log/log_writer.ts";
import type { TornTail } from "../log/recovery/torn_tail.ts";
import type { Attachment } from "../raft/codec.ts";
import type { RaftConfig } from "../raft/config.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { ChangeRejection } from "../raft/membership.ts";
import type { Outgoing } from "../raft/messages.ts";
import type { RaftEvent, RoleName } from "../raft/ready.ts";
import type { TransferResult } from "../raft/transfer.ts";
import type { Reserve } from "../disk/reserve.ts";
import type { FsyncPolicy } from "./fsync.ts";
import type { NodeMemory } from "./node_memory.ts";
import type { PackOptions } from "./packs/types.ts";
import type { TimeSlicer } from "../timing/time_slicer.ts";

/** The transport to the other replicas of the group. */
export interface ReplicaNetwork {
  /**
   * Sends `message` to `message.to`, or drops it. Must not block, throw or
   * modify the attachment. Use `encodeMessage` to serialize the arguments.
   */
  send(message: Outgoing, attachment: Attachment | undefined): void;
  /**
   * Sends an encoded repair message (see repair/messages.ts), with the
   * same rules as `send`.
   */
  sendRepair(to: NodeId, pieces: readonly Uint8Array[]): void;
}

/**
 * Callbacks through which a replica reports events and failures to its owner.
 */
export interface ReplicaWatcher {
  /** Called for each Raft event. */
  event(event: RaftEvent): void;
  /**
   * Called once if the replica fails, after which the node must stop. The cause
   * is a disk error or a failed assertion.
   */
  failed(cause: Error): void;
  /** Called with a warning to log. The replica continues to run. */
  warn?(
    text: string,
    cause?: Error,
    fields?: Readonly<Record<string, string>>,
  ): void;
  /** Called before recovery truncates the end of the log. */
  truncatingTail?(tail: TornTail): void;
  /**
   * Called on the leader after each retention check with the records that were
   * deleted.
   */
  recordsExpired?(expired: readonly ExpiredRecords[]): void;
}

/** A range of records that retention deleted from one log. */
export interface ExpiredRecords {
  readonly log: string;
  readonly fromOffset: number;
  /** The new start offset of the log. */
  readonly toOffset: number;
  /** The offset of the next record to be appended. */
  readonly nextOffset: number;
  /** Which limits applied: the log's own or the agent's defaults. */
  readonly by: "log" | "agent";
}

/** The facts that a member has announced about itself. */
export interface AnnouncedMember {
  readonly supportedLevel: number;
  /** The value of the member's --feature-level-pin, if it has that flag. */
  readonly pinnedLevel: number | undefined;
  readonly isDrained: boolean;
  /** Whether the member has announced its shutdown, or refuses connections. */
  readonly hasStopped: boolean;
}

/** The inputs and the observer of an upgrade of the feature level. */
export interface UpgradeOptions {
  /** The value of this node's --feature-level-pin, if it has that flag. */
  readonly pinnedLevel?: number | undefined;
  /** Returns the last announcement of a member, if one has arrived. */
  findMember(id: NodeId): AnnouncedMember | undefined;
  /** Called after this leader has raised the level. */
  onRaised(previousLevel: number, level: LevelVersion): void;
}

/**
 * The I/O, time and randomness that a replica uses. Simulators replace them.
 */
export interface ReplicaEnvironment {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

/** The rate and frequency of scrubbing. */
export interface ScrubOptions {
  readonly bytesPerSecond: number;
  /** The pause between two passes over the log. */
  readonly pauseMs: number;
}

/** The options for `Replica.open`. */
export interface ReplicaOptions extends ReplicaEnvironment, SectionOptions {
  readonly timeSlicer: TimeSlicer;
  /** The replica's own directory. It is created if it does not exist. */
  readonly directory: string;
  /** The name of the Raft group, which every message carries. */
  readonly group: string;
  /**
   * The permanent identity of the data directory, shared by all replicas in it.
   */
  readonly nodeId: NodeId;
  /**
   * Whether a log must already exist. "kept" means that the node belongs to a
   * cluster, so a missing log was lost together with the node's votes, and
   * opening fails. Defaults to "any".
   */
  readonly history?: "any" | "kept";
  /**
   * The memory budgets shared by all replicas of the node. By default the
   * replica has its own.
   */
  readonly memory?: NodeMemory;
  readonly config: LogWriterConfig;
  /**
   * The retention limits for logs that have none of their own. Undefined means
   * unlimited.
   */
  readonly retention: {
    readonly bytesMax: number | undefined;
    readonly ageMaxMs: number | undefined;
  };
  /**
   * The monitor of the minimum free disk space. By default no minimum is
   * enforced.
   */
  readonly appendGate?: {
    /**
     * The error for record appends while free space is below the minimum.
     * Commands are still accepted.
     */
    readonly error: ProglogError | undefined;
    /** Called with the size of entries that were written to the log. */
    readonly onWritten?: (bytes: number) => void;
  };
  /**
   * Preallocated space for the writes that are needed to free space on a full
   * disk. Without it they fail like any other write.
   */
  readonly reserve?: Reserve;
  readonly fsync: FsyncPolicy;
  readonly network: ReplicaNetwork;
  readonly watcher: ReplicaWatcher;
  /** Without these options, only a sole member can raise the feature level. */
  readonly upgrade?: UpgradeOptions;
  /** Reports whether the node lacks access control. A restore must not install access then. */
  readonly isInsecure?: () => boolean;
  readonly raft?: Partial<RaftConfig>;
  /**
   * Options for the background scan for damage. If omitted, the log is not
   * scrubbed.
   */
  readonly scrub?: ScrubOptions;
  /**
   * The options for packs. If omitted, this node neither writes nor installs
   * packs, and frees only segments without live records.
   */
  readonly packs?: PackOptions;
  /** The number of entry bytes between checkpoints. Defaults to 64 MiB, or more for a large state. */
  readonly checkpointBytes?: number;
  /**
   * The limit on the entries that are saved after forced elections. Defaults to
   * 256 MiB.
   */
  readonly discardedBytesMax?: number;
  /** The interval between retention checks. Defaults to 5 s. */
  readonly retentionIntervalMs?: number;
  /** The interval at which a leader checks who owns the archive. Defaults to 5 s. */
  readonly ownerCheckIntervalMs?: number;
}

/** The leadership state of the group, as last reported by Raft. */
export interface Leadership {
  /** The role of this node. */
  role: RoleName;
  leaderId: NodeId | undefined;
  term: Term;
}

/** An initial member of a new cluster. */
export interface BootstrapMember {
  readonly id: NodeId;
  readonly name: string;
  /** The peer address as "host:port". */
  readonly address: string;
}

/** The result of `Replica.bootstrap`. */
export type BootstrapResult =
  | { readonly ok: true }
  /** The log already has entries, so nothing was changed. */
  | { readonly ok: false; readonly reason: "not_empty" };

/** The outcome of a membership change. */
export type ChangeOutcome =
  | { readonly ok: true }
  | {
    readonly ok: false;
    /**
     * The reason for the failure. In addition to Raft's reasons:
     * - "lost": another leader's entry replaced it, so it did not take effect.
     * - "unknown": leadership was lost before it was committed.
     */
    readonly reason: ChangeRejection | "lost" | "unknown";
  };

/** Whether a leadership transfer was started. It may still fail later. */
export type TransferOutcome = TransferResult;

/**
 * The outcome of `Replica.transferBeforeStop`. "nobody" means that no other
 * voter is responsive, and "timed_out" that none took over within two election
 * timeouts.
 */
export type TransferBeforeStopOutcome =
  | "transferred"
  | "not_leader"
  | "nobody"
  | "timed_out";

/**
 * The read consistency levels that require a barrier. Local reads need none.
 */
export type ReadConsistency = "leader" | "linearizable";
