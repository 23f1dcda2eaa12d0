/**
 * Gathers why this node must not act, from every part that sees it, and keeps the fence
 * of its logs up as long as any reason lasts. Told once a reason, in the log.
 */
import type { FenceReason } from "../../../core/replica/fence.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Host } from "../host.ts";

export interface FenceKeeperOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly replicas: () => Iterable<Pick<Replica, "fence">>;
}

interface Held {
  readonly reason: FenceReason;
  readonly untilMs: number;
}

export class FenceKeeper {
  readonly #options: FenceKeeperOptions;
  /** By the part that saw it, in the order in which they saw it. */
  readonly #held = new Map<string, Held>();
  #told = "";
  #logged: FenceReason["kind"] | undefined;
  #cancel: () => void = () => undefined;

  constructor(options: FenceKeeperOptions) {
    this.#options = options;
  }

  /** Undefined while the node serves. */
  get reason(): FenceReason | undefined {
    const [first] = this.#held.values();
    return first?.reason;
  }

  /** `forMs` from now, or until `release`. */
  hold(witness: string, reason: FenceReason, forMs = Infinity): void {
    const { clock } = this.#options.host;
    this.#held.set(witness, { reason, untilMs: clock.monotonicMs() + forMs });
    this.#apply();
  }

  release(witness: string): void {
    if (this.#held.delete(witness)) this.#apply();
  }

  stop(): void {
    this.#cancel();
  }

  #apply(): void {
    const { host, replicas } = this.#options;
    const { reason } = this;
    if (this.#told !== (reason?.text ?? "")) {
      this.#told = reason?.text ?? "";
      for (const replica of replicas()) replica.fence(reason);
      // The address by which another one is seen may change by the second.
      const isNews = reason?.kind !== this.#logged;
      this.#logged = reason?.kind;
      if (reason === undefined) host.logger.info("this node serves again");
      else if (isNews) {
        host.logger.error("this node has stopped serving", {
          fenced: reason.kind,
          reason: reason.text,
        });
      }
    }
    this.#watch();
  }

  /** Looks again when the first of the reasons runs out. */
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
