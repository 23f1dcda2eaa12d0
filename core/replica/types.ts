/**
 * What a replica is given and what it shows: the world as interfaces, its
 * settings, and the values of its public operations. No behaviour.
 */
import type { Feature, MemberSupport } from "../cluster/feature_levels.ts";
import type { SectionOptions } from "../cluster/sections.ts";
import type { Clock, Disk, Random, Scheduler } from "../env.ts";
import type { ProglogError } from "../errors.ts";
import type { Term } from "../ids.ts";
import type { LogWriterConfig } from "../log/log_writer.ts";
import type { Attachment } from "../raft/codec.ts";
import type { RaftConfig } from "../raft/config.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { ChangeRefusal } from "../raft/membership.ts";
import type { Outgoing } from "../raft/messages.ts";
import type { RaftEvent, RoleName } from "../raft/ready.ts";
import type { TransferResult } from "../raft/transfer.ts";
import type { Reserve } from "../reserve.ts";
import type { FsyncPolicy } from "./fsync.ts";
import type { NodeMemory } from "./node_memory.ts";
import type { ScrubOptions } from "./repair/scrubber.ts";

/** The way to the other replicas of the log. */
export interface ReplicaNetwork {
  /**
   * Sends `message` to `message.to`, or drops it: never blocks, never throws.
   * `encodeMessage` makes bytes of the two; the attachment may not be changed.
   */
  send(message: Outgoing, attachment: Attachment | undefined): void;
  /** As `send`, for a message beside Raft's (repair/entry_messages.ts). */
  sendBeside(to: NodeId, pieces: readonly Uint8Array[]): void;
}

/** Events for the owner of a replica: for log lines, and to end with it. */
export interface ReplicaWatcher {
  event(event: RaftEvent): void;
  /**
   * Called once: the replica can go on no more, its node must end. A
   * ProglogError of the disk, or a broken assertion.
   */
  failed(cause: Error): void;
  /** Something is not as it should be, and the replica goes on: a log line. */
  noticed?(
    text: string,
    cause?: Error,
    fields?: Readonly<Record<string, string>>,
  ): void;
  /** Logs begin later, by their limits; told once a look, by who leads. */
  forgot?(forgotten: readonly Forgotten[]): void;
}

/** What retention took of a log. */
export interface Forgotten {
  readonly log: string;
  readonly fromOffset: number;
  /** Where it begins now. */
  readonly toOffset: number;
  /** Of the next record. */
  readonly nextOffset: number;
  /** Whose limits it was by. */
  readonly by: "log" | "agent";
}

/** Connects the feature gate to the rest of the node. */
export interface FeatureGateOptions {
  /** Returns what gossip says about a node; undefined if it does not know the node. */
  announced(id: NodeId): Omit<MemberSupport, "name"> | undefined;
  /** Called after this leader has raised the level. */
  onRaised(feature: Feature): void;
}

export interface ReplicaEnvironment {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

export interface ReplicaOptions extends ReplicaEnvironment, SectionOptions {
  /** For this replica alone; made if it is not there. */
  readonly directory: string;
  /** The name of its group, which is in every message. */
  readonly group: string;
  /** Identity of the data directory: the same for all its replicas, for good. */
  readonly nodeId: NodeId;
  /**
   * "kept": the directory belongs to a cluster, so that a log which is not there
   * was lost, and with it the votes of this node. Default "any".
   */
  readonly history?: "any" | "kept";
  /** Shared by all replicas of the node; default is one for this replica alone. */
  readonly memory?: NodeMemory;
  readonly config: LogWriterConfig;
  /** For logs that have no limits of their own; undefined for no limit. */
  readonly retention: {
    readonly bytesMax: number | undefined;
    readonly ageMaxMs: number | undefined;
  };
  /** Watches the space that is kept free of records; by default there is none. */
  readonly keptRoom?: {
    /** Why records are rejected while commands are still accepted. */
    readonly refusal: ProglogError | undefined;
    /** Called with the size of entries that were written to the log. */
    readonly onWritten?: (bytes: number) => void;
  };
  /** Space for the writes that free a full disk. Without it they fail like any other. */
  readonly reserve?: Reserve;
  readonly fsync: FsyncPolicy;
  readonly network: ReplicaNetwork;
  readonly watcher: ReplicaWatcher;
  /** Without it, the feature levels of the other members are unknown. */
  readonly featureGate?: FeatureGateOptions;
  readonly raft?: Partial<RaftConfig>;
  /** The log is read again and again for damage; not where this is undefined. */
  readonly scrub?: ScrubOptions;
  /** Bytes of entries between two checkpoints; default 64 MiB. */
  readonly checkpointBytes?: number;
  /** How often it looks for room to give back; default 5 s. */
  readonly retentionEveryMs?: number;
}

/** The leader of the group, as of the last Ready. */
export interface Leadership {
  /** Of this node. */
  role: RoleName;
  leaderId: NodeId | undefined;
  term: Term;
}

/** A founder of a cluster. */
export interface BootstrapMember {
  readonly id: NodeId;
  readonly name: string;
  /** "host:port" for peers. */
  readonly address: string;
}

export type BootstrapResult =
  | { readonly ok: true }
  /** There is a log, or a term, already: nothing was changed. */
  | { readonly ok: false; readonly reason: "not_empty" };

/** Resolved when the change is committed, or is known not to be. */
export type ChangeOutcome =
  | { readonly ok: true }
  | {
    readonly ok: false;
    /**
     * "lost": another leader's entry took its place, it did not happen.
     * "unknown": leadership was lost before it was committed.
     * "too_old": the new member does not support the feature level.
     */
    readonly reason: ChangeRefusal | "lost" | "unknown" | "too_old";
  };

/** Resolved when the transfer has begun, not when it has ended. */
export type TransferOutcome = TransferResult;

/**
 * "nobody": no other voter is heard. "timed_out": those that are did not take
 * over in two election timeouts.
 */
export type TransferBeforeStopOutcome =
  | "transferred"
  | "not_leader"
  | "nobody"
  | "timed_out";

/** How fresh a read is to be; "local" needs no barrier. */
export type FreshRead = "leader" | "linearizable";
