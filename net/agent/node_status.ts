/** Builds the status of this node, as shown by `proglog status`. */
import process from "node:process";
import { isProglogError } from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import type { NodeStatus } from "../service/admin/agent_process.ts";
import { readSingleRecord } from "../service/replica.ts";
import { formatFsync } from "../../core/replica/fsync.ts";
import { VERSION } from "../version.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";
import type { GroupPart } from "./group_part.ts";
import type { Replica } from "../../core/replica/replica.ts";
import type { Check } from "./readiness.ts";

/** The parts of the agent from which the status is read. */
export interface StatusSources {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly groups: GroupPart;
  readonly checks: readonly Check[];
  /**
   * The earliest expiry time of the node's certificates, or undefined without
   * TLS.
   */
  readonly certificateExpiryMs: number | undefined;
}

/** Returns the current status of this node and its replicas. */
export function getNodeStatus(sources: StatusSources): NodeStatus {
  const { options, host, groups } = sources;
  const freeBytes = host.disk.freeBytes(options.dataDirectory);
  return {
    nodeName: options.nodeName,
    version: VERSION,
    uptimeMs: Math.round(process.uptime() * 1000),
    fsync: formatFsync(options.fsync),
    tls: options.security.kind === "tls",
    memoryBytes: process.memoryUsage.rss(),
    dataDirectory: options.dataDirectory,
    diskFreeBytes: freeBytes === Infinity ? 0 : freeBytes,
    failedChecks: sources.checks.flatMap(({ name, problem }) =>
      problem === undefined ? [] : [{ name, problem }]
    ),
    certificateEndsMs: sources.certificateExpiryMs ?? 0,
    logs: [...groups.set.replicas].map((replica) => ({
      name: DEFAULT_LOG,
      ...replica.stats,
      oldestRecordMs: readOldestAppendTimeMs(replica),
      ledForMs: groups.leaderTenureMs,
    })),
  };
}

/**
 * Returns the append time of the oldest record. Returns 0 if there is none or
 * it is corrupt, so that a status request still succeeds.
 */
function readOldestAppendTimeMs(replica: Replica): number {
  try {
    return readSingleRecord(replica, replica.lowestOffset)?.appendTimeMs ?? 0;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return 0;
  }
}
