/** Builds the status of this node, as shown by `proglog status`. */
import process from "node:process";
import { isCold } from "../../core/cold_read.ts";
import type { Scheduler } from "../../core/env.ts";
import { isProglogError } from "../../core/errors.ts";
import type { Steps } from "../../core/timing/steps.ts";
import type { LimitRule } from "../service/limits/limit_rules.ts";
import type { Security } from "./security_part.ts";
import { digestSet } from "../auth/digest.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { sleep } from "../../core/timing/time.ts";
import type { NodeStatus } from "../service/admin/agent_process.ts";
import { findAppendTime, type TimedLog } from "../service/append_times.ts";
import { formatFsync } from "../../core/replica/fsync.ts";
import { VERSION } from "../version.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { LoadStatus } from "./event_loop_load.ts";
import type { Host } from "./host.ts";
import type { GroupPart } from "./group_part.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { getStorageStatus } from "./node_storage.ts";
import type { Check } from "./readiness.ts";
import type { TableReport } from "./table_usage.ts";

/** Maximum time that a status request waits for a read from disk. */
const COLD_READ_WAIT_MAX_MS = 500;

/** The agent state from which the status is read. */
export interface StatusSources {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly groups: GroupPart;
  readonly checks: readonly Check[];
  readonly tables: Steps<readonly TableReport[]>;
  readonly isMemoryExhausted: boolean;
  readonly eventLoop: LoadStatus;
  /** Why this follower cannot use the archive, if it cannot. */
  readonly archiveError: string | undefined;
  readonly kafka: NodeStatus["kafka"];
  readonly security: Pick<
    Security,
    "leafExpiryMs" | "chainExpiries" | "digests" | "peerRootFingerprint"
  >;
  /** The rules of the option --limit. */
  readonly limitRules: readonly LimitRule[];
}

/** Returns the current status of this node and its replicas. */
export async function getNodeStatus(
  sources: StatusSources,
): Promise<NodeStatus> {
  const { options, host, groups, security } = sources;
  const tables = await host.timeSlicer.run(sources.tables);
  const replicas = [...groups.set.replicas];
  const oldestTimesMs = await Promise.all(
    replicas.map((replica) =>
      readOldestAppendTimeMs(replica, host.scheduler, host.clock.wallMs())
    ),
  );
  const freeBytes = host.disk.freeBytes(options.dataDirectory);
  return {
    nodeName: options.nodeName,
    version: VERSION,
    uptimeMs: Math.round(process.uptime() * 1000),
    fsync: formatFsync(options.fsync),
    tls: options.security.kind === "tls",
    memoryBytes: process.memoryUsage.rss(),
    memoryBudget: {
      ...host.nodeBudget.size,
      isExhausted: sources.isMemoryExhausted,
      pools: host.nodeBudget.measure(),
    },
    eventLoop: sources.eventLoop,
    dataDirectory: options.dataDirectory,
    diskFreeBytes: freeBytes === Infinity ? 0 : freeBytes,
    failedChecks: sources.checks.flatMap(({ name, problem }) =>
      problem === undefined ? [] : [{ name, problem }]
    ),
    certificateEndsMs: security.leafExpiryMs ?? 0,
    caEndsMs: security.chainExpiries.get("ca") ?? 0,
    peerCaFingerprint: security.peerRootFingerprint ?? "",
    settingDigests: {
      ...security.digests,
      limits: digestLimits(sources.limitRules),
    },
    tables,
    kafka: sources.kafka,
    evictionBounds: groups.replica?.sections.evictionBounds ?? [],
    storage: groups.replica &&
      {
        ...getStorageStatus(groups.replica),
        accessError: sources.archiveError,
      },
    logs: replicas.map((replica, index) => ({
      name: DEFAULT_LOG,
      ...replica.stats,
      discarded: replica.discarded,
      oldestRecordMs: oldestTimesMs[index] ?? 0,
      ledForMs: groups.ledForMs,
    })),
  };
}

/** Returns a digest of the rules that no later rule overrides. */
function digestLimits(rules: readonly LimitRule[]): string {
  return digestSet(
    new Map(
      rules.map((
        { subject, resource, max },
      ) => [`${resource} ${subject}`, max]),
    ),
  );
}

/**
 * Returns the append time of the oldest record, or 0 if it is unknown. A status
 * request must succeed even if the record is corrupt or the disk has stalled.
 */
export async function readOldestAppendTimeMs(
  replica: TimedLog & Pick<Replica, "lowestOffset">,
  scheduler: Scheduler,
  nowMs?: number,
): Promise<number> {
  const finished = new AbortController();
  let timeout: Promise<"timeout"> | undefined;
  try {
    for (;;) {
      const result = findAppendTime(replica, replica.lowestOffset, nowMs);
      if (!isCold(result)) return result?.timeMs ?? 0;
      timeout ??= sleep(scheduler, COLD_READ_WAIT_MAX_MS, finished.signal)
        .then(() => "timeout");
      if (await Promise.race([timeout, result.cold]) === "timeout") return 0;
    }
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return 0;
  } finally {
    finished.abort();
  }
}
