/**
 * Fences the replicas of a node, which stops them from serving, for as long as
 * any source reports a reason to do so. An example is another node that uses
 * the same ID.
 */
import type { FenceReason } from "../../../core/replica/fence.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Host } from "../host.ts";

/** The dependencies of a `FenceKeeper`. */
export interface FenceKeeperOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly replicas: () => Iterable<Pick<Replica, "fence">>;
}

interface Held {
  readonly reason: FenceReason;
  readonly untilMs: number;
}

/**
 * Combines fencing reasons from several sources, and logs when the fence
 * changes.
 */
export class FenceKeeper {
  readonly #options: FenceKeeperOptions;
  /**
   * The active reasons, keyed by source, in the order in which they were first
   * reported.
   */
  readonly #held = new Map<string, Held>();
  #told = "";
  #logged: FenceReason["kind"] | undefined;
  #cancel: () => void = () => undefined;

  constructor(options: FenceKeeperOptions) {
    this.#options = options;
  }

  /** The oldest active reason, or undefined if the node is not fenced. */
  get reason(): FenceReason | undefined {
    const [first] = this.#held.values();
    return first?.reason;
  }

  /**
   * Fences the node on behalf of a source, for `forMs` or until `release` is
   * called.
   */
  hold(witness: string, reason: FenceReason, forMs = Infinity): void {
    const { clock } = this.#options.host;
    this.#held.set(witness, { reason, untilMs: clock.monotonicMs() + forMs });
    this.#apply();
  }

  /**
   * Withdraws the reason of a source. The fence is lifted if no other reason
   * remains.
   */
  release(witness: string): void {
    if (this.#held.delete(witness)) this.#apply();
  }

  /** Cancels the expiry timer. */
  stop(): void {
    this.#cancel();
  }

  #apply(): void {
    const { host, replicas } = this.#options;
    const { reason } = this;
    if (this.#told !== (reason?.text ?? "")) {
      this.#told = reason?.text ?? "";
      for (const replica of replicas()) replica.fence(reason);
      // Log only when the kind changes. The text contains an address that may
      // change every second.
      const isNews = reason?.kind !== this.#logged;
      this.#logged = reason?.kind;
      if (reason === undefined) host.logger.info("this node has resumed serving");
      else if (isNews) {
        host.logger.error("this node has stopped serving", {
          fenced: reason.kind,
          reason: reason.text,
        });
      }
    }
    this.#watch();
  }

  /** Sets a timer for the earliest expiry among the active reasons. */
  #watch(): void {
    this.#cancel();
    const { clock, scheduler } = this.#options.host;
    const untilMs = Math.min(
      ...[...this.#held.values()].map((held) => held.untilMs),
    );
    if (untilMs === Infinity) return;
    const delayMs = Math.max(1, untilMs - clock.monotonicMs());
    this.#cancel = scheduler.after(delayMs, () => this.#expire());
  }

  #expire(): void {
    const nowMs = this.#options.host.clock.monotonicMs();
    for (const [witness, { untilMs }] of this.#held) {
      if (untilMs <= nowMs) this.#held.delete(witness);
    }
    this.#apply();
  }
}
