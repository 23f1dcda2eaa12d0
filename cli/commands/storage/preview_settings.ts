/** `proglog storage set --dry-run`: shows the effect of a change of settings. */
import type { StorageSettings } from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import { printJson, printLine, toPlainJson } from "../../terminal/output.ts";
import { takeClusterSnapshot } from "../monitor/cluster_snapshot.ts";
import { formatSettings, requireClusterStorage } from "./storage_status.ts";

/** Prints the settings after a change, and the history that the archive would lose. */
export async function previewSettings(
  options: ClientOptions,
  change: Partial<StorageSettings>,
): Promise<void> {
  const storage = requireClusterStorage(await takeClusterSnapshot(options));
  const settings = { ...storage.settings, ...change };
  const fromMs = Number(storage.backup?.restorableFromMs ?? 0);
  const keptFromMs = Date.now() - (change.archiveKeepMs ?? Infinity);
  const lostHistory = fromMs > 0 && fromMs < keptFromMs
    ? { fromMs, toMs: keptFromMs }
    : undefined;
  if (options.json) {
    return printJson(toPlainJson({ ...settings, lostHistory, done: false }));
  }
  printLine(`would set ${formatSettings(settings)}`);
  if (lostHistory === undefined) return;
  const [from, to] = [fromMs, keptFromMs].map((timeMs) =>
    new Date(timeMs).toISOString()
  );
  printLine(`would give up restores to the times from ${from} to ${to}`);
}
