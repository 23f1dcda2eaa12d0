/**
 * The rules by which followers serve fetches (KIP-392). The leader redirects a
 * consumer to a replica in its rack. A follower only returns committed records: its
 * state may be stale, so it leaves every error to the leader.
 */
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { LinkedMap } from "../../../../core/collections/linked_map.ts";
import { MINUTE_MS } from "../../../../core/timing/time.ts";
import { NO_EPOCH } from "../../topics/topic_epochs.ts";
import type { Outcome, Partition } from "../partition_lookup.ts";

/**
 * Minimum interval between two redirects of a partition on one connection. A consumer
 * that returns sooner has had a problem with its replica, so the leader serves it.
 */
export const REDIRECT_INTERVAL_MS = MINUTE_MS;

/** The replicas in the rack of a consumer. */
export interface RackReplicas {
  /** Reports whether this node is in the rack, and is fit to serve as a follower. */
  mayServeAsFollower(): boolean;
  /** Returns the ID of the follower that should serve a log, or undefined for the leader. */
  chooseFollower(logId: LogId): number | undefined;
}

/**
 * Reports whether a follower may serve a read. Only the epoch proves that the consumer
 * and the follower mean the same topic, and not another of the same name.
 */
export function hasCurrentEpoch(
  read: { readonly epoch?: number },
  partition: Partition,
): boolean {
  return partition.epoch !== NO_EPOCH && read.epoch === partition.epoch;
}

/** Replaces a follower's errors, except denials, by one that sends the consumer to the leader. */
export function deferErrorsToLeader<T>(
  outcomes: readonly Outcome<T>[],
): Outcome<T>[] {
  let error: ProglogError | undefined;
  return outcomes.map((outcome) => {
    if (!(outcome instanceof ProglogError)) return outcome;
    if (outcome.code === "permission_denied") return outcome;
    return error ??= new ProglogError(
      "not_leader",
      `Cannot serve the fetch on a follower: ${outcome.message}`,
      { outcome: "not_done", cause: outcome },
    );
  });
}

/** The recent redirects of one connection. */
export class Redirects {
  /** The time of each partition's redirect, oldest first. */
  readonly #timesMs = new LinkedMap<LogId, number>();

  /** Records a redirect. Returns false instead if the partition has had one recently. */
  tryAdd(logId: LogId, nowMs: number): boolean {
    for (const [oldest, timeMs] of this.#timesMs) {
      if (nowMs - timeMs < REDIRECT_INTERVAL_MS) break;
      this.#timesMs.delete(oldest);
    }
    if (this.#timesMs.has(logId)) return false;
    this.#timesMs.set(logId, nowMs);
    return true;
  }
}
