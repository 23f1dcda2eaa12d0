/**
 * Drives the workers, and checks their reports. A worker is a process with one member
 * of each of two share groups on the topic "jobs".
 *
 * The group "implicit" accepts every record. The group "explicit" acts on the values
 * "reject", "release-always", "release-once" and "renew", and accepts all others.
 *
 * A worker prints `EVENT GROUP PARTITION:OFFSET TIME_MS DELIVERY_COUNT`. The events are
 * `delivered`, which alone has a delivery count, `accepted` before it sends an
 * acceptance, and `confirmed` when that has succeeded. After a line of input, each
 * member prints `held` for the records of its next poll, and never acknowledges them.
 */
import assert from "node:assert/strict";
import { LineProcess } from "../kafka/load.ts";

/** The IDs of the groups, which are also their acknowledgement modes. */
export const GROUPS = ["implicit", "explicit"] as const;

/** One line of a worker's output. */
export interface Report {
  readonly event: string;
  readonly worker: string;
  readonly group: string;
  /** The record, as PARTITION:OFFSET. */
  readonly id: string;
  readonly timeMs: number;
  readonly deliveryCount: number;
}

/** The reports of all workers. */
export class History {
  readonly #reports: Report[] = [];

  /** Starts a worker that reports to this history. */
  startWorker(worker: string, commandLine: readonly string[]): LineProcess {
    return new LineProcess(worker, commandLine, (words) => {
      const [event, group, id] = words;
      const [timeMs, deliveryCount] = words.slice(3).map(Number);
      this.#reports.push({ event, worker, group, id, timeMs, deliveryCount });
    });
  }

  /** Returns a group's reports of one event, ordered by time. */
  select(group: string, event: string): Report[] {
    return this.#reports.filter((it) =>
      it.group === group && it.event === event
    )
      .sort((a, b) => a.timeMs - b.timeMs);
  }

  /** Returns the records for which a group has reported an event. */
  ids(group: string, event: string): Set<string> {
    return new Set(this.select(group, event).map(({ id }) => id));
  }

  /** Returns the longest time without a delivery among those that ended after `sinceMs`. */
  longestPauseMs(group: string, sinceMs: number): number {
    const times = this.select(group, "delivered").map(({ timeMs }) => timeMs);
    return Math.max(
      ...times.slice(1).map((end, n) => end > sinceMs ? end - times[n] : 0),
    );
  }

  /** Checks that no record was delivered again after its acceptance was confirmed. */
  assertConfirmationsAreFinal(group: string): void {
    const deliveries = Map.groupBy(
      this.select(group, "delivered"),
      ({ id }) => id,
    );
    const confirmed = new Set<string>();
    for (const { id, worker, timeMs } of this.select(group, "confirmed")) {
      assert.ok(!confirmed.has(id), `${group} accepted ${id} twice`);
      confirmed.add(id);
      const all = deliveries.get(id)!;
      const accepted = all.findLast((it) =>
        it.worker === worker && it.timeMs <= timeMs
      )!;
      // A slow member can report an earlier delivery late, with a lower count.
      const later = all.filter((it) =>
        it.timeMs > timeMs && it.deliveryCount >= accepted.deliveryCount
      );
      assert.deepEqual(later, [], `${group} received ${id} after accepting it`);
    }
  }
}
