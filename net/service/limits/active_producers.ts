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

/**
 * A moment on the two clocks that measure idle time. A producer is idle once either has
 * advanced by `PRODUCER_ACTIVE_MS`: the wall clock can jump back, and the table's clock
 * stops while no entries are applied.
 */
export interface ProducerTime {
  readonly wallMs: number;
  /** The time on the clock of the producer table, which counts the total. */
  readonly tableMs: number;
}

interface ActiveProducer {
  readonly subject: string;
  readonly used: ProducerTime;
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
  refresh(key: ProducerKey, now: ProducerTime): boolean {
    const producer = this.#producers.get(key);
    if (producer === undefined) return false;
    const { subject, used } = producer;
    if (
      Math.abs(now.wallMs - used.wallMs) >= REFRESH_INTERVAL_MS ||
      Math.abs(now.tableMs - used.tableMs) >= REFRESH_INTERVAL_MS
    ) {
      this.#producers.setLast(key, { subject, used: now });
    }
    return true;
  }

  /** Starts to track a producer. */
  add(key: ProducerKey, subject: string, now: ProducerTime): void {
    this.#producers.set(key, { subject, used: now });
    this.#counts.add(subject, 1);
  }

  /** Evicts the idle and the excess producers, and counts the others by subject. */
  count(now: ProducerTime): Holdings {
    for (const [key, { subject, used }] of this.#producers) {
      const isActive = now.wallMs - used.wallMs < PRODUCER_ACTIVE_MS &&
        now.tableMs - used.tableMs < PRODUCER_ACTIVE_MS;
      if (isActive && this.#producers.size <= this.#countMax) break;
      this.#producers.delete(key);
      this.#counts.add(subject, -1);
    }
    return this.#counts;
  }
}
