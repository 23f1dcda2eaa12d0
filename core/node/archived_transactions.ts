/**
 * Settles the transactions that were open when a topic was deleted. Their producers can
 * still commit them, and the restored topic must then agree with their other topics.
 */
import type { RestoreReadOptions } from "../archive/restore_reader.ts";
import type { CommittedEntry } from "../cluster/replicated_state.ts";
import type { Sections } from "../cluster/sections.ts";
import { encodeTransactionCommand } from "../cluster/transactions/commands.ts";
import type { Transaction } from "../cluster/transactions/types.ts";
import { DEFAULT_LOG_ID, type LogId, logIndex, term } from "../ids.ts";
import {
  type ArchivedState,
  findLastState,
  readArchivedState,
} from "./archived_state.ts";

/**
 * Commits in `state` each open transaction of some logs that the archive shows to have
 * committed later. Resolves to the IDs of those that are still open at its end.
 */
export async function settleTransactions(
  state: ArchivedState,
  logIds: ReadonlySet<LogId>,
  options: RestoreReadOptions,
): Promise<string[]> {
  const { transactions } = state.sections;
  const affected = [...transactions.open].filter((transaction) =>
    transaction.ranges.keys().some((logId) => logIds.has(logId)) ||
    transactions.listPendingOffsets(transaction)
      .some(({ offsets }) => offsets.some(({ logId }) => logIds.has(logId)))
  );
  const openIds: string[] = [];
  for (const transaction of affected) {
    const outcome = await readOutcome(transaction, options);
    if (outcome === "open") openIds.push(transaction.id);
    else if (outcome === "committed") commit(state, transaction);
  }
  return openIds;
}

/** Resolves to the state of a transaction right after its end, or to "open" if it has none. */
async function readOutcome(
  { id, openedIndex }: Transaction,
  options: RestoreReadOptions,
): Promise<Transaction["state"] | undefined> {
  const isOpen = ({ transactions }: Sections): boolean => {
    const current = transactions.get(id);
    return current?.state === "open" && current.openedIndex === openedIndex;
  };
  const last = await findLastState(isOpen, {
    ...options,
    target: { kind: "latest" },
  });
  if (last === undefined || last.lastIndex >= last.archivedIndex) return "open";
  const target = { kind: "entry", index: last.lastIndex + 1 } as const;
  const { sections } = await readArchivedState({ ...options, target });
  return sections.transactions.get(id)?.state;
}

function commit(
  { sections, lastIndex, timeMs }: ArchivedState,
  { id, producerId, epoch }: Transaction,
): void {
  const command = encodeTransactionCommand({
    kind: "end",
    id,
    producerId,
    epoch,
    outcome: "committed",
  });
  const entry: CommittedEntry = {
    index: logIndex(lastIndex + 1),
    term: term(0),
    logId: DEFAULT_LOG_ID,
    baseOffset: 0,
    recordCount: 0,
    isCarried: false,
    sizeBytes: 0,
    appendTimeMs: timeMs,
    marks: [],
    command,
  };
  sections.transactions.execute(command.bytes, entry);
}
