/**
 * Adapts a restore to a user who may not trim. A restored topic normally reaches its first
 * offset through a trim. Without that permission, it begins with a gap instead.
 */
import { COMPACTION_LABELS } from "../../../core/cluster/logs/compaction_settings.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/client.ts";
import type { BackupLog } from "./read_backup.ts";
import {
  getStartOffset,
  groupByTopic,
  type LogSelection,
  type SelectionContext,
} from "./restore_logs.ts";

/** Returns the selections, changed so that the caller needs no trim that it is denied. */
export async function avoidDeniedTrims(
  { client, contents }: Pick<SelectionContext, "contents"> & {
    readonly client: ProglogClient;
  },
  selections: readonly LogSelection[],
): Promise<LogSelection[]> {
  const denied = new Set<LogSelection>();
  for (const [topic, partitions] of groupByTopic(contents, selections)) {
    const trimmed = partitions.filter(({ log }) => getStartOffset(log) > 0);
    if (trimmed.length === 0 || await mayTrim(client, topic)) continue;
    for (const selection of trimmed) denied.add(selection);
  }
  return selections.map((selection) =>
    denied.has(selection)
      ? { ...selection, log: withGap(selection.log) }
      : selection
  );
}

/** Reports whether the caller may trim a topic. If the cluster cannot tell, it may. */
async function mayTrim(client: ProglogClient, name: string): Promise<boolean> {
  try {
    const resource = { kind: "log", name } as const;
    return (await client.access.explain({ action: "delete", resource }))
      .isAllowed;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}

/** Returns a log that starts at offset 0. Its records keep their offsets. */
function withGap(log: BackupLog): BackupLog {
  // A gap needs a record after it, so an empty log cannot keep its next offset.
  if (log.recordCount === 0) return { ...log, firstOffset: 0 };
  const labels = new Map(log.labels).set(COMPACTION_LABELS.mode, "off");
  return { ...log, labels };
}
