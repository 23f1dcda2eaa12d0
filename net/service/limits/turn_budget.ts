/** Spreads a burst of work over several turns of the event loop. */
import type { Scheduler } from "../../../core/env.ts";

/** Work that waits for a later turn. */
interface Waiter {
  readonly cost: number;
  readonly resolve: () => void;
}

/**
 * Admits work in order of arrival, and yields to the event loop each time the admitted
 * cost reaches a limit. The budget is renewed only when it is used up, so light work
 * needs no timer.
 */
export class TurnBudget {
  readonly #scheduler: Scheduler;
  readonly #costMax: number;
  readonly #waiters = new Set<Waiter>();
  #cost = 0;

  constructor(scheduler: Scheduler, costMax: number) {
    this.#scheduler = scheduler;
    this.#costMax = costMax;
  }

  /**
   * Charges `cost` to the budget. If the budget is exhausted, returns a promise
   * that resolves when the work may start.
   */
  take(cost: number): Promise<void> | undefined {
    if (this.#cost < this.#costMax) {
      this.#cost += cost;
      return undefined;
    }
    if (this.#waiters.size === 0) this.#scheduler.after(0, this.#renew);
    return new Promise((resolve) => this.#waiters.add({ cost, resolve }));
  }

  readonly #renew = (): void => {
    this.#cost = 0;
    for (const waiter of this.#waiters) {
      if (this.#cost >= this.#costMax) {
        this.#scheduler.after(0, this.#renew);
        return;
      }
      this.#waiters.delete(waiter);
      this.#cost += waiter.cost;
      waiter.resolve();
    }
  };
}
