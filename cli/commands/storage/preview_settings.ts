/** The effect of `proglog backup set`, for --dry-run and the confirmation prompt. */
import type { StorageSettings } from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import { printJson, printLine, toPlainJson } from "../../terminal/output.ts";
import { takeClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { formatSettings, requireClusterStorage } from "./storage_status.ts";
import { previewLevelRaise } from "../../shared/connection.ts";
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";

/** A range of times to which the archive can no longer restore after a change. */
interface LostHistory {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Prints the settings after a change, and the history that the archive would lose. */
export async function previewSettings(
  options: ClientOptions,
  change: Partial<StorageSettings>,
): Promise<void> {
  const snapshot = await takeClusterSnapshot(options);
  const storage = requireClusterStorage(snapshot);
  previewLevelRaise(snapshot, [FEATURES.packs]);
  const settings = { ...storage.settings, ...change };
  const lostHistory = findLostHistory(storage, change);
  if (options.json) {
    return printJson(toPlainJson({ ...settings, lostHistory, done: false }));
  }
  printLine(`would set ${formatSettings(settings)}`);
  if (lostHistory !== undefined) printLine(formatLostHistory(lostHistory));
}

/** Returns the prompt for a change, or no lines if the archive loses no history. */
export async function describeLostHistory(
  options: ClientOptions,
  change: Partial<StorageSettings>,
): Promise<string[]> {
  if (change.archiveKeepMs === undefined) return [];
  const storage = requireClusterStorage(await takeClusterSnapshot(options));
  const lostHistory = findLostHistory(storage, change);
  return lostHistory === undefined
    ? []
    : [formatLostHistory(lostHistory), "Change --archive-keep?"];
}

function findLostHistory(
  { backup }: ReturnType<typeof requireClusterStorage>,
  { archiveKeepMs = Infinity }: Partial<StorageSettings>,
): LostHistory | undefined {
  const fromMs = Number(backup?.restorableFromMs ?? 0);
  const toMs = Date.now() - archiveKeepMs;
  return fromMs > 0 && fromMs < toMs ? { fromMs, toMs } : undefined;
}

function formatLostHistory({ fromMs, toMs }: LostHistory): string {
  const [from, to] = [fromMs, toMs].map((timeMs) =>
    new Date(timeMs).toISOString()
  );
  return `would give up restores to the times from ${from} to ${to}`;
}
