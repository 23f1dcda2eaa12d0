/**
 * Detects that the live data of a node has exhausted its memory budget. A node cannot
 * bound the replicated state when it applies entries, so an exhausted leader stops
 * proposing new table entries instead.
 */
import { getLiveBytesMax } from "../../core/node_budget.ts";
import type { ProcessMemory } from "../os/memory.ts";
import type { Host } from "./host.ts";

/** Minimum time between two measurements. */
const SAMPLE_INTERVAL_MS = 100;
/** The time allowed for a collection to show that the excess was garbage. */
const GRACE_MS = 1_000;
/** Minimum time between two collections while the budget is exhausted. */
const COLLECTION_INTERVAL_MS = 10_000;

/** The dependencies of a `HeapGuard`. */
export interface HeapGuardOptions {
  readonly memory: Pick<
    ProcessMemory,
    "retainedBytes" | "collectIncrementally"
  >;
  readonly host: Pick<Host, "clock" | "nodeBudget">;
}

/** Compares the live data with the budget on demand, so it never wakes an idle agent. */
export class HeapGuard {
  readonly #options: HeapGuardOptions;
  #sampledAtMs = -Infinity;
  #collectedAtMs = -Infinity;
  /** The time since which every measurement has exceeded the limit. */
  #excessSinceMs = Infinity;

  constructor(options: HeapGuardOptions) {
    this.#options = options;
  }

  /** Reports whether the heap and the buffers exceed their limit even after a collection. */
  readonly isExhausted = (): boolean => {
    const nowMs = this.#options.host.clock.monotonicMs();
    if (nowMs - this.#sampledAtMs >= SAMPLE_INTERVAL_MS) this.#sample(nowMs);
    return nowMs - this.#excessSinceMs >= GRACE_MS;
  };

  #sample(nowMs: number): void {
    const { memory, host } = this.#options;
    this.#sampledAtMs = nowMs;
    if (memory.retainedBytes() <= getLiveBytesMax(host.nodeBudget.size.bytes)) {
      this.#excessSinceMs = Infinity;
      return;
    }
    if (this.#excessSinceMs === Infinity) this.#excessSinceMs = nowMs;
    else if (nowMs - this.#collectedAtMs < COLLECTION_INTERVAL_MS) return;
    this.#collectedAtMs = nowMs;
    memory.collectIncrementally();
  }
}
