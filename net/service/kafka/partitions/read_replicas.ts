/**
 * The rules by which followers serve fetches (KIP-392). The leader redirects a
 * consumer to a replica in its rack, or to any follower while it is busy. A follower only
 * returns committed records: its state may be stale, so it leaves every error to the leader.
 */
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { LinkedMap } from "../../../../core/collections/linked_map.ts";
import { MINUTE_MS } from "../../../../core/timing/time.ts";
import type { Outcome, Partition } from "../partition_lookup.ts";

/**
 * Minimum interval between two redirects of a partition on one connection. A consumer
 * that returns sooner has had a problem with its replica, so the leader serves it.
 */
export const REDIRECT_INTERVAL_MS = MINUTE_MS;
/** The time that a consumer gets to follow a redirect. librdkafka may fetch the partition once more. */
const MOVE_MS = 2_000;
/**
 * The time for which the leader serves a connection before it offloads it. It exceeds the lag
 * of a usable follower, so a consumer that stops at the end, like `kcat -e`, gets every record
 * that was committed before it connected.
 */
const STAY_MS = 3_000;
/** The factor by which the pause in a connection's offload grows, and its maximum. */
const PAUSE = { factor: 8, maxMs: 64 * MINUTE_MS };

/** The reason for a redirect: the consumer has named a rack, or the leader is busy. */
export type RedirectReason = "rack" | "offload";

/** The replicas that may serve a consumer. */
export interface ReadReplicas {
  readonly reason: RedirectReason;
  /** Reports whether this node is one of them, and is fit to serve as a follower. */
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
  return read.epoch === partition.epoch;
}

/**
 * Replaces a follower's errors by one that sends the consumer to the leader. Only a
 * consumer that has asked for the follower's rack gets its denials, which are fatal.
 */
export function deferErrorsToLeader<T>(
  outcomes: readonly Outcome<T>[],
  reason: RedirectReason,
): Outcome<T>[] {
  let error: ProglogError | undefined;
  return outcomes.map((outcome) => {
    if (!(outcome instanceof ProglogError)) return outcome;
    if (outcome.code === "permission_denied" && reason === "rack") {
      return outcome;
    }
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
  /** The time until which no offload happens. Undefined before the first attempt. */
  #pausedUntilMs: number | undefined;
  #nextPauseMs = REDIRECT_INTERVAL_MS;

  /**
   * Records a redirect. Returns false instead if the partition has had one recently. If
   * its consumer has returned, the offload of the connection pauses, with exponential backoff:
   * the consumer may be unable to reach the followers, and would stall on every attempt.
   */
  tryAdd(logId: LogId, reason: RedirectReason, nowMs: number): boolean {
    for (const [oldest, timeMs] of this.#timesMs) {
      if (nowMs - timeMs < REDIRECT_INTERVAL_MS) break;
      this.#timesMs.delete(oldest);
    }
    if (reason === "offload") {
      this.#pausedUntilMs ??= nowMs + STAY_MS;
      if (nowMs < this.#pausedUntilMs) return false;
      const ageMs = nowMs - (this.#timesMs.get(logId) ?? nowMs);
      if (ageMs >= MOVE_MS) this.#pause(nowMs);
    }
    if (this.#timesMs.has(logId)) return false;
    this.#timesMs.set(logId, nowMs);
    return true;
  }

  #pause(nowMs: number): void {
    this.#pausedUntilMs = nowMs + this.#nextPauseMs;
    this.#nextPauseMs = Math.min(this.#nextPauseMs * PAUSE.factor, PAUSE.maxMs);
  }
}
