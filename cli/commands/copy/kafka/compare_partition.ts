/**
 * Compares one partition of both sides. A record that only one side has is an orphan.
 * It is a difference unless one of these rules explains it:
 *
 * 1. It is below the source's start, or below the target's and expired there.
 * 2. The topic is compacted, and either side has a later record of its key.
 * 3. It is a tombstone of such a topic, and the other side has no value for its key.
 * 4. It was copied into such a topic, which has since got records of its own. One of those
 *    may have been its tombstone.
 *
 * The target may have its own records from `copiedEnd` on. A record of the source that it
 * lacks there is _uncopied_, and only a later record that both sides have explains it: an
 * aborted transaction leaves the same gap as compaction. Unless a copy may have appended it,
 * compaction explains no record there that only the target has. After a killed run, a later
 * record of the source explains it only if its timestamp is not earlier. Otherwise the copy
 * could replace a producer's value with an older one.
 */
import { ProglogError } from "../../../../core/errors.ts";
import {
  capitalize,
  describeKafkaPartition,
} from "../../../../core/text/vocabulary.ts";
import { RecordScan, type Sides } from "./record_scan.ts";

/** The initial totals of a partition. Counts and checksums omit explained orphans. */
export const NO_TOTALS = {
  /** The offset below which both sides are equal. */
  nextOffset: 0,
  sourceCount: 0,
  targetCount: 0,
  sourceChecksum: 0,
  targetChecksum: 0,
  /** The number of records that retention or compaction has removed on one side. */
  removedCount: 0,
  /** The number of the source's records that compaction has removed on the target. */
  compactedCount: 0,
  /** The offset of the last tombstone that only the source still has, or -1. */
  expiredOffset: -1,
  /** The latest timestamp of the compared records, or 0. */
  latestMs: 0,
};

type Totals = typeof NO_TOTALS;
type Side = RecordScan["side"];
type Orphan = {
  side: Side;
  offset: number;
  isTombstone: boolean;
  isUncopied: boolean;
  /** The earliest timestamp of a record of the source that can supersede it. */
  successorMinMs: number;
  /** Whether the source has a later record of its key with an earlier timestamp. */
  hasOlderSuccessor: boolean;
};
/** The orphans that are not explained yet, by the hash of their key. */
type Orphans = Map<number, Orphan>;

/** The limits of a window, which bound the memory and the work that a retry repeats. */
const ORPHANS_MAX = 2 ** 17;
const OFFSETS_MAX = 2 ** 24;
const CLOCK_SKEW_MS = 60_000;
const SIDES = ["source", "target"] as const;

/** Advances `totals` to the offset `end`. Throws `conflict` at the first difference. */
export async function comparePartition(
  sides: Sides,
  totals: Totals,
  end: number,
): Promise<void> {
  const { startOffset, endOffset } = sides.ends;
  const targetEnd = sides.info.partitions[sides.partition]?.nextOffset ?? 0;
  if (endOffset < end) throw differ(sides, endOffset, "the source ends there");
  if (targetEnd < end) throw differ(sides, targetEnd, "the target ends there");
  totals.nextOffset = Math.max(totals.nextOffset, Math.min(startOffset, end));
  while (totals.nextOffset < end) await compareWindow(sides, totals, end);
}

/** Compares the next window, and adds it to `row` once its orphans are explained. */
async function compareWindow(
  sides: Sides,
  row: Totals,
  limit: number,
): Promise<void> {
  const { configs, partitions } = sides.info;
  const isCompacted = sides.isCompacted ||
    configs["cleanup.policy"]?.includes("compact");
  const { lowestOffset } = partitions[sides.partition]!;
  const expiredMs = getExpiredMs(configs);
  const totals = { ...row };
  const from = totals.nextOffset;
  const end = Math.min(limit, from + OFFSETS_MAX);
  await using source = new RecordScan(sides, "source", { from, end });
  await using target = new RecordScan(sides, "target", { from, end });
  await Promise.all([source.load(), target.load()]);
  const orphans: Orphans = new Map();
  let reason: string | undefined;
  while (reason === undefined) {
    const first = source.offset <= target.offset ? source : target;
    const { side, offset, record: { hasKey } } = first;
    totals.nextOffset = Math.min(offset, end);
    if (offset >= end || orphans.size >= ORPHANS_MAX) break;
    totals.latestMs = Math.max(totals.latestMs, first.timeMs);
    const isOrphan = source.offset !== target.offset;
    const isForeign = side === "target" && sides.isClosed &&
      offset >= sides.copiedEnd;
    if (isOrphan && offset < lowestOffset && first.timeMs <= expiredMs) {
      totals.removedCount++;
    } else if (isOrphan && isCompacted && hasKey && !isForeign) {
      totals.removedCount++;
      if (side === "source") totals.compactedCount++;
      const key = first.hashKey();
      if (supersede(first, orphans.get(key))) {
        orphans.set(key, toOrphan(first, sides.copiedEnd));
      }
    } else {
      if (orphans.size > 0) orphans.delete(first.hashKey());
      if (source.offset === offset) {
        totals.sourceCount++;
        totals.sourceChecksum = (totals.sourceChecksum + source.hash()) >>> 0;
      }
      if (target.offset === offset) {
        totals.targetCount++;
        totals.targetChecksum = (totals.targetChecksum + target.hash()) >>> 0;
      }
      if (isOrphan) reason = formatOrphan(side);
      else if (totals.sourceChecksum !== totals.targetChecksum) {
        reason = "the records are not equal";
      }
    }
    if (source.offset === offset && !source.step()) await source.load();
    if (target.offset === offset && !target.step()) await target.load();
  }
  await dropSuperseded(sides, orphans, totals.nextOffset);
  await checkOrphans(sides, orphans, totals.nextOffset);
  for (const { side, offset, isTombstone } of orphans.values()) {
    if (side !== "source" || !isTombstone) continue;
    totals.expiredOffset = Math.max(totals.expiredOffset, offset);
  }
  Object.assign(row, totals);
  if (reason === undefined) return;
  const { nextOffset: offset } = totals;
  const isGap = reason === formatOrphan("source") && offset < sides.copiedEnd;
  throw differ(sides, offset, reason, isGap ? "gap" : "unknown");
}

/** Returns the current record of a scan as an orphan. */
function toOrphan(
  { side, offset, timeMs, record }: RecordScan,
  copiedEnd: number,
): Orphan {
  const isBeyondCopy = offset >= copiedEnd;
  return {
    side,
    offset,
    isTombstone: record.isTombstone,
    isUncopied: isBeyondCopy && side === "source",
    successorMinMs: isBeyondCopy && side === "target" ? timeMs : -Infinity,
    hasOlderSuccessor: false,
  };
}

/** Removes the orphans that a record at or after `from` supersedes (rule 2). */
async function dropSuperseded(
  sides: Sides,
  orphans: Orphans,
  from: number,
): Promise<void> {
  for (const side of SIDES) {
    if (orphans.size === 0) return;
    await using scan = new RecordScan(sides, side, { from, end: Infinity });
    while (orphans.size > 0) {
      if (!scan.step()) await scan.load();
      if (scan.offset === Infinity) break;
      const key = scan.hashKey();
      if (supersede(scan, orphans.get(key))) orphans.delete(key);
    }
  }
}

/**
 * Reports whether the current record of a scan explains an earlier orphan of its key. It
 * marks the orphan if the record is too old for that.
 */
function supersede(
  { side, timeMs }: RecordScan,
  orphan: Orphan | undefined,
): boolean {
  if (orphan === undefined) return true;
  if (orphan.isUncopied) return false;
  if (side === "target") return true;
  orphan.hasOlderSuccessor = timeMs < orphan.successorMinMs;
  return !orphan.hasOlderSuccessor;
}

/**
 * Throws if an orphan is a difference: an uncopied record, one with an older successor, a
 * value that compaction has not removed since, or a tombstone that breaks rule 3. It reads
 * both sides up to `end`.
 */
async function checkOrphans(
  sides: Sides,
  orphans: Orphans,
  end: number,
): Promise<void> {
  if (orphans.size === 0) return;
  const [own] = orphans.values()
    .filter((it) => it.isUncopied || it.hasOlderSuccessor).toArray()
    .sort((a, b) => a.offset - b.offset);
  if (own !== undefined) {
    throw differ(sides, own.offset, formatOrphan(own.side));
  }
  const from = sides.ends.startOffset;
  const { nextOffset: targetEnd } = sides.info.partitions[sides.partition]!;
  const hasOwnRecords = sides.isClosed && targetEnd > sides.copiedEnd;
  let first: Orphan | undefined;
  for (const side of SIDES) {
    await using scan = new RecordScan(sides, side, { from, end });
    while (true) {
      if (!scan.step()) await scan.load();
      if (scan.offset === Infinity) break;
      const orphan = orphans.get(scan.hashKey());
      if (orphan === undefined || scan.record.isTombstone) continue;
      if (hasOwnRecords && orphan.side === "source" && !orphan.isTombstone) {
        continue;
      }
      const isProof = side === orphan.side
        ? scan.offset === orphan.offset
        : orphan.isTombstone;
      if (isProof && orphan.offset < (first?.offset ?? end)) first = orphan;
    }
  }
  if (first === undefined) return;
  const reason = `${formatOrphan(first.side)} that is not superseded`;
  const mayBeOwn = first.side === "target" && first.offset >= sides.copiedEnd;
  const start = mayBeOwn
    ? "The target was written to, or compaction"
    : "Compaction";
  const cause =
    `${start} may have removed its tombstone on the other side, after delete.retention.ms`;
  throw differ(sides, first.offset, `${reason}. ${cause}`, "compaction");
}

/** Returns the latest timestamp that the target's retention may have deleted. */
function getExpiredMs(configs: Readonly<Record<string, string>>): number {
  if (Number(configs["retention.bytes"]) >= 0) return Infinity;
  const ageMs = Number(configs["retention.ms"]);
  return ageMs >= 0 ? Date.now() - ageMs + CLOCK_SKEW_MS : -Infinity;
}

function formatOrphan(side: Side): string {
  return `only the ${side} has a record`;
}

function differ(
  { topic, partition }: Sides,
  offset: number,
  reason: string,
  cause: "compaction" | "gap" | "unknown" = "unknown",
): ProglogError {
  const message = `${
    capitalize(describeKafkaPartition({ topic, partition }))
  } differs at offset ${offset}: ${reason}`;
  return new ProglogError("conflict", message, { details: { offset, cause } });
}
