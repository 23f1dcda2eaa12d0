/** Reports what retention would delete at once from restored logs, and whether it is paused. */
import {
  effectiveLimits,
  type RetentionLimits,
} from "../../../core/cluster/retention/retention.ts";
import {
  forecastRetention,
  type RetentionRisk,
} from "../../../core/cluster/retention/retention_forecast.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GetStatusResponse } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { formatRecordCount } from "../../text/units.ts";
import type { BackupDisk } from "./backup_file.ts";
import {
  type BackupContents,
  type BackupLog,
  readBackupRecords,
} from "./read_backup.ts";
import { describeLogName } from "../../shared/partitions.ts";

/** Maximum number of logs in the text of a report. */
const LISTED_LOGS_MAX = 20;

/** The effect of retention on the logs of a restore. */
export interface RetentionReport {
  readonly risks: readonly RetentionRisk[];
  /** The names of the logs whose retention is paused, or would be after a dry run. */
  readonly paused: readonly string[];
}

/** A validated backup file. */
interface Backup {
  readonly disk: BackupDisk;
  readonly path: string;
  readonly contents: BackupContents;
}

/**
 * Estimates what the retention of a target would delete from logs of a backup. It reads
 * the file again only if an age limit falls within a log.
 */
export function forecastBackup(
  backup: Backup,
  logs: readonly BackupLog[],
  { status, nowMs }: {
    readonly status: GetStatusResponse | undefined;
    readonly nowMs: number;
  },
): Promise<RetentionRisk[]> {
  const defaults: RetentionLimits = {
    bytesMax: Number(status?.retentionBytes) || Infinity,
    ageMaxMs: Number(status?.retentionMs) || Infinity,
  };
  const cutoffs = new Map<LogId, number>();
  for (const log of logs) {
    const cutoffMs = nowMs - effectiveLimits(log, defaults).ageMaxMs;
    if (log.firstTimeMs < cutoffMs) cutoffs.set(log.id, cutoffMs);
  }
  let offsets: Promise<Map<LogId, number>> | undefined;
  return forecastRetention(
    logs.map((log) => ({ ...log, startOffset: log.firstOffset })),
    {
      sections: backup.contents.sections,
      defaults,
      nowMs,
      offsetAtTime: async ({ id, startOffset, nextOffset }) => {
        if (!cutoffs.has(id)) return startOffset;
        offsets ??= findOffsets(backup, cutoffs);
        return (await offsets).get(id) ?? nextOffset;
      },
    },
  );
}

/** Returns the offset of each log's first record that is not older than its cutoff time. */
async function findOffsets(
  { disk, path }: Backup,
  cutoffs: ReadonlyMap<LogId, number>,
): Promise<Map<LogId, number>> {
  const offsets = new Map<LogId, number>();
  for await (
    const { logId, baseOffset, appends } of readBackupRecords(disk, path)
  ) {
    let offset = baseOffset;
    for (const { count, timeMs, skipCount = 0 } of appends) {
      if (offsets.has(logId)) break;
      if (timeMs >= (cutoffs.get(logId) ?? Infinity)) {
        offsets.set(logId, offset);
      }
      offset += skipCount + count;
    }
    if (offsets.size === cutoffs.size) break;
  }
  return offsets;
}

/** Combines a forecast with the decision of the leader, which overrules it. */
export function createReport(
  risks: readonly RetentionRisk[],
  { isPausable, paused = risks.map(({ log }) => log).filter(isPausable) }: {
    readonly isPausable: (log: string) => boolean;
    /** The logs that the leader has kept paused, if it has decided yet. */
    readonly paused?: readonly string[] | undefined;
  },
): RetentionReport {
  const names = new Set(paused);
  return {
    risks: risks.filter(({ log }) => names.has(log) || !isPausable(log)),
    paused,
  };
}

/** Formats a report as lines of text. There are none if no record is at risk. */
export function* formatRetention(
  { risks, paused }: RetentionReport,
): Generator<string> {
  const pausedNames = new Set(paused);
  const unprotected = risks.filter(({ log }) => !pausedNames.has(log));
  yield* formatRisks(
    unprotected,
    "warning: retention cannot be paused, and deletes",
  );
  yield* formatRisks(
    risks.filter(({ log }) => pausedNames.has(log)),
    "retention would delete",
  );
  if (paused.length === 0) return;
  yield `the restore pauses the retention of ${
    paused.length === 1
      ? describeLogName(paused[0]!)
      : `${paused.length} partitions`
  } until you run \`proglog topics release\`; preview that with --all --dry-run`;
}

/**
 * Formats the forecast of a restore that has paused all retention. It names no paused topic,
 * because only the agent has the default limits and corrects the times of a wrong clock.
 */
export function* formatForecast(
  risks: readonly RetentionRisk[],
): Generator<string> {
  yield* formatRisks(risks, "retention may delete");
  yield "the agent keeps retention paused in any topic from which it would delete records at once, until you run `proglog topics release`; `proglog doctor` names them";
}

function* formatRisks(
  risks: readonly RetentionRisk[],
  action: string,
): Generator<string> {
  for (const { log, records, cause } of risks.slice(0, LISTED_LOGS_MAX)) {
    yield cause === "expiry"
      ? `${action} the expired stream ${log}, with ${
        formatRecordCount(records)
      }`
      : `${action} about ${formatRecordCount(records)} of ${
        describeLogName(log)
      }, by its ${cause} limit`;
  }
  if (risks.length <= LISTED_LOGS_MAX) return;
  yield `${action} records of ${
    risks.length - LISTED_LOGS_MAX
  } more partitions`;
}
