/**
 * The validated configuration of an agent. The CLI builds it from flags,
 * environment variables and the config file.
 */
import type { Endpoint } from "../../core/address.ts";
import type { KafkaListener } from "../../core/membership/kafka_tags.ts";
import type { AclFiles } from "../auth/authorizer_reload.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import type { LimitRule } from "../service/limits/limit_rules.ts";
import type { FsyncPolicy } from "../../core/replica/fsync.ts";
import type { StoreSettings } from "../store/types.ts";
import type { LogFormat, LogLevel } from "../telemetry/logger.ts";
import type { TableLimits } from "../../core/cluster/tables.ts";
import type { OffloadMode } from "./kafka_offload.ts";

/**
 * How the agent encrypts connections, and authenticates and authorizes callers.
 */
export type AgentSecurity =
  | {
    readonly kind: "tls";
    /**
     * The certificate presented to clients and peers that connect to this
     * agent.
     */
    readonly server: CertificateFiles;
    /** The client certificate presented when this agent connects to a peer. */
    readonly peer: CertificateFiles;
    readonly acl: AclFiles;
    /**
     * The file of bearer tokens for callers without a certificate. If
     * undefined, such callers are rejected.
     */
    readonly tokensFile?: string | undefined;
  }
  /**
   * No encryption, authentication or authorization. Allowed on loopback only.
   */
  | { readonly kind: "insecure" };

/** The address of the health and metrics server. */
export interface HttpAddress extends Endpoint {
  /**
   * The action to take if the port is in use: fail to start, or start without
   * the HTTP server.
   */
  readonly ifPortInUse: "fail" | "skip";
}

/** The options that can be changed while the agent runs. */
export type ReloadableOptions = Pick<
  AgentOptions,
  "logLevel" | "limits" | "diskFreeMinBytes"
>;

/** An address of a Kafka listener. The name defaults to the protocol, and that to the agent's. */
export type KafkaAddress =
  & Endpoint
  & Partial<Pick<KafkaListener, "name" | "protocol">>;

/** The complete configuration of an agent. */
export interface AgentOptions {
  readonly dataDirectory: string;
  /** The name of the node, which must be unique in the cluster. */
  readonly nodeName: string;
  /** The address on which gossip listens, over both TCP and UDP. */
  readonly bindAddress: Endpoint;
  /**
   * The address on which the agent accepts client calls and Raft connections.
   */
  readonly rpcAddress: Endpoint;
  /**
   * The gossip address advertised to other nodes. Defaults to `bindAddress`.
   */
  readonly advertiseAddress: Endpoint | undefined;
  /**
   * The RPC address advertised to clients and peers. Defaults to `rpcAddress`.
   * Port 0 stands for the port that the agent listens on.
   */
  readonly advertiseRpcAddress: Endpoint | undefined;
  /**
   * The address of the plain HTTP server for health and metrics. Undefined
   * disables the server.
   */
  readonly httpAddress: HttpAddress | undefined;
  /** The addresses of the Kafka listeners. By default there are none. */
  readonly kafkaAddress?: KafkaAddress | KafkaAddress[] | undefined;
  /**
   * The addresses advertised to Kafka clients. Each defaults to its listener's, with
   * the advertised RPC host if it has a wildcard host or that of `rpcAddress`.
   * Port 0 stands for the port that the agent listens on.
   */
  readonly advertiseKafkaAddress?: KafkaAddress | KafkaAddress[] | undefined;
  /**
   * The number of partitions of a topic whose creator does not choose one.
   * Defaults to 1.
   */
  readonly kafkaPartitions?: number | undefined;
  /**
   * Whether the Kafka port creates topics on first use, and serves open
   * transactions to `read_uncommitted` consumers.
   */
  readonly kafkaDefaults?: boolean | undefined;
  /** Overrides whether `kafkaDefaults` creates topics on first use. */
  readonly createsTopics?: boolean | undefined;
  /** The work that precedes the Kafka listeners of a node that replaces a Kafka broker. */
  readonly kafkaSetup?: KafkaSetup | undefined;
  /** The rack whose Kafka consumers this node serves even as a follower. */
  readonly kafkaRack?: string | undefined;
  /** When this node takes part in moving Kafka consumers off the leader. The default is "busy". */
  readonly kafkaOffload?: OffloadMode | undefined;
  /** The time after which a SASL client must authenticate again. The default is never. */
  readonly kafkaSessionLifetimeMs?: number | undefined;
  /** The longest timeout that a Kafka transaction may have. Defaults to one hour. */
  readonly transactionTimeoutMaxMs?: number | undefined;
  /** The idle time after which a transactional ID is deleted, or Infinity. */
  readonly transactionalIdExpiryMs?: number | undefined;
  /** The idle time after which a consumer group is deleted, or Infinity. */
  readonly groupExpiryMs?: number | undefined;
  /** How long the node uses access rules that no leader has confirmed, or Infinity. */
  readonly accessAgeMaxMs?: number | undefined;
  /** The number of idle transactional IDs that are not compacted, for simulators. */
  readonly recentIdsTarget?: number | undefined;
  /** The seeds to join, each as "host:port", "dns:name:port" or "srv:name". */
  readonly joinSeeds: readonly string[];
  /**
   * How long to wait for a seed to respond before the agent fails. If
   * undefined, it waits indefinitely.
   */
  readonly joinTimeoutMs: number | undefined;
  /**
   * Whether to bootstrap a new cluster immediately if the data directory is
   * empty.
   */
  readonly bootstrap: boolean;
  /**
   * The number of nodes with the same setting that must discover each other
   * before they bootstrap a cluster.
   */
  readonly bootstrapExpect: number | undefined;
  /**
   * The feature level that the cluster must not exceed while this node is a
   * member. Undefined sets no limit.
   */
  readonly featureLevelPin?: number | undefined;
  /**
   * How long a failed member stays in the cluster before it is removed.
   * Defaults to 72 hours.
   */
  readonly failedReapMs: number | undefined;
  /**
   * How long an election may be blocked before this node forces it, which may
   * lose acknowledged records. By default, only an operator forces one.
   */
  readonly forceElectionAfterMs?: number | undefined;
  /**
   * How long a member that shut down gracefully stays in the cluster before it
   * is removed. Defaults to 10 minutes.
   */
  readonly leftGraceMs: number | undefined;
  readonly security: AgentSecurity;
  /**
   * The path of an existing file that holds a 32-byte key in base64. If
   * undefined, gossip is not encrypted.
   */
  readonly gossipKeyFile: string | undefined;
  readonly fsync: FsyncPolicy;
  readonly segmentBytesMax: number;
  /**
   * Maximum age of the active segment. It is rolled once its first entry is
   * this old. If undefined, segments are rolled by size only.
   */
  readonly segmentAgeMaxMs: number | undefined;
  /**
   * The size limit of each commit log that has no limit of its own. Undefined
   * means no limit.
   */
  readonly retentionBytes: number | undefined;
  /**
   * The retention period. A sealed segment is deleted once its last entry is
   * this old. Undefined means no limit.
   */
  readonly retentionAgeMs: number | undefined;
  /**
   * The size of the segments above which the oldest are packed. The default
   * depends on whether the cluster has an archive.
   */
  readonly localBytes?: number | undefined;
  /** The memory budget. The default is the limit of the cgroup, or the machine's memory. */
  readonly memoryBudgetBytes?: number | undefined;
  /** The size of the cache of decompressed blocks of packs. It overrides the budget. */
  readonly packCacheBytes?: number | undefined;
  /** The settings with which this agent accesses the archive. */
  readonly storeSettings?: StoreSettings;
  /**
   * The rate at which segments are read to detect corruption. Zero
   * disables scrubbing.
   */
  readonly scrubBytesPerSecond: number;
  /** Raft's election timeout. It may differ between the nodes of a cluster. */
  readonly electionTimeoutMs?: number;
  /**
   * Whether producing to a log that does not exist creates it. Defaults to
   * false.
   */
  readonly autoCreate?: boolean;
  /**
   * The origins allowed to make cross-origin requests, such as
   * "https://app.example.net".
   */
  readonly corsOrigins?: readonly string[];
  /** Maximum size of a message from a client. */
  readonly messageBytesMax: number;
  /**
   * Maximum size of a record. Clients accept messages of up to 4 MiB by
   * default.
   */
  readonly recordBytesMax: number;
  /**
   * The free disk space below which appends are rejected. The default depends
   * on the size of the disk.
   */
  readonly diskFreeMinBytes?: number | undefined;
  /** The per-subject rate limits and quotas on this node. There are none by default. */
  readonly limits?: readonly LimitRule[] | undefined;
  /** Lower limits for the shared tables. Only tests and simulators set them. */
  readonly tableLimits?: Partial<TableLimits> | undefined;
  /** Replaces the file limit that bounds the connections of the RPC port, for tests. */
  readonly openFilesMax?: number | undefined;
  /**
   * The file to which denied calls and administrative calls are appended, in
   * addition to the agent's diagnostic log.
   */
  readonly auditFile: string | undefined;
  /**
   * The OTLP collector, and the fraction of calls to sample. Undefined disables
   * tracing.
   */
  readonly traces: { endpoint: string; ratio: number } | undefined;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}

/** The state that a node establishes before it opens its Kafka listeners. */
export interface KafkaSetup {
  /** Whether to grant topics, groups and transactions to the anonymous subject, once. */
  readonly grantsAnonymous: boolean;
  /** The topics to create if they are missing. */
  readonly topics: readonly DeclaredTopic[];
  /** The message to log when all listeners are open. */
  readonly readyMessage: string;
}

/** A topic that a node's configuration declares. */
export interface DeclaredTopic {
  readonly name: string;
  readonly partitionCount: number;
  /** Kafka's topic configuration, such as `cleanup.policy`. */
  readonly configs: Readonly<Record<string, string>>;
}
