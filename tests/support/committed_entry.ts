/** Builds committed entries for tests of the replicated state. */
import type {
  Command,
  CommittedEntry,
} from "../../core/cluster/replicated_state.ts";
import { type LogId, logIndex, NO_LOG, term } from "../../core/ids.ts";

/**
 * Returns an entry of term 1 without records or a command, with `overrides`
 * applied.
 */
export function committedEntry(
  index: number,
  overrides: Partial<CommittedEntry> = {},
): CommittedEntry {
  return {
    index: logIndex(index),
    term: term(1),
    logId: NO_LOG,
    baseOffset: 0,
    recordCount: 0,
    isCarried: false,
    sizeBytes: 100,
    appendTimeMs: 1_000 * index,
    marks: [],
    command: undefined,
    ...overrides,
  };
}

/** Returns an entry that holds records of one log. */
export function recordsEntry(
  index: number,
  records: { logId: number; baseOffset: number; recordCount: number },
): CommittedEntry {
  const logId = records.logId as LogId;
  return committedEntry(index, { ...records, logId });
}

/** Returns an entry that holds a command. */
export function commandEntry(index: number, command: Command): CommittedEntry {
  return committedEntry(index, { command });
}
