/**
 * Decides which discarded records must not be appended again, because that would
 * expose an aborted transaction, or only a part of one, or repeat one.
 */
import type {
  CommittedEntry,
  ProducerMark,
} from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isSameEpoch } from "../../cluster/transactions/transactions.ts";
import type { Transaction } from "../../cluster/transactions/types.ts";
import { PUBLISHER_ID } from "../../cluster/producers/producer_ids.ts";

/** The reason why records are withheld. The values are stored, and are permanent. */
export type WithholdingReason =
  | "aborted"
  /** The transaction had not ended at the last entry. */
  | "open"
  /** The transaction committed, but some of its records are not among the entries. */
  | "partial"
  /** The cluster has kept the decision of the atomic write, and publishes it itself. */
  | "kept"
  /** The records may belong to a transaction whose outcome was not recorded. */
  | "unknown";

/** The records of one request: their entry, their position in it, and their number. */
type Batch = readonly [index: number, relativeOffset: number, count: number];

/** The records of one request that are withheld. */
export type WithheldBatch = readonly [...Batch, reason: WithholdingReason];

/** The discarded part of a Kafka transaction that is still open. */
interface OpenTransaction {
  readonly openedIndex: number;
  /** Whether it also has records before the discarded entries. */
  readonly isPartial: boolean;
  readonly batches: Batch[];
}

/** Follows the transactions of discarded entries while those are replayed. */
export class OutcomeTracker {
  readonly #sections: Sections;
  readonly #firstIndex: number;
  readonly #withheld: WithheldBatch[] = [];
  readonly #open = new Map<Transaction, OpenTransaction>();
  /** The published parts of atomic writes, each with the index of its decision. */
  readonly #published: { readonly id: number; readonly batch: Batch }[] = [];

  /** `firstIndex` is the first discarded entry. The replay must start before it. */
  constructor(sections: Sections, firstIndex: number) {
    this.#sections = sections;
    this.#firstIndex = firstIndex;
  }

  /** Accounts for an entry that has just been applied to the sections. */
  add(entry: CommittedEntry): void {
    if (entry.index < this.#firstIndex) return;
    for (const mark of entry.marks) this.#addBatch(entry, mark);
    if (entry.command === undefined) return;
    for (
      const [transaction, { openedIndex, isPartial, batches }] of this.#open
    ) {
      if (transaction.openedIndex === openedIndex) continue;
      this.#open.delete(transaction);
      if (transaction.state !== "committed") this.#withhold(batches, "aborted");
      else if (isPartial) this.#withhold(batches, "partial");
    }
  }

  /** Returns the withheld records. Call it once, after the last entry. */
  finish(): WithheldBatch[] {
    for (const { batches } of this.#open.values()) {
      this.#withhold(batches, "open");
    }
    const { atomicWrites } = this.#sections;
    const unpublishedIds = new Set(
      atomicWrites.listLogs().flatMap((logId) => atomicWrites.listParts(logId))
        .map(({ id }) => id),
    );
    for (const { id, batch } of this.#published) {
      if (id < this.#firstIndex) this.#withhold([batch], "kept");
      else if (unpublishedIds.has(id)) this.#withhold([batch], "partial");
    }
    return this.#withheld;
  }

  #addBatch({ index, logId }: CommittedEntry, mark: ProducerMark): void {
    const batch: Batch = [index, mark.relativeOffset, mark.count];
    if (mark.producerId === PUBLISHER_ID) {
      this.#published.push({ id: mark.sequence, batch });
      return;
    }
    const transaction = this.#sections.transactions.findByProducer(
      mark.producerId,
    );
    if (transaction === undefined || mark.count === 0) return;
    if (!isSameEpoch(transaction, mark) || !transaction.ranges.has(logId)) {
      return this.#withhold([batch], "aborted");
    }
    const open = this.#open.get(transaction) ?? {
      openedIndex: transaction.openedIndex,
      isPartial: transaction.firstIndex < this.#firstIndex,
      batches: [],
    };
    open.batches.push(batch);
    this.#open.set(transaction, open);
  }

  #withhold(batches: readonly Batch[], reason: WithholdingReason): void {
    for (const batch of batches) this.#withheld.push([...batch, reason]);
  }
}
