/**
 * Tracks when producers have last written to the source. A verdict needs a quiet source,
 * because a slow producer may write nothing between two requests of the copy.
 */
import type { TopicCopy } from "./topic_copy.ts";

/** The time without a write after which a topic is quiet. */
export const QUIET_MS = 5_000;
/**
 * The factor by which that time is longer after a change of leader. A producer may hold
 * records until it reconnects, which librdkafka delays for up to 10 s.
 */
const RECONNECT_FACTOR = 3;

/** The last observation of a topic. */
interface Sighting {
  readonly endTotal: number;
  readonly leaders: readonly string[];
  /** The time from which it is quiet. */
  readonly quietFromMs: number;
  /** Whether its ends or leaders have changed during this run. */
  readonly hasChanged: boolean;
}

/** The activity of the source's topics during one run. */
export class SourceActivity {
  readonly #sightings = new WeakMap<TopicCopy, Sighting>();

  constructor(readonly quietMs: number) {}

  /** Takes the ends and leaders of a topic, and returns the time from which it is quiet. */
  observe(topic: TopicCopy, nowMs: number): number {
    const { endTotal, partitions } = topic;
    const leaders = partitions.map(({ leader }) => leader);
    const previous = this.#sightings.get(topic);
    // A producer chooses the timestamps, so they do not show what happened before this run.
    let quietFromMs = previous?.quietFromMs ?? 0;
    const hasNewLeader = previous !== undefined &&
      previous.leaders.some((leader, index) => leader !== leaders[index]);
    if (hasNewLeader) {
      quietFromMs = nowMs + RECONNECT_FACTOR * this.quietMs;
    } else if (previous?.endTotal !== endTotal) {
      quietFromMs = Math.max(quietFromMs, nowMs + this.quietMs);
    }
    const hasChanged = previous !== undefined &&
      (previous.hasChanged || previous.endTotal !== endTotal || hasNewLeader);
    this.#sightings.set(topic, { endTotal, leaders, quietFromMs, hasChanged });
    return quietFromMs;
  }

  /** Reports whether this run has seen a write to a topic, or a change of its leaders. */
  hasChanged(topic: TopicCopy): boolean {
    return this.#sightings.get(topic)?.hasChanged ?? false;
  }
}
