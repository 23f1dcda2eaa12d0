/** Explains the label that `backup restore --topic` leaves on a topic. */
import {
  ORIGIN_LABEL,
  parseOrigin,
} from "../../core/cluster/logs/restore_origin.ts";
import { isBeingRestored } from "../../core/cluster/logs/retention_pause.ts";

/** Reports whether a label is the origin of a restored log, which is not for people to read. */
export function isOriginLabel(
  [key, value]: readonly [string, string],
): boolean {
  return key === ORIGIN_LABEL && parseOrigin(value) !== undefined;
}

/**
 * Returns the table row that says that a topic or a partition was restored, if it was.
 * `labels` are those of the first of its `partitionCount` partitions.
 */
export function describeOrigin(
  labels: Readonly<Record<string, string>>,
  partitionCount: number,
): string[][] {
  const origin = parseOrigin(labels[ORIGIN_LABEL]);
  const isIncomplete = isBeingRestored({
    labels: new Map(Object.entries(labels)),
  });
  if (origin === undefined || isIncomplete) return [];
  const extent = partitionCount === 1 && origin.endOffset > 0
    ? `, up to offset ${origin.endOffset - 1}`
    : "";
  return [["restored", `from a backup${extent}`]];
}
