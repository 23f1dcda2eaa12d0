/** Tells whether an entry in the archive is part of this replica's own history. */
import {
  describeLastEntry,
  type EntryIdentity,
} from "../../archive/objects.ts";
import { LinkedMap } from "../../collections/linked_map.ts";
import type { Log } from "../../log/log.ts";
import { NO_PAUSE } from "../../pack/run.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import { readCommitted } from "./entry_source.ts";

/** Maximum number of results that are cached. */
const CACHED_MAX = 64;

/** The result of a comparison. It is "unknown" if the node has dropped the entry. */
export type Kinship = "same" | "different" | "unknown";

/** The dependencies of `History`. */
export interface HistoryParts {
  readonly log: Log;
  readonly pendingEntries: Pick<PendingEntries, "applied">;
  /** Resolves when this node has applied every entry that was committed before. */
  readonly catchUp: () => Promise<void>;
  /** Throws once the log may no longer be read. */
  readonly checkIsOpen: () => void;
}

/** The committed entries of a replica. */
export class History {
  readonly #parts: HistoryParts;
  /** The latest conclusive results. They outlast the segments of their entries. */
  readonly #results = new LinkedMap<string, Kinship>();

  constructor(parts: HistoryParts) {
    this.#parts = parts;
  }

  /**
   * Reports whether the cluster has committed an entry with this index. Rejects if
   * this node lacks it and cannot reach a leader.
   */
  async reaches(index: number): Promise<boolean> {
    const { pendingEntries, catchUp } = this.#parts;
    // A leader that has been replaced finds the entries of its successor.
    if (index > pendingEntries.applied.index) await catchUp();
    return index <= pendingEntries.applied.index;
  }

  /**
   * Compares an entry with the applied entry at its index. One that is beyond the
   * applied entries counts as different, so call `reaches` first.
   */
  async compare(entry: EntryIdentity): Promise<Kinship> {
    const { log, pendingEntries } = this.#parts;
    if (entry.index === 0) return "same";
    if (entry.index > pendingEntries.applied.index) return "different";
    const known = this.#results.get(toKey(entry));
    if (known !== undefined) return known;
    const own = await this.#identify(entry.index);
    if (own === undefined) {
      return entry.term > log.startPoint.term ? "different" : "unknown";
    }
    const isSame = own.term === entry.term &&
      (own.checksum === entry.checksum || own.checksum === 0 ||
        entry.checksum === 0);
    return this.#remember(entry, isSame ? "same" : "different");
  }

  /** Resolves to the identity of the last applied entry. */
  async identifyApplied(): Promise<EntryIdentity> {
    for (;;) {
      const entry = await this.#identify(
        this.#parts.pendingEntries.applied.index,
      );
      if (entry === undefined) continue;
      this.#remember(entry, "same");
      return entry;
    }
  }

  /** Resolves to undefined if the entry has been dropped. Rejects if it is damaged. */
  async #identify(index: number): Promise<EntryIdentity | undefined> {
    const { log, checkIsOpen } = this.#parts;
    const read = await readCommitted(
      { log, checkLeadership: checkIsOpen, pause: NO_PAUSE },
      { firstIndex: index, lastIndex: index, bytesMax: Infinity },
    );
    if (read !== undefined) {
      const { term, checksum } = describeLastEntry(read.bytes);
      return { index, term, checksum };
    }
    const { startPoint } = log;
    return index === startPoint.index
      ? { index, term: startPoint.term, checksum: 0 }
      : undefined;
  }

  #remember(entry: EntryIdentity, kinship: Kinship): Kinship {
    this.#results.set(toKey(entry), kinship);
    this.#results.trim(CACHED_MAX);
    return kinship;
  }
}

function toKey({ index, term, checksum }: EntryIdentity): string {
  return `${index} ${term} ${checksum}`;
}
