/**
 * Encodes the origin of a log that `backup restore --topic` has created. The label is a
 * list of pairs, newest first: the ID of the first log of an earlier topic, and the end of
 * the records that the log has from it. The first ID is "-" if the records came from
 * another name or another cluster.
 */
import { LOG_SETTINGS } from "./setting_table.ts";

/** The label that holds the origin. */
export const ORIGIN_LABEL: string = LOG_SETTINGS.restoredFrom.label;
/** Maximum number of ancestors in the label, so that it fits into a label's value. */
const ANCESTORS_MAX = 8;

/** An earlier topic of this cluster whose records a restored log has, at the same offsets. */
export interface Ancestor {
  readonly firstLogId: number;
  /** The offset after the last record that the log has from it. */
  readonly endOffset: number;
}

/** The origin of a restored log. */
export interface RestoreOrigin {
  /** The offset after the last restored record. */
  readonly endOffset: number;
  /** Whether the log was restored under the name of its first ancestor. */
  readonly isSuccessor: boolean;
  /** The topic that the log was restored from, then the one that that was, and so on. */
  readonly ancestors: readonly Ancestor[];
}

/** Returns the value of the label. It omits the oldest ancestors if there are too many. */
export function formatOrigin(origin: RestoreOrigin): string {
  const pairs = origin.ancestors.slice(0, ANCESTORS_MAX)
    .map(({ firstLogId, endOffset }) => `${firstLogId} ${endOffset}`);
  if (!origin.isSuccessor) pairs.unshift(`- ${origin.endOffset}`);
  return pairs.join(" ");
}

/** Parses the value of the label. Returns undefined if it is absent or malformed. */
export function parseOrigin(label: string = ""): RestoreOrigin | undefined {
  if (!/^(\d+|-) \d+( \d+ \d+)*$/.test(label)) return undefined;
  const pairs = [...label.matchAll(/(\S+) (\d+)/g)];
  const ancestors = pairs.filter(([, id]) => id !== "-").map(([, id, end]) => (
    { firstLogId: Number(id), endOffset: Number(end) }
  ));
  const [, firstId, end] = pairs[0]!;
  return { endOffset: Number(end), isSuccessor: firstId !== "-", ancestors };
}

/**
 * Returns the offset below which a restore or a copy has appended the records of a log.
 * The second word of every label of a copy is the end that it has reached in this log.
 */
export function getCopiedEnd(
  log: { readonly labels: ReadonlyMap<string, string> } | undefined,
): number {
  let end = parseOrigin(log?.labels.get(ORIGIN_LABEL))?.endOffset ?? 0;
  for (const [label, text] of log?.labels ?? []) {
    if (!label.startsWith(LOG_SETTINGS.copyPositions.label)) continue;
    end = Math.max(end, Number(text.split(" ")[1]) || 0);
  }
  return end;
}

/**
 * Reports whether a restore has appended the record at an offset. The restore ends the
 * dead and canceled jobs again, so such a job may have ended before its recorded time.
 */
export function isRestored(
  labels: Readonly<Record<string, string>> | undefined,
  offset: number,
): boolean {
  return offset < (parseOrigin(labels?.[ORIGIN_LABEL])?.endOffset ?? 0);
}

/**
 * Returns the event that the append time of a job records, if that is a restore or a copy.
 * For a dead letter, `offset` and `log` are those of the letter.
 */
export function findCopyEvent(
  job: {
    readonly offset: number;
    readonly appendTimeMs: number;
    readonly hasTimestamp: boolean;
  },
  log: {
    readonly labels: Readonly<Record<string, string>>;
    readonly createdMs: number | undefined;
  },
  nowMs: number,
): "restored" | "copied" | undefined {
  const { offset, appendTimeMs, hasTimestamp } = job;
  // A job that waited in a store has kept its time, which precedes the restored log,
  // or is in the future if a wrong clock has set it.
  if (appendTimeMs < (log.createdMs ?? 0) || appendTimeMs > nowMs) {
    return undefined;
  }
  if (isRestored(log.labels, offset)) return "restored";
  // The target of a copy may have records of its own. A copied record has a timestamp.
  const labels = new Map(Object.entries(log.labels));
  return hasTimestamp && offset < getCopiedEnd({ labels })
    ? "copied"
    : undefined;
}
