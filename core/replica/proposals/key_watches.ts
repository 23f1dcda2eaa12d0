/**
 * Detects writes to keys while the leader evaluates a condition on them (optimistic
 * concurrency control). A watch covers all partitions of a topic, including those that
 * are added later. Records are scanned only while their topic has a watch.
 */
import type { Proposal } from "../../cluster/proposal.ts";
import type { Topics } from "../../cluster/topics/topics.ts";
import { type LogId, logIndex } from "../../ids.ts";
import { decodeEntryRecords } from "../../log/compressed_batch.ts";
import { hasKey } from "../../log/record/key_filter.ts";
import { RecordCursor } from "../../log/record/record_walk.ts";
import { hashKey } from "../../pack/key_table.ts";

/** A key in the topic that a log belongs to. */
export interface WatchedKey {
  readonly logId: LogId;
  readonly key: Uint8Array;
}

/** A watch on the keys of one atomic write. */
export interface KeyWatch {
  /** The watched topics, each identified by the log of its first partition. */
  readonly topicIds: readonly LogId[];
  /** Whether a record with a watched key was queued while the watch was open. */
  readonly isInvalidated: boolean;
  /** Ends the watch. It is idempotent. */
  close(): void;
}

/** One key of an open watch. */
interface Registration {
  readonly topicId: LogId;
  readonly key: Uint8Array;
  readonly hash: number;
  readonly invalidate: () => void;
}

/** The open watches of a leader. */
export class KeyWatches {
  readonly #topics: Topics;
  /** The registrations by topic, and then by the hash of their key. */
  readonly #registrations = new Map<LogId, Map<number, Set<Registration>>>();

  constructor(topics: Topics) {
    this.#topics = topics;
  }

  /** Returns the first partition of the topic that a log belongs to. */
  getTopicId(logId: LogId): LogId {
    return this.#topics.findByLog(logId)?.topic.logIds[0] ?? logId;
  }

  /** Opens a watch. The caller must close it. */
  open(keys: readonly WatchedKey[]): KeyWatch {
    const invalidate = (): void => {
      watch.isInvalidated = true;
      watch.close();
    };
    const registrations = keys.map(({ logId, key }): Registration => {
      const topicId = this.getTopicId(logId);
      const slice = { bytes: key, keyStart: 0, keyEnd: key.length };
      return { topicId, key, hash: hashKey(topicId, slice), invalidate };
    });
    const watch = {
      topicIds: [...new Set(registrations.map(({ topicId }) => topicId))],
      isInvalidated: false,
      close: (): void => {
        for (const item of registrations.splice(0)) this.#unregister(item);
      },
    };
    for (const item of registrations) this.#register(item);
    return watch;
  }

  /** Invalidates the watches on the keys of records that are being queued for a log. */
  invalidate(
    logId: LogId,
    proposal: Pick<Proposal, "records" | "count" | "expansionBytes">,
  ): void {
    if (this.#registrations.size === 0) return;
    const topicId = this.getTopicId(logId);
    const byHash = this.#registrations.get(topicId);
    if (byHash === undefined) return;
    const records = decodeEntryRecords({
      index: logIndex(0),
      codec: proposal.expansionBytes === undefined ? "none" : "kafka",
      recordCount: proposal.count,
      records: proposal.records as Uint8Array<ArrayBuffer>,
    });
    for (const cursor = new RecordCursor(records); cursor.next();) {
      byHash.get(hashKey(topicId, cursor))?.forEach(({ key, invalidate }) => {
        if (hasKey(cursor, key)) invalidate();
      });
    }
  }

  #register(registration: Registration): void {
    const { topicId, hash } = registration;
    const byHash = this.#registrations.get(topicId) ??
      new Map<number, Set<Registration>>();
    const bucket = byHash.get(hash) ?? new Set<Registration>();
    byHash.set(hash, bucket.add(registration));
    this.#registrations.set(topicId, byHash);
  }

  #unregister(registration: Registration): void {
    const { topicId, hash } = registration;
    const byHash = this.#registrations.get(topicId)!;
    const bucket = byHash.get(hash)!;
    bucket.delete(registration);
    if (bucket.size === 0) byHash.delete(hash);
    if (byHash.size === 0) this.#registrations.delete(topicId);
  }
}
