/**
 * Finds the replacements that a backup has interrupted: the ID belongs to the new job, but
 * the ledger does not mark the previous one as replaced yet.
 */
import { decode } from "../../../core/bytes/layout.ts";
import { decodeStoredValue } from "../../../core/cluster/atomic_writes/ledger_entries.ts";
import type { LogId } from "../../../core/ids.ts";
import { ENTRY_KINDS } from "../../../net/service/ledger/types.ts";
import {
  parseReplacedKey,
  POSITION,
} from "../../../net/service/queues/outcomes/job_entries.ts";

/** Collects the unfinished replacements from the entries of ledgers, in any order. */
export class PendingReplacements {
  /** The offsets that ID entries name as replaced, by log. */
  readonly #named = new Map<LogId, Set<number>>();
  /** The offsets that have a mark, by log. */
  readonly #marked = new Map<LogId, Set<number>>();

  /** Reads an entry of the ledger of the topic with the partitions `logIds`. */
  add(logIds: readonly LogId[], key: string, bytes: Uint8Array): void {
    const isId = key.startsWith(ENTRY_KINDS.jobId);
    const job = isId ? decodeReplacedJob(bytes) : parseReplacedKey(key);
    const logId = job && logIds[job.partition];
    if (job === undefined || logId === undefined) return;
    const jobs = isId ? this.#named : this.#marked;
    jobs.set(logId, (jobs.get(logId) ?? new Set()).add(job.offset));
  }

  /** Returns the offsets of the replaced jobs without a mark, by log. */
  list(): Map<LogId, Set<number>> {
    return new Map(
      this.#named.entries().map(([logId, offsets]) => [
        logId,
        offsets.difference(this.#marked.get(logId) ?? new Set()),
      ]),
    );
  }
}

function decodeReplacedJob(bytes: Uint8Array) {
  const { value } = decodeStoredValue(bytes);
  return decode(POSITION, value, "the position of a job").origin?.replaces;
}
