/**
 * Bootstraps a new Raft group. Every initial member writes the same first
 * entry, a configuration that lists all of them, so that any of them can be
 * elected.
 */
import { term } from "../ids.ts";
import { type Bootstrap, makeBootstrap } from "../raft/bootstrap.ts";
import { createRaft } from "./loop/create_raft.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import { createInternalEntry } from "./stored/entries.ts";
import type { Recovered } from "./stored/recover.ts";
import type {
  BootstrapMember,
  BootstrapResult,
  ReplicaOptions,
} from "./types.ts";

/**
 * The append time of the first entry. It is fixed because the entry must be
 * identical on all members.
 */
const FIRST_ENTRY_APPEND_TIME_MS = 0;

/**
 * Writes and syncs the first entry, then restarts Raft from it. Changes nothing
 * if the log is not empty.
 */
export async function bootstrap(
  options: ReplicaOptions,
  parts: {
    readonly recovered: Recovered;
    readonly loop: ReplicaLoop;
    readonly initialMembers: readonly BootstrapMember[];
  },
): Promise<BootstrapResult> {
  const { recovered, loop } = parts;
  const { hardState, entry } = makeBootstrap(parts.initialMembers);
  const currentTerm = await loop.call((raft) => {
    if (recovered.log.lastIndex > 0) return undefined;
    writeFirstEntry(recovered, entry);
    loop.pauseRaft();
    return raft.status.term;
  });
  if (currentTerm === undefined) return { ok: false, reason: "not_empty" };
  await recovered.log.sync();
  await loop.call(({ readyNumber, status: { memory } }) => {
    // The node may have voted for a candidate that failed before sending an
    // entry, so it continues in a new term in which it has not voted. After a
    // power loss, the term reverts to that of the entry or the vote.
    // A node whose log is empty because recovery truncated it stays doubtful.
    const nextHardState = { ...hardState, term: term(currentTerm + 1), memory };
    // The loop tracks durability by the sequence number of Raft's `Ready`
    // batches, so the new Raft node must continue the numbering.
    const raft = createRaft(
      options,
      { ...recovered, hardState: nextHardState },
      {
        readyNumber,
      },
    );
    loop.replaceRaft(raft, nextHardState.term);
  });
  return { ok: true };
}

function writeFirstEntry(
  { log, pendingEntries }: Recovered,
  entry: Bootstrap["entry"],
): void {
  const pendingEntry = createInternalEntry({
    ...entry,
    appendTimeMs: FIRST_ENTRY_APPEND_TIME_MS,
  });
  log.append(pendingEntry);
  pendingEntries.append(pendingEntry);
}
