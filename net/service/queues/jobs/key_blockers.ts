/**
 * Determines whether a due job waits for an earlier job of its key. The dispatcher knows
 * that only for the jobs that it has admitted. After an election or without workers, it
 * may not have read a job yet, and the answer comes from the store and the log.
 */
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import { type ScanContext, scanRecords } from "../../record_scan.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import type { JobStore } from "../store/job_store.ts";
import { CHAIN, toChainKey } from "../store/store_format.ts";

/** Maximum number of records and bytes that one request searches for earlier jobs. */
const SEARCH_RECORDS_MAX = 10_000;
const SEARCH_BYTES_MAX = 4 * 1024 * 1024;

/** The dependencies of `KeyBlockers`. */
export interface KeyBlockersOptions {
  readonly store: JobStore;
  readonly context: ScanContext;
  /** Returns the leader's state of the queue, if it has any. */
  readonly findQueue: () => LeaderQueue | undefined;
  /** Reports whether a record has a due time that has not passed. */
  readonly isDelayed: (record: NewRecord) => boolean;
}

/** The keys of one queue, as one request finds them. */
export class KeyBlockers {
  readonly #options: KeyBlockersOptions;
  /** The offset of the first due job of each key that the request has seen. */
  readonly #firstOffsets = new Map<string, number>();
  #nextOffset = 0;
  #searchedCount = 0;
  #searchedBytes = 0;

  constructor(options: KeyBlockersOptions) {
    this.#options = options;
  }

  /** Reports whether a due job that does not wait in the store is blocked. */
  async isBlocked(
    offset: number,
    record: NewRecord | undefined,
  ): Promise<boolean> {
    const { store, context, findQueue } = this.#options;
    const key = store.queue.isByKey && record?.key && toOrderKey(record.key);
    const state = findQueue()?.describe(offset)?.state;
    const isPlaced = state !== undefined && state !== "arriving" &&
      state !== "moving";
    if (!key || isPlaced) return state === "blocked";
    const first = findQueue()?.findFirstOfKey(key);
    if (first !== undefined) return first.offset !== offset;
    if (store.queue.store.summary.chainCount > 0) {
      const chain = await store.find(toChainKey(key), CHAIN, context.signal);
      if (chain !== undefined) return chain.guard !== offset;
    }
    await this.#search(key, offset);
    this.#remember(key, offset);
    return this.#firstOffsets.get(key)! < offset;
  }

  /** Reads the open jobs below `end`, until it finds a key or reaches its limits. */
  async #search(key: string, end: number): Promise<void> {
    const { store: { source, queue }, context, isDelayed } = this.#options;
    const mayEnd = (): boolean =>
      this.#firstOffsets.has(key) ||
      this.#searchedCount >= SEARCH_RECORDS_MAX ||
      this.#searchedBytes >= SEARCH_BYTES_MAX;
    if (mayEnd()) return;
    const range = { from: this.#nextOffset, end, skip: queue.finished };
    for await (const scanned of scanRecords(source, range, context)) {
      const { offset, record, sizeBytes } = scanned;
      this.#nextOffset = offset + 1;
      this.#searchedCount += 1;
      this.#searchedBytes += sizeBytes;
      const found = record.key && toOrderKey(record.key);
      if (found && !queue.deadOffsets.has(offset) && !isDelayed(record)) {
        this.#remember(found, offset);
      }
      if (mayEnd()) return;
    }
  }

  #remember(key: string, offset: number): void {
    const first = this.#firstOffsets.get(key) ?? offset;
    this.#firstOffsets.set(key, Math.min(first, offset));
    if (offset === this.#nextOffset) this.#nextOffset += 1;
  }
}
