/** Marks the records in the dump of a replica's log that readers do not see. */
import type { Transactions } from "../cluster/transactions/transactions.ts";
import type { Disk } from "../env.ts";
import { isProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import { RangeSet } from "../cluster/transactions/range_set.ts";
import type { DumpLine } from "../log/recovery/dump.ts";
import { inspectReplica } from "./inspect.ts";

/**
 * Yields the lines of a dump, and adds the field `transaction` to each record that
 * is not known to be committed. It is "open", "aborted", or "unknown" if only the
 * packs tell, if the log is deleted, or after damage. If it cannot tell whether
 * the cluster uses transactions, it marks nothing and calls `onUnmarked` once.
 */
export function* markTransactions(
  lines: Iterable<DumpLine>,
  { disk, directory, onUnmarked }: {
    readonly disk: Disk;
    readonly directory: string;
    readonly onUnmarked?: () => void;
  },
): Generator<DumpLine, void> {
  const state = loadState(disk, directory);
  if (!state?.sections.transactions.isInUse) {
    if (state === undefined || state.damage !== undefined) onUnmarked?.();
    return yield* lines;
  }
  const { transactions, logs } = state.sections;
  const open = collectOpenRanges(transactions);
  const findState = (logId: LogId, offset: number): string | undefined => {
    if (offset >= (logs.nextOffset(logId) ?? 0)) return "unknown";
    if (offset < transactions.getForgottenOffset(logId)) return "unknown";
    if (transactions.findVisible(logId, offset).from > offset) return "aborted";
    const range = open.get(logId)?.findFrom(offset);
    return range && range.from <= offset ? "open" : undefined;
  };
  let entry: DumpLine = {};
  for (const line of lines) {
    if (line["kind"] === "entry") entry = line;
    const transaction = line["kind"] === "record" &&
      findState(entry["logId"] as LogId, line["offset"] as number);
    yield transaction ? { ...line, transaction } : line;
  }
}

function loadState(
  disk: Disk,
  directory: string,
): ReturnType<typeof inspectReplica> | undefined {
  // A copy of the segments may be in any directory, beside unrelated files.
  if (!disk.exists(`${directory}/log`)) return undefined;
  try {
    return inspectReplica(disk, directory);
  } catch (error) {
    // A dump must also work on damaged files.
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

function collectOpenRanges({ open }: Transactions): Map<LogId, RangeSet> {
  const sets = new Map<LogId, RangeSet>();
  for (const [logId, ranges] of open.values().flatMap(({ ranges }) => ranges)) {
    if (!sets.has(logId)) sets.set(logId, new RangeSet());
    for (const range of ranges) sets.get(logId)!.add(range);
  }
  return sets;
}
