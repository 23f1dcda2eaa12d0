/** The queue in which entries proposed on this node wait for Raft. */
import type { LogId } from "../../ids.ts";
import type { LocalEntry } from "./local_entry.ts";

/**
 * A fair queue of entries. Each log has its own queue, as do commands and
 * relocated records. The queues are served round-robin, so a busy log delays
 * another by at most one entry.
 */
export class EntryQueue {
  /** The non-empty queues, in the order in which they are served. */
  readonly #queues = new Map<LogId, LocalEntry[]>();
  #first: LocalEntry | undefined;

  /** The entry to submit next. */
  get first(): LocalEntry | undefined {
    return this.#first;
  }

  /** Returns the queued entries of a log, in order. */
  forLog(logId: LogId): readonly LocalEntry[] {
    return this.#queues.get(logId) ?? [];
  }

  /** Adds an entry to the end of its queue. */
  add(entry: LocalEntry): void {
    const queue = this.#queues.get(entry.queue);
    // With many logs, most queues hold one entry. An array literal allocates no
    // spare capacity.
    if (queue === undefined) this.#queues.set(entry.queue, [entry]);
    else queue.push(entry);
    this.#first ??= entry;
  }

  /** Removes and returns the next entry, and moves its queue to the back. */
  shift(): LocalEntry | undefined {
    const first = this.#first;
    if (first === undefined) return undefined;
    const queue = this.#queues.get(first.queue)!;
    queue.shift();
    this.#queues.delete(first.queue);
    if (queue.length > 0) this.#queues.set(first.queue, queue);
    this.#first = this.#queues.values().next().value?.[0];
    return first;
  }

  /** Removes and returns all entries. */
  takeAll(): LocalEntry[] {
    const all: LocalEntry[] = [];
    for (let entry = this.shift(); entry; entry = this.shift()) all.push(entry);
    return all;
  }
}
