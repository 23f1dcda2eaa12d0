/**
 * The interface through which administrative operations inspect and control the
 * agent's process. net/agent implements it. The field names of the status types
 * match the messages in admin.proto.
 */
import type { Command } from "../../../core/cluster/replicated_state.ts";
import type {
  ArchiveReport,
  VerifyArchiveOptions,
} from "../../../core/archive/types.ts";
import type { StorageState } from "../../../core/cluster/storage/storage_state.ts";
import type { Histogram } from "../../../core/collections/histogram.ts";
import type { DamagedRange } from "../../../core/log/damage.ts";
import type { PassStatus } from "../../../core/replica/tasks/passes.ts";
import type {
  ArchiveAddress,
  ObjectStore,
} from "../../../core/object_store.ts";
import type {
  AcceptLossOptions,
  LostRecords,
} from "../../../core/replica/packs/types.ts";
import type {
  DiscardedEntries,
  EventLoopStatus,
  EvictionBound,
  KafkaStatus,
  MemoryBudget,
  RateSample as RateSampleMessage,
  TableUsage,
} from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type {
  ClaimArchiveResponse,
  ForkArchiveResponse,
  ResetBackupResponse,
  StorageStatus,
} from "../../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";

/** The process that runs a node. Tests may leave out the optional parts. */
export interface AgentProcess {
  /** The version of the program. */
  readonly version: string;
  readonly status: () => NodeStatus | Promise<NodeStatus>;
  readonly logLines?: LogLines;
  /** Returns the samples of the past hour, oldest first. */
  readonly rates?: () => readonly RateSample[];
  readonly drain?: NodeDrain;
  readonly storage?: NodeStorage;
}

/** A node's access to the storage state and to archives. */
export interface NodeStorage {
  readonly state: StorageState;
  /** The folder of the cluster in the archive. */
  readonly prefix: string;
  /** Returns the command that requests an erasure. It runs on the leader. */
  createEraseCommand(): Command;
  /** Makes an address that of the cluster's archive. It runs on the leader. */
  enable(address: ArchiveAddress): Promise<void>;
  /** Replaces the address of the archive if `checkCopy` resolves. Packing waits for it. */
  changeAddress(
    address: ArchiveAddress,
    checkCopy: () => Promise<void>,
  ): Promise<void>;
  /** Resolves to the problems of a copy of the archive that the archive does not have. */
  verifyCopy(
    options: Pick<VerifyArchiveOptions, "store" | "pause">,
  ): Promise<ArchiveReport["problems"]>;
  /** Reports whether a store honours conditional writes. */
  probeConditionalWrites(store: ObjectStore): Promise<boolean>;
  /** Continues under a new prefix if another cluster may own this one. */
  fork(): Promise<Fields<ForkArchiveResponse>>;
  /** Declares that no other cluster uses the prefix. */
  claim(
    options: { readonly dryRun: boolean },
  ): Promise<Fields<ClaimArchiveResponse>>;
  /** Deletes the restore points and the entries in the archive. */
  resetBackup(
    options: { readonly dryRun: boolean },
  ): Promise<Fields<ResetBackupResponse>>;
  /** Gives up the records of packs that no node can read, and resolves to them. */
  acceptLoss(options: AcceptLossOptions): Promise<LostRecords[]>;
  /** Returns the normalized form of an address. Throws `invalid_argument`. */
  parseAddress(address: ArchiveAddress): ArchiveAddress;
  /** Opens a store whose requests fail quickly. The caller must close it. */
  openForProbe(
    address: ArchiveAddress,
    onWarning: (message: string) => void,
  ): ObjectStore;
  /**
   * Checks the cluster's archive. Rejects if there is none, if it cannot be
   * accessed, or if another check is running on this node.
   */
  verify(
    options: Pick<VerifyArchiveOptions, "deep" | "pause" | "onProgress"> & {
      readonly signal: AbortSignal;
    },
  ): Promise<ArchiveReport>;
}

/** The status of one node. */
export interface NodeStatus {
  readonly nodeName: string;
  readonly version: string;
  readonly uptimeMs: number;
  /** The configured fsync policy. */
  readonly fsync: string;
  /** Whether the node serves TLS. */
  readonly tls: boolean;
  readonly memoryBytes: number;
  readonly dataDirectory: string;
  readonly diskFreeBytes: number;
  /** The readiness checks that are failing. */
  readonly failedChecks: readonly { name: string; problem: string }[];
  /** The earliest expiry of the node's certificates. 0 without TLS. */
  readonly certificateEndsMs: number;
  readonly caEndsMs?: number;
  /** The SHA-256 fingerprint of the CA of the peer certificate, or "" if it is unknown. */
  readonly peerCaFingerprint?: string;
  readonly settingDigests?: Readonly<Record<string, string>>;
  readonly logs: readonly LogStatus[];
  readonly storage?: Fields<StorageStatus> | undefined;
  readonly tables?: readonly Fields<TableUsage>[];
  readonly evictionBounds?: readonly Fields<EvictionBound>[];
  readonly memoryBudget?: Fields<MemoryBudget>;
  readonly eventLoop?: Fields<EventLoopStatus>;
  readonly kafka?: Fields<KafkaStatus> | undefined;
}

/** The status of a named log on one node. */
export interface LogStatus {
  readonly name: string;
  readonly lowestOffset: number;
  readonly nextOffset: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly segmentCount: number;
  readonly sizeBytes: number;
  /** The reason why appends are rejected. Empty if they are accepted. */
  readonly appendBlocked: string;
  /** The damaged ranges on this node. */
  readonly damage: readonly DamagedRange[];
  /**
   * A description of the replicated state that this node cannot read because of
   * damaged entries. Empty if there is none.
   */
  readonly atRisk: string;
  /** The last complete pass of each long task that this node runs. */
  readonly passes: readonly PassStatus[];
  /** The amount of entries that were saved after forced elections, if any. */
  readonly discarded?: Fields<DiscardedEntries> | undefined;
  /** The append time of the oldest record. 0 if it is unknown. */
  readonly oldestRecordMs: number;
  /** How long this node has known the current leader. 0 without a leader. */
  readonly ledForMs: number;
  /** The metrics of the log on this node. */
  readonly measures: LogMeasures;
}

/** The counters and histograms of a log since the node started. */
export interface LogMeasures {
  /** The number of records in each entry that this node proposed. */
  readonly batchRecords: Histogram;
  readonly commitSeconds: Histogram;
  readonly syncSeconds: Histogram;
  readonly writtenBytes: number;
  readonly readBytes: number;
}

/** The activity of a node in an interval of a few seconds. A latency without samples is 0. */
export type RateSample = Plain<RateSampleMessage>;

/** The recent diagnostic output of the process, and its logging level. */
export interface LogLines {
  /** The logging level. Setting an unknown one throws `invalid_argument`. */
  level: string;
  /** Returns the recent lines, oldest first. */
  recent(): readonly {
    readonly timeMs: number;
    readonly message: string;
    /** The fields of the line, as JSON. */
    readonly fields: string;
  }[];
}

/** Prepares a node for a temporary stop. */
export interface NodeDrain {
  /**
   * Starts draining. Returns true if the node is still the leader because no
   * other node can take over.
   */
  begin(): Promise<boolean>;
  /** Returns the node to service. */
  end(): Promise<void>;
}
