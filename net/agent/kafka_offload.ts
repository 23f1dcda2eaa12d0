/**
 * Decides when the followers take Kafka consumers off the leader, whatever their racks.
 *
 * The leader announces an offload with a gossip tag. Each follower that is willing to
 * serve it sets the same tag, and the leader redirects only to those. The offload ends
 * on every node when the leader withdraws its tag or loses its role.
 * kafka_replicas.ts chooses the follower of each consumer.
 */
import type { Clock } from "../../core/env.ts";
import {
  TAG_KAFKA_OFFLOAD,
  TAG_NODE_ID,
} from "../../core/membership/node_view.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";

/** The values of --kafka-offload. */
export const OFFLOAD_MODES = ["busy", "always", "never"] as const;
/** The condition under which a leader offloads consumers. */
export type OffloadMode = typeof OFFLOAD_MODES[number];

/** The utilization that starts an offload. Below it, a redirect would only add latency. */
const START_UTILIZATION = 0.25;
/** The utilization that continues an offload, which itself lowers the utilization. */
const CONTINUE_UTILIZATION = 0.12;
/** The number of consecutive samples that must reach either utilization. */
const BUSY_SAMPLES_MIN = 5;
/**
 * The time for which an offload outlasts the load. Clients return to the leader every
 * five minutes, and must be redirected again even if the leader is idle without them.
 */
export const HOLD_MS = 12 * MINUTE_MS;
/** The time that followers get to set their tags, so that the fastest does not get all consumers. */
export const ANNOUNCEMENT_MS = 3_000;

/** The dependencies of an `Offload`. */
export interface OffloadOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly mode: OffloadMode;
  /** Called when this node must set or remove its tag. */
  readonly onChange: (isActive: boolean) => void;
}

/** The role of a node, with the fact on which its part in an offload depends. */
export type OffloadInput =
  | { readonly role: "leader"; readonly utilization: number }
  | { readonly role: "follower"; readonly isLeaderOffloading: boolean };

/** One node's part in an offload. */
export class Offload {
  readonly #options: OffloadOptions;
  #isActive = false;
  #busyCount = 0;
  /** The period in which this node redirects as the leader. Undefined if it has no offload. */
  #period: { readonly startMs: number; readonly endMs: number } | undefined;

  constructor(options: OffloadOptions) {
    this.#options = options;
  }

  /** Whether this node has announced an offload, or has accepted the leader's. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Whether this node redirects consumers as the leader. */
  get isRedirecting(): boolean {
    const startMs = this.#period?.startMs ?? Infinity;
    return this.#options.clock.monotonicMs() >= startMs;
  }

  /** Advances the state. Must be called with every sample of the utilization. */
  update(input: OffloadInput): void {
    if (this.#options.mode === "never") return;
    if (input.role === "leader") {
      this.#updatePeriod(input.utilization);
      this.#setActive(this.#period !== undefined);
    } else {
      this.#busyCount = 0;
      this.#period = undefined;
      this.#setActive(input.isLeaderOffloading);
    }
  }

  #updatePeriod(utilization: number): void {
    const { clock, mode } = this.#options;
    const nowMs = clock.monotonicMs();
    const threshold = this.#period ? CONTINUE_UTILIZATION : START_UTILIZATION;
    this.#busyCount = utilization >= threshold ? this.#busyCount + 1 : 0;
    if (mode === "always" || this.#busyCount >= BUSY_SAMPLES_MIN) {
      const startMs = this.#period?.startMs ?? nowMs + ANNOUNCEMENT_MS;
      this.#period = { startMs, endMs: nowMs + HOLD_MS };
    } else if (this.#period !== undefined && nowMs >= this.#period.endMs) {
      this.#busyCount = 0;
      this.#period = undefined;
    }
  }

  #setActive(isActive: boolean): void {
    if (isActive === this.#isActive) return;
    this.#isActive = isActive;
    this.#options.onChange(isActive);
  }
}

/** Returns the IDs of the live nodes that have announced or accepted an offload. */
export function listOffloadNodes(
  members: readonly Pick<MemberView, "tags" | "status">[],
): string[] {
  return members
    .filter(({ status, tags }) => status === "alive" && tags[TAG_KAFKA_OFFLOAD])
    .map(({ tags }) => tags[TAG_NODE_ID] ?? "");
}
