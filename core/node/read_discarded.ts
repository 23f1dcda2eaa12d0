/**
 * Reads the entries that a replica has saved after forced elections, with the
 * outcomes of their transactions. The replica may be running.
 */
import type { Disk } from "../env.ts";
import { isProglogError, type ProglogError } from "../errors.ts";
import {
  type DiscardedEntry,
  listDiscardedFiles,
  readDiscardedFile,
} from "../replica/stored/discarded_file.ts";
import type {
  WithheldBatch,
  WithholdingReason,
} from "../replica/stored/discarded_outcomes.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";
import { inspectReplica } from "./inspect.ts";
import { TRANSACTIONS } from "../cluster/section_tags.ts";
import { PUBLISHER_ID } from "../cluster/producers/producer_ids.ts";

/** A discarded entry, and the records of it that must not be appended again. */
export interface ResolvedEntry extends Pick<DiscardedEntry, "entry" | "log"> {
  /** The reason why a record is withheld, if it is, by its position in the entry. */
  readonly reasons: readonly (WithholdingReason | undefined)[];
}

/**
 * Yields each saved entry of the replica in `directory` once. If a file is damaged,
 * it throws `corrupt` after all intact entries.
 */
export function* readDiscardedEntries(
  disk: Disk,
  directory: string,
): Generator<ResolvedEntry, void> {
  // A crash during a truncation can leave an entry in two files.
  const seen = new Set<string>();
  let firstDamage: ProglogError | undefined;
  let hasKafkaState: boolean | undefined;
  for (const { path } of listDiscardedFiles(disk, directory)) {
    const { entries, damage } = readIntactEntries(disk, path);
    firstDamage ??= damage;
    const hasKafkaCommands = entries.some(({ entry }) =>
      toPendingEntry(entry).command?.section === TRANSACTIONS
    );
    const usesKafka = (): boolean =>
      hasKafkaCommands ||
      (hasKafkaState ??= mayUseKafkaTransactions(disk, directory));
    for (const saved of entries) {
      const { entry, log } = saved;
      const id = `${entry.index}/${entry.term}`;
      if (seen.has(id)) continue;
      seen.add(id);
      // Damage may hide the rest of a transaction that committed.
      const withheld = (damage ? undefined : saved.withheld) ??
        listDoubtfulBatches(saved, usesKafka);
      const reasons = new Array<WithholdingReason | undefined>(
        entry.recordCount,
      );
      for (const [, from, count, reason] of withheld) {
        reasons.fill(reason, from, from + count);
      }
      yield { entry, log, reasons };
    }
  }
  if (firstDamage !== undefined) throw firstDamage;
}

/** Returns the entries of a file up to its first damage. */
function readIntactEntries(
  disk: Disk,
  path: string,
): { readonly entries: DiscardedEntry[]; readonly damage?: ProglogError } {
  const entries: DiscardedEntry[] = [];
  try {
    for (const entry of readDiscardedFile(disk, path)) entries.push(entry);
    return { entries };
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    return { entries, damage: error };
  }
}

/** Returns the batches that may belong to a transaction, for a file without outcomes. */
function listDoubtfulBatches(
  { entry }: DiscardedEntry,
  usesKafka: () => boolean,
): WithheldBatch[] {
  return toPendingEntry(entry).marks
    .filter(({ producerId }) => producerId === PUBLISHER_ID || usesKafka())
    .map((
      { relativeOffset, count },
    ) => [entry.index, relativeOffset, count, "unknown"]);
}

/** Reports false only if the replica's state shows that it has never had a transactional ID. */
function mayUseKafkaTransactions(disk: Disk, directory: string): boolean {
  try {
    const { sections, damage } = inspectReplica(disk, directory);
    return sections.transactions.isInUse || damage !== undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}
