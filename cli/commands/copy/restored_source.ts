/**
 * Finds the position of a copy whose source cluster was restored from a backup.
 * The restored cluster has a new ID, so the position stored in the target no
 * longer matches the source. Copying from the start would duplicate every
 * record.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { DescribedSide } from "./copy_side.ts";
import { CopyTarget, readPositions } from "./copy_target.ts";
import { isCopyOf, readRecord } from "./same_offsets.ts";

/**
 * Returns the source offset at which to continue, or undefined if the target
 * has no records of this log from another cluster. Throws `conflict` if the
 * target has records that the restored source lacks, because the source may
 * have reused their offsets.
 */
export async function findRestoredPosition(
  source: DescribedSide,
  target: DescribedSide,
): Promise<number | undefined> {
  const { id, createdMs, lowestOffset } = source.info;
  // A restore keeps the ID and the creation time of a log.
  const [latest] = readPositions(target.info)
    .filter((position) => position.source.endsWith(`.${id}`))
    .filter((position) =>
      position.createdMs === undefined || position.createdMs === createdMs
    )
    .sort((a, b) =>
      b.endOffset - a.endOffset || b.nextSourceOffset - a.nextSourceOffset
    );
  if (latest === undefined) return undefined;
  const { nextSourceOffset, endOffset } = await CopyTarget.resume(
    target,
    latest,
  );
  const isKnownSameLog = latest.createdMs !== undefined;
  if (isKnownSameLog && nextSourceOffset <= lowestOffset) {
    return nextSourceOffset;
  }
  const original = await readRecord(source, nextSourceOffset - 1);
  const copy = await readRecord(target, endOffset - 1);
  if (original && copy && isCopyOf(copy, original)) return nextSourceOffset;
  // Without a creation time, the matching log ID may be a coincidence.
  if (!isKnownSameLog) return undefined;
  throw new ProglogError(
    "conflict",
    `Cannot continue the copy of "${source.log}": it was restored from a backup, and its record at offset ${
      nextSourceOffset - 1
    } is missing or is not the last record of "${target.log}"`,
    { details: { kind: "copy_diverged" } },
  );
}
