/**
 * What an agent can be told: the typed form of its flags, checked and complete.
 * The command line makes it (cli/commands/agent/agent_options.ts), tests write it by hand.
 */
import type { Endpoint } from "../../core/address.ts";
import type { AclFiles } from "../auth/authorizer_reload.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import type { LimitRule } from "../service/limits/limit_rules.ts";
import type { FsyncPolicy } from "../../core/replica/fsync.ts";
import type { LogFormat, LogLevel } from "../telemetry/logger.ts";

export type AgentSecurity =
  | {
    readonly kind: "tls";
    /** Shown to clients and peers that dial this agent. */
    readonly server: CertificateFiles;
    /** Shown to peers that this agent dials. */
    readonly peer: CertificateFiles;
    readonly acl: AclFiles;
    /** Callers without a certificate show one of its tokens; undefined: refused. */
    readonly tokensFile?: string | undefined;
  }
  /** No encryption, no identities, everything permitted: loopback only. */
  | { readonly kind: "insecure" };

export interface HttpAddress extends Endpoint {
  /** What happens where another process has the port. */
  readonly ifTaken: "fail" | "go_without";
}

/** What can be changed while an agent runs. */
export type LiveOptions = Pick<
  AgentOptions,
  "logLevel" | "limits" | "diskFreeMinBytes"
>;

export interface AgentOptions {
  readonly dataDirectory: string;
  /** Unique in the cluster. */
  readonly nodeName: string;
  /** Gossip, TCP and UDP. */
  readonly bindAddress: Endpoint;
  /** gRPC and Raft. */
  readonly rpcAddress: Endpoint;
  /** Where others reach our gossip, if that is not `bindAddress`. */
  readonly advertiseAddress: Endpoint | undefined;
  /** Where others reach `rpcAddress`, if that is another; its port may be 0. */
  readonly advertiseRpcAddress: Endpoint | undefined;
  /** Health and metrics, plain; undefined: nowhere. */
  readonly httpAddress: HttpAddress | undefined;
  /** "host:port", "dns:name:port" or "srv:name". */
  readonly joinSeeds: readonly string[];
  /** Give up and end when no seed answered in this time; undefined: never. */
  readonly joinTimeoutMs: number | undefined;
  /** Found a new cluster at once when there is no data. */
  readonly bootstrap: boolean;
  /** Found a cluster once this many nodes that expect the same number are there. */
  readonly bootstrapExpect: number | undefined;
  /** A member that failed this long ago is removed; undefined: 72 hours. */
  readonly failedReapMs: number | undefined;
  /** A member that was stopped this long ago is removed; undefined: 10 min. */
  readonly leftGraceMs: number | undefined;
  readonly security: AgentSecurity;
  /** File with the base64 of 32 bytes, which must be there; undefined: gossip is not encrypted. */
  readonly gossipKeyFile: string | undefined;
  readonly fsync: FsyncPolicy;
  readonly segmentBytesMax: number;
  /** Roll a segment when its first entry is older; undefined: by size only. */
  readonly segmentAgeMaxMs: number | undefined;
  /** Of each log without a limit of its own; undefined: keep all. */
  readonly retentionBytes: number | undefined;
  /** Drop sealed segments whose last entry is older; undefined: keep all. */
  readonly retentionAgeMs: number | undefined;
  /** How much of the old segments is read in a second to find damage; 0: none. */
  readonly scrubBytesPerSecond: number;
  /** Makes a log that is produced to and not there; default false. */
  readonly autoCreate?: boolean;
  /** Web pages that may call, such as "https://app.example.net". */
  readonly corsOrigins?: readonly string[];
  /** Largest message that a client may send. */
  readonly messageBytesMax: number;
  /** Largest record; clients take messages of 4 MiB by default. */
  readonly recordBytesMax: number;
  /** With less room no records are taken; undefined: by the size of the disk. */
  readonly diskFreeMinBytes?: number | undefined;
  /** What each subject may take of this node; default: anything. */
  readonly limits?: readonly LimitRule[] | undefined;
  /** Where denied calls and operators' acts are written too; undefined: nowhere. */
  readonly auditFile: string | undefined;
  /** Where spans of calls go, and of how many calls; undefined: nowhere. */
  readonly traces: { endpoint: string; ratio: number } | undefined;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}
