/**
 * Attributes active producers to subjects. The replicated producer table stores no
 * subjects, so a leader learns them from the appends that it receives.
 */
import type { ProducerKey } from "../../../core/cluster/producers/producer_table.ts";
import {
  type Holdings,
  SubjectCounts,
} from "../../../core/cluster/subject_counts.ts";
import { LinkedMap } from "../../../core/collections/linked_map.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";

/** The time after its last append for which a producer counts as active. */
export const PRODUCER_ACTIVE_MS = HOUR_MS;
/** The precision of the times of use. It keeps most appends from reordering the map. */
const REFRESH_INTERVAL_MS = 10_000;

interface ActiveProducer {
  readonly subject: string;
  readonly usedMs: number;
}

/** The producers that have recently appended through this node. */
export class ActiveProducers {
  readonly #countMax: number;
  /** The producers, least recently used first. */
  readonly #producers = new LinkedMap<ProducerKey, ActiveProducer>();
  readonly #counts = new SubjectCounts();

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Records an append of a producer. Returns false if the producer is not tracked. */
  refresh(key: ProducerKey, nowMs: number): boolean {
    const producer = this.#producers.get(key);
    if (producer === undefined) return false;
    if (Math.abs(nowMs - producer.usedMs) >= REFRESH_INTERVAL_MS) {
      this.#producers.setLast(key, {
        subject: producer.subject,
        usedMs: nowMs,
      });
    }
    return true;
  }

  /** Starts to track a producer. */
  add(key: ProducerKey, subject: string, nowMs: number): void {
    this.#producers.set(key, { subject, usedMs: nowMs });
    this.#counts.add(subject, 1);
  }

  /** Evicts the idle and the excess producers, and counts the others by subject. */
  count(nowMs: number): Holdings {
    for (const [key, { subject, usedMs }] of this.#producers) {
      const isActive = nowMs - usedMs < PRODUCER_ACTIVE_MS;
      if (isActive && this.#producers.size <= this.#countMax) break;
      this.#producers.delete(key);
      this.#counts.add(subject, -1);
    }
    return this.#counts;
  }
}
