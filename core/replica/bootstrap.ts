/**
 * Bootstraps a new Raft group. Every initial member writes the same first
 * entry, a configuration that lists all of them, so that any of them can be
 * elected. A second entry sets the feature level. If a single member bootstraps
 * the group, the first entry may store the creation time.
 */
import { encodeCommand } from "../cluster/command_codec.ts";
import { createRaiseLevelCommand } from "../cluster/features/feature_state.ts";
import { type Cold, isCold } from "../cold_read.ts";
import { logIndex, term } from "../ids.ts";
import {
  type Bootstrap,
  BOOTSTRAP_INDEX,
  makeBootstrap,
} from "../raft/bootstrap.ts";
import { createRaft } from "./loop/create_raft.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import { ENTRY_HEADER_BYTES } from "../log/entry.ts";
import type { Log } from "../log/log.ts";
import { createInternalEntry, createNoopEntry } from "./stored/entries.ts";
import { tryReadEntry } from "./stored/read_entry.ts";
import type { Recovered } from "./stored/recover.ts";
import type {
  BootstrapMember,
  BootstrapResult,
  ReplicaOptions,
} from "./types.ts";

/**
 * The append time of a first entry without a creation time. It is fixed because
 * the entry must be identical on all members that write it.
 */
const NO_CREATION_TIME_MS = 0;

type FirstEntry = Bootstrap["entry"] & { readonly appendTimeMs: number };

/**
 * Writes and syncs the first entries, then restarts Raft from them. Changes
 * nothing if the log is not empty.
 */
export async function bootstrap(
  options: ReplicaOptions,
  parts: {
    readonly recovered: Recovered;
    readonly loop: ReplicaLoop;
    readonly initialMembers: readonly BootstrapMember[];
    readonly createdMs: number | undefined;
  },
): Promise<BootstrapResult> {
  const { recovered, loop } = parts;
  const { createdMs: appendTimeMs = NO_CREATION_TIME_MS } = parts;
  const { hardState, entry } = makeBootstrap(parts.initialMembers);
  const currentTerm = await loop.call((raft) => {
    if (recovered.log.lastIndex > 0) return undefined;
    const firstEntry = { ...entry, appendTimeMs };
    writeFirstEntry(recovered, firstEntry);
    writeLevel(recovered, firstEntry);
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

/**
 * Returns the creation time that the first entry of a log stores. Returns
 * undefined if it stores none, or if the entry is deleted or unreadable.
 */
export function readCreationTimeMs(log: Log): number | undefined | Cold {
  const entry = tryReadEntry(log, BOOTSTRAP_INDEX);
  if (entry === undefined || isCold(entry)) return entry;
  const { appendTimeMs } = entry;
  return appendTimeMs === NO_CREATION_TIME_MS ? undefined : appendTimeMs;
}

function writeFirstEntry(
  { log, pendingEntries }: Recovered,
  entry: FirstEntry,
): void {
  const pendingEntry = createInternalEntry(entry);
  log.append(pendingEntry);
  pendingEntries.append(pendingEntry);
}

/**
 * Appends the feature level in the term of the first entry. No leader
 * has that term, so no other entry can have the same index and term.
 */
function writeLevel(
  { log, pendingEntries, sections }: Recovered,
  firstEntry: FirstEntry,
): void {
  const command = createRaiseLevelCommand(sections.features.supported);
  const meta = encodeCommand(command);
  const pendingEntry = createNoopEntry({
    kind: "control",
    index: logIndex(firstEntry.index + 1),
    term: firstEntry.term,
    appendTimeMs: firstEntry.appendTimeMs,
    sizeBytes: ENTRY_HEADER_BYTES + meta.length,
    command,
    meta,
  });
  log.append(pendingEntry);
  pendingEntries.append(pendingEntry);
}
