/**
 * The queue in which entries proposed on this node wait to be submitted to
 * Raft.
 */
import type { LogId } from "../../ids.ts";
import { LinkedMap } from "../../collections/linked_map.ts";
import type { LocalEntry } from "./local_entry.ts";

/**
 * A fair queue of entries. Each log has its own queue, as do commands and
 * relocated records. The queues are served round-robin, so a busy log delays
 * another by at most one entry.
 */
export class EntryQueue {
  /** The non-empty queues, in the order in which they are served. */
  readonly #queues = new LinkedMap<LogId, LocalEntry[]>();
  #first: LocalEntry | undefined;

  /** The entry to submit next. */
  get first(): LocalEntry | undefined {
    return this.#first;
  }

  /** Returns the queued entries of a log, in order. */
  listByLog(logId: LogId): readonly LocalEntry[] {
    return this.#queues.get(logId) ?? [];
  }

  /** Adds an entry to the end of its queue. */
  add(entry: LocalEntry): void {
    const queue = this.#queues.get(entry.queueKey);
    // With many logs, most queues hold one entry. An array literal allocates no
    // spare capacity.
    if (queue === undefined) this.#queues.set(entry.queueKey, [entry]);
    else queue.push(entry);
    this.#first ??= entry;
  }

  /** Serves a queue next, out of turn, and reports whether it has an entry. */
  promote(queueKey: LogId): boolean {
    const entry = this.#queues.get(queueKey)?.[0];
    this.#first = entry ?? this.#first;
    return entry !== undefined;
  }

  /** Removes and returns the next entry, and moves its queue to the back. */
  shift(): LocalEntry | undefined {
    const first = this.#first;
    if (first === undefined) return undefined;
    const queue = this.#queues.get(first.queueKey)!;
    queue.shift();
    if (queue.length > 0) this.#queues.setLast(first.queueKey, queue);
    else this.#queues.delete(first.queueKey);
    this.#first = this.#queues.first?.[0];
    return first;
  }

  /** Removes and returns all entries. */
  takeAll(): LocalEntry[] {
    const entries: LocalEntry[] = [];
    for (let entry = this.shift(); entry; entry = this.shift()) {
      entries.push(entry);
    }
    return entries;
  }
}
