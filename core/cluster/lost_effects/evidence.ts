/**
 * The evidence from which the effects of lost entries are inferred.
 *
 * A command is evaluated again on every replay, so without a lost entry, later
 * commands could have other outcomes than their clients saw. Those commands also
 * show what the state must have been, such as the epoch of their producer.
 */
import type { LogId } from "../../ids.ts";
import type { CursorState } from "../cursors/cursors.ts";
import type { CommittedEntry } from "../replicated_state.ts";
import type { SectionSet } from "../section_set.ts";
import { tryDecodeTransactionCommand } from "../transactions/commands.ts";
import type { IdleId } from "../transactions/types.ts";
import { PUBLISHER_ID } from "../producers/producer_ids.ts";

/** A change that restores an effect of lost entries. */
export interface Correction {
  /** The name of the changed object, for messages. */
  readonly subject: string;
  /** Changes the state just before the entry that needs the correction. */
  readonly apply: (sections: SectionSet) => void;
  /** Changes the state at the start of the replay instead. It defaults to `apply`. */
  readonly applyAtStart?: (sections: SectionSet) => void;
}

/** A run of lost entries. */
export interface LostRange {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** A range of lost entries, as a replay finds it. */
export interface Loss {
  readonly range: LostRange;
  readonly evidence: Evidence;
  /** The cursors at the last damage that may have held a command. */
  readonly cursors: readonly CursorState[] | undefined;
  /** Reports whether the range may have held records of a log. */
  readonly hasLostRecords: (logId: LogId) => boolean;
}

/** The inference of a section's lost effects during one replay. */
export interface Inference {
  /** Yields the corrections that an entry needs. The caller must apply each at once. */
  infer(sections: SectionSet, entry: CommittedEntry): Iterable<Correction>;
  /** Returns the inference for a replay that starts where this one has ended. */
  fork(): Inference;
}

/** The facts that only later entries reveal. They are collected before a replay. */
export class Evidence {
  readonly #firstIndex: number;
  /** A bitmap of the entries whose atomic writes were published. */
  readonly #published: Uint8Array;
  readonly #owners = new Map<string, string>();
  readonly #ids = new Map<bigint, string>();
  /** The producer IDs of all batches. */
  readonly #writers = new Set<bigint>();
  #lastPublishedIndex = 0;

  /** Creates an empty instance for the entries from `from` to `to`. */
  constructor({ from, to }: { readonly from: number; readonly to: number }) {
    this.#firstIndex = from;
    this.#published = new Uint8Array(Math.ceil((to - from + 1) / 8));
  }

  /** The index of the last atomic write that was published, or 0. */
  get lastPublishedIndex(): number {
    return this.#lastPublishedIndex;
  }

  /** Adds the next intact entry. */
  add({ marks, command }: CommittedEntry): void {
    for (const { producerId, sequence } of marks) {
      this.#writers.add(producerId);
      const bit = sequence - this.#firstIndex;
      if (producerId !== PUBLISHER_ID || bit < 0) continue;
      this.#published[bit >>> 3]! |= 1 << (bit & 7);
      this.#lastPublishedIndex = Math.max(this.#lastPublishedIndex, sequence);
    }
    const decoded = command && tryDecodeTransactionCommand(command);
    if (decoded?.kind === "init" && !this.#owners.has(decoded.id)) {
      this.#owners.set(decoded.id, decoded.owner);
    }
  }

  /** Adds a transactional ID that the node had applied before the entries were damaged. */
  addApplied({ id, owner, producerId }: IdleId): void {
    this.#ids.set(producerId, id);
    this.#owners.set(id, owner);
  }

  /** Like `addApplied`, for a compacted ID. It is kept only if an entry has a batch of it. */
  addCompacted(stored: IdleId): void {
    if (this.#writers.has(stored.producerId)) this.addApplied(stored);
  }

  /** Returns the applied transactional ID that has a producer ID, if any. */
  findId(producerId: bigint): string | undefined {
    return this.#ids.get(producerId);
  }

  /** Reports whether the atomic write of an entry was published, and so had succeeded. */
  isPublished(index: number): boolean {
    const bit = index - this.#firstIndex;
    return ((this.#published[bit >>> 3] ?? 0) & 1 << (bit & 7)) !== 0;
  }

  /** Returns the owner of a transactional ID, if it is known. */
  findOwner(id: string): string | undefined {
    return this.#owners.get(id);
  }
}
