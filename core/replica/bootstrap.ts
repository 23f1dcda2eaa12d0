/**
 * Founds a group: every founder begins its log with the same first entry, the
 * configuration of them all, so that any of them may be elected.
 */
import { term } from "../ids.ts";
import { type Bootstrap, makeBootstrap } from "../raft/bootstrap.ts";
import { createRaft } from "./loop/create_raft.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import { leadersEntry } from "./stored/entries.ts";
import type { Recovered } from "./stored/recover.ts";
import type {
  BootstrapMember,
  BootstrapResult,
  ReplicaOptions,
} from "./types.ts";

/** Of no moment, as the entry must be the same everywhere. */
const FIRST_TIME_MS = 0;

export async function bootstrap(
  options: ReplicaOptions,
  parts: {
    readonly recovered: Recovered;
    readonly loop: ReplicaLoop;
    readonly founders: readonly BootstrapMember[];
  },
): Promise<BootstrapResult> {
  const { recovered, loop } = parts;
  const { hardState, entry } = makeBootstrap(parts.founders);
  const votedIn = await loop.call((raft) => {
    if (recovered.log.lastIndex > 0) return undefined;
    writeFirst(recovered, entry);
    loop.pauseRaft();
    return raft.status.term;
  });
  if (votedIn === undefined) return { ok: false, reason: "not_empty" };
  await recovered.log.sync();
  await loop.call(({ readyNumber }) => {
    // The node may have voted for a candidate that was lost before it sent an entry, so
    // it continues in a term without a vote. After a power loss the term is that of the
    // entry or of the vote again.
    const begun = { ...hardState, term: term(votedIn + 1) };
    // The loop tracks durability by the numbers of Readies, so they must continue.
    const raft = createRaft(options, { ...recovered, hardState: begun }, {
      readyNumber,
    });
    loop.replaceRaft(raft, begun.term);
  });
  return { ok: true };
}

function writeFirst(
  { log, openEntries }: Recovered,
  entry: Bootstrap["entry"],
): void {
  const first = leadersEntry({ ...entry, appendTimeMs: FIRST_TIME_MS });
  log.append(first);
  openEntries.append(first);
}
