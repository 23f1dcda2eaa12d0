/**
 * Tracks recent user events and queries, both to deduplicate them and to replay
 * user events to peers that missed them.
 */
import {
  EVENT_RING_SLOT_MESSAGES_MAX,
  EVENT_RING_SLOTS,
  RECENT_EVENTS_BYTES_MAX,
} from "../swim_limits.ts";
import type { RecentEvents, UserEvent } from "../wire/serf_messages.ts";

/**
 * Deduplicates messages. It has one slot for each of the last 512 Lamport
 * times, with the keys seen at that time.
 */
export class EventRing {
  readonly #slots: { time: number; keys: Set<string> }[] = [];

  /**
   * Records `key` at Lamport time `time` and reports whether it is new.
   * `currentTime` is the local Lamport time. Messages that are too old for the
   * ring, or whose slot is full, count as duplicates.
   */
  addIfNew(key: string, time: number, currentTime: number): boolean {
    if (time + EVENT_RING_SLOTS < currentTime) return false;
    const index = time % EVENT_RING_SLOTS;
    const slot = this.#slots[index];
    if (slot === undefined || slot.time < time) {
      this.#slots[index] = { time, keys: new Set([key]) };
      return true;
    }
    if (slot.time > time || slot.keys.has(key)) return false;
    if (slot.keys.size >= EVENT_RING_SLOT_MESSAGES_MAX) return false;
    slot.keys.add(key);
    return true;
  }
}

type StoredEvent = Pick<UserEvent, "lamportTime" | "name" | "payload">;

/**
 * The most recent user events, which push/pull passes to peers that gossip did
 * not reach.
 */
export class RecentUserEvents {
  /** The events in arrival order. */
  readonly #events: StoredEvent[] = [];
  #totalBytes = 0;

  /** Adds an event and evicts the oldest ones that exceed the size limit. */
  add(event: StoredEvent): void {
    this.#events.push(event);
    this.#totalBytes += storedSizeBytes(event);
    while (this.#totalBytes > RECENT_EVENTS_BYTES_MAX) {
      const oldest = this.#events.shift();
      if (oldest === undefined) return;
      this.#totalBytes -= storedSizeBytes(oldest);
    }
  }

  /** Returns the events grouped by Lamport time. */
  groupByTime(): RecentEvents[] {
    const slots = new Map<number, StoredEvent[]>();
    for (const event of this.#events) {
      const { lamportTime } = event;
      slots.set(lamportTime, [...slots.get(lamportTime) ?? [], event]);
    }
    return [...slots].map(([lamportTime, events]) => ({ lamportTime, events }));
  }
}

/**
 * Returns the size of an event plus a fixed overhead, so that empty events also
 * count.
 */
function storedSizeBytes({ name, payload }: StoredEvent): number {
  return 64 + name.length + payload.length;
}
