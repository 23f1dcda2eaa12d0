/**
 * Implements the queue of messages to gossip, each of which is transmitted a
 * bounded number of times. Packets are filled with the least transmitted
 * messages first, then the longest, then the newest. A new message replaces a
 * queued one with the same key.
 */
import { binarySearch } from "../collections/binary_search.ts";
import { BROADCASTS_MAX } from "./swim_limits.ts";

interface Broadcast {
  readonly key: string;
  readonly bytes: Uint8Array;
  readonly id: number;
  transmitCount: number;
}

/** The space available for broadcasts in one packet. */
export interface PacketBudget {
  /** Framing overhead per message. */
  readonly overheadBytes: number;
  readonly limitBytes: number;
  readonly countMax: number;
}

/**
 * Returns how many times a message is transmitted in a cluster of `memberCount`
 * nodes.
 */
export function transmissionsMax(
  multiplier: number,
  memberCount: number,
): number {
  return multiplier * Math.ceil(Math.log10(memberCount + 1));
}

/** A bounded priority queue of broadcasts. */
export class BroadcastQueue {
  readonly #multiplier: number;
  readonly #byKey = new Map<string, Broadcast>();
  /**
   * The broadcasts grouped by transmission count. Each tier is sorted by
   * `compareBroadcasts`.
   */
  readonly #tiers: Broadcast[][] = [];
  #nextId = 1;

  constructor(retransmitMultiplier: number) {
    this.#multiplier = retransmitMultiplier;
  }

  /** The number of queued messages. */
  get size(): number {
    return this.#byKey.size;
  }

  /** Reports whether the message with this key has transmissions left. */
  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /**
   * Queues a message under `key`. If the queue is full, the oldest message is
   * dropped.
   */
  push(key: string, bytes: Uint8Array): void {
    this.remove(key);
    if (this.#byKey.size >= BROADCASTS_MAX) {
      const [oldest] = this.#byKey.keys();
      this.remove(oldest!);
    }
    const broadcast = { key, bytes, id: this.#nextId++, transmitCount: 0 };
    this.#byKey.set(key, broadcast);
    this.#insert(broadcast);
  }

  /** Removes the message with this key, if any. */
  remove(key: string): void {
    const broadcast = this.#byKey.get(key);
    if (broadcast === undefined) return;
    this.#byKey.delete(key);
    const tier = this.#tiers[broadcast.transmitCount]!;
    tier.splice(findPosition(tier, broadcast), 1);
  }

  /**
   * Returns the messages that fit in one packet and counts them as transmitted.
   */
  take(budget: PacketBudget, memberCount: number): Uint8Array[] {
    if (this.#byKey.size === 0) return [];
    const taken: Broadcast[] = [];
    let remainingBytes = budget.limitBytes;
    for (const tier of this.#tiers) {
      let i = findFirstFitting(tier, remainingBytes - budget.overheadBytes);
      while (i < tier.length && taken.length < budget.countMax) {
        const broadcast = tier[i]!;
        if (broadcast.bytes.length + budget.overheadBytes > remainingBytes) {
          i++;
          continue;
        }
        remainingBytes -= broadcast.bytes.length + budget.overheadBytes;
        taken.push(broadcast);
        tier.splice(i, 1);
      }
    }
    this.#countAsSent(taken, memberCount);
    return taken.map((broadcast) => broadcast.bytes);
  }

  #countAsSent(taken: readonly Broadcast[], memberCount: number): void {
    const transmitLimit = transmissionsMax(this.#multiplier, memberCount);
    for (const broadcast of taken) {
      broadcast.transmitCount++;
      if (broadcast.transmitCount >= transmitLimit) {
        this.#byKey.delete(broadcast.key);
      } else this.#insert(broadcast);
    }
  }

  #insert(broadcast: Broadcast): void {
    while (this.#tiers.length <= broadcast.transmitCount) this.#tiers.push([]);
    const tier = this.#tiers[broadcast.transmitCount]!;
    tier.splice(findPosition(tier, broadcast), 0, broadcast);
  }
}

/** Orders broadcasts longest first, then newest first. No two compare equal. */
function compareBroadcasts(a: Broadcast, b: Broadcast): number {
  return b.bytes.length - a.bytes.length || b.id - a.id;
}

function findPosition(
  tier: readonly Broadcast[],
  broadcast: Broadcast,
): number {
  return binarySearch(
    tier,
    (other) => compareBroadcasts(other, broadcast) >= 0,
  );
}

function findFirstFitting(
  tier: readonly Broadcast[],
  limitBytes: number,
): number {
  return binarySearch(tier, (other) => other.bytes.length <= limitBytes);
}
