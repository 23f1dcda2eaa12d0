/** A handle to one log of a replica, used by request handlers. */
import type { Accepted, Proposal } from "../../cluster/proposal.ts";
import type { Range } from "../../cluster/transactions/types.ts";
import type { Cold } from "../../cold_read.ts";
import type { LogId, Offset } from "../../ids.ts";
import type { CommittedReadRequest } from "../../log/read/record_run.ts";
import type { ScannedBatch } from "./keys/unpacked_keys.ts";
import type { NewestRecords, ReplicaReader } from "./reader.ts";
import type { ReadConsistency } from "../types.ts";

/** The operations that a `ReplicaLog` delegates to its replica. */
export interface LogOwner {
  readonly repairDamage: () => Promise<void>;
  propose(proposal: Proposal, logId: LogId): Promise<Accepted>;
  trim(before: Offset, logId: LogId): Promise<number>;
  reclaim(): Promise<number>;
  readBarrier(freshness: ReadConsistency, signal?: AbortSignal): Promise<void>;
}

/**
 * One log of a replica. The handle holds only the log's ID. The log may be
 * deleted at any time, after which it appears empty.
 */
export class ReplicaLog {
  readonly #replica: LogOwner;
  readonly #reader: ReplicaReader;
  readonly #id: LogId;

  constructor(replica: LogOwner, reader: ReplicaReader, id: LogId) {
    this.#replica = replica;
    this.#reader = reader;
    this.#id = id;
  }

  /** The ID of the log. */
  get id(): LogId {
    return this.#id;
  }

  /** The offset of the first record that has not been deleted. */
  get lowestOffset(): Offset {
    return this.#reader.lowestOffset(this.#id);
  }

  /** The offset after the last record, even if that is open or aborted. */
  get endOffset(): Offset {
    return this.#reader.endOffset(this.#id);
  }

  /** The stable offset, at which reads stop. See `ReplicaReader.stableOffset`. */
  get stableOffset(): Offset {
    return this.#reader.stableOffset(this.#id);
  }

  /** Whether compaction or transactions may have left gaps between the offsets. */
  get mayHaveGaps(): boolean {
    return this.#reader.mayHaveGaps(this.#id);
  }

  /** The offset below which all records are in packs or deleted. */
  get packedOffset(): Offset {
    return this.#reader.packedOffset(this.#id);
  }

  /** The offset below which records may have superseded others. */
  get compactedOffset(): Offset {
    return this.#reader.compactedOffset(this.#id);
  }

  /** The offset below which no two records have the same key. */
  get cleanOffset(): Offset {
    return this.#reader.cleanOffset(this.#id);
  }

  /** The offset below which compaction has removed the tombstones. */
  get expiredOffset(): Offset {
    return this.#reader.expiredOffset(this.#id);
  }

  /** Identifies the stored content. See `ReplicaReader.contentVersion`. */
  get contentVersion(): string | undefined {
    return this.#reader.contentVersion;
  }

  /** Counts the aborted offsets in a range. See `ReplicaReader.countAborted`. */
  countAborted(range: Range): number {
    return this.#reader.countAborted(this.#id, range);
  }

  /** Counts the records from an offset on. See `ReplicaReader.countRecords`. */
  countRecords(from: number): number {
    return this.#reader.countRecords(this.#id, from);
  }

  /** Appends records. See `Replica.propose`. */
  propose(proposal: Proposal): Promise<Accepted> {
    return this.#replica.propose(proposal, this.#id);
  }

  /** Reads committed records. See `ReplicaReader.read`. */
  read(request: CommittedReadRequest) {
    return this.#reader.read(this.#id, request);
  }

  /** Adds records that a cache has served to the traffic that `read` counts. */
  countRead(sizeBytes: number): void {
    this.#reader.readBytes.add(this.#id, sizeBytes);
  }

  /**
   * Returns the offset of the first record appended at or after `timeMs`, or
   * `Cold` if the search would block on disk I/O.
   */
  offsetAtTime(timeMs: number): Offset | Cold {
    return this.#reader.offsetAtTime(this.#id, timeMs);
  }

  /** Estimates the append time of a packed record. See `ReplicaReader`. */
  estimatePackedTimeMs(
    recordOffset: number,
    nowMs?: number,
  ): number | undefined {
    return this.#reader.estimatePackedTimeMs(this.#id, recordOffset, nowMs);
  }

  /** Returns an upper bound on the append time of a packed record. */
  getPackedTimeMaxMs(recordOffset: number): number | undefined {
    return this.#reader.getPackedTimeMaxMs(this.#id, recordOffset);
  }

  /** Reports whether a record is in a local pack. See `ReplicaReader`. */
  isInLocalPack(recordOffset: number): boolean {
    return this.#reader.isInLocalPack(this.#id, recordOffset);
  }

  /** Returns the shortest suffix of the log that has at least `bytes` bytes. */
  newest(bytes: number): Promise<NewestRecords> {
    return this.#reader.newest(this.#id, bytes);
  }

  /** Returns the newest record of a key. See `ReplicaReader.findLatest`. */
  findLatest(
    key: Uint8Array,
    signal: AbortSignal,
    deadlineMs?: number,
  ): Promise<ScannedBatch | undefined> {
    return this.#reader.findLatest(this, key, signal, deadlineMs);
  }

  /** Resolves when the record at `from` is readable or `signal` aborts. */
  whenReadable(from: Offset, signal: AbortSignal): Promise<void> {
    return this.#reader.whenReadable(this.#id, from, signal);
  }

  /** Waits until local reads are up to date. See `Replica.readBarrier`. */
  readBarrier(freshness: ReadConsistency, signal?: AbortSignal): Promise<void> {
    return this.#replica.readBarrier(freshness, signal);
  }

  /** Deletes the records before an offset. See `Replica.trim`. */
  trim(before: Offset): Promise<number> {
    return this.#replica.trim(before, this.#id);
  }

  /** Frees the space of trimmed records. See `Replica.reclaim`. */
  reclaim(): Promise<number> {
    return this.#replica.reclaim();
  }

  /** Tries to repair every known damaged entry with a copy from a peer. */
  repairDamage(): Promise<void> {
    return this.#replica.repairDamage();
  }
}
