/**
 * Fences the replicas of a node, which stops them from serving, for as long as
 * any source reports a reason to do so. For example, gossip may report another
 * node with the same ID.
 */
import type { FenceReason } from "../../../core/replica/health/fence.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Host } from "../host.ts";

/** The dependencies of a `FenceManager`. */
export interface FenceManagerOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly replicas: () => Iterable<Pick<Replica, "fence">>;
}

/** One source's reason to fence the node, and when that reason expires. */
interface FenceHold {
  readonly reason: FenceReason;
  readonly expiresAtMs: number;
}

/**
 * Combines fencing reasons from several sources, and logs when the fence
 * changes.
 */
export class FenceManager {
  readonly #options: FenceManagerOptions;
  /**
   * The active reasons, keyed by source, in the order in which they were first
   * reported.
   */
  readonly #holds = new Map<string, FenceHold>();
  #appliedReasonText = "";
  #loggedKind: FenceReason["kind"] | undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(options: FenceManagerOptions) {
    this.#options = options;
  }

  /** The oldest active reason, or undefined if the node is not fenced. */
  get reason(): FenceReason | undefined {
    const [oldestHold] = this.#holds.values();
    return oldestHold?.reason;
  }

  /**
   * Fences the node on behalf of a source, for `durationMs` or until `release`
   * is called.
   */
  hold(source: string, reason: FenceReason, durationMs = Infinity): void {
    const { clock } = this.#options.host;
    this.#holds.set(source, {
      reason,
      expiresAtMs: clock.monotonicMs() + durationMs,
    });
    this.#apply();
  }

  /**
   * Withdraws the reason of a source. The fence is lifted if no other reason
   * remains.
   */
  release(source: string): void {
    if (this.#holds.delete(source)) this.#apply();
  }

  /** Cancels the expiry timer. */
  stop(): void {
    this.#cancelTimer();
  }

  #apply(): void {
    const { host, replicas } = this.#options;
    const { reason } = this;
    if (this.#appliedReasonText !== (reason?.text ?? "")) {
      this.#appliedReasonText = reason?.text ?? "";
      for (const replica of replicas()) replica.fence(reason);
      // Log only when the kind changes. The text contains an address that may
      // change every second.
      const isNewKind = reason?.kind !== this.#loggedKind;
      this.#loggedKind = reason?.kind;
      if (reason === undefined) {
        host.logger.info("this node has resumed serving");
      } else if (isNewKind) {
        host.logger.error("this node has stopped serving", {
          fenced: reason.kind,
          reason: reason.text,
        });
      }
    }
    this.#scheduleExpiry();
  }

  /** Sets a timer for the earliest expiry among the active reasons. */
  #scheduleExpiry(): void {
    this.#cancelTimer();
    const { clock, scheduler } = this.#options.host;
    const expiresAtMs = Math.min(
      ...[...this.#holds.values()].map((hold) => hold.expiresAtMs),
    );
    if (expiresAtMs === Infinity) return;
    const delayMs = Math.max(1, expiresAtMs - clock.monotonicMs());
    this.#cancelTimer = scheduler.after(delayMs, () => this.#expire());
  }

  #expire(): void {
    const nowMs = this.#options.host.clock.monotonicMs();
    for (const [source, { expiresAtMs }] of this.#holds) {
      if (expiresAtMs <= nowMs) this.#holds.delete(source);
    }
    this.#apply();
  }
}
