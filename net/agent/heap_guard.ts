/**
 * Detects that the live data of a node has exhausted its memory budget. A node cannot
 * bound the replicated state when it applies entries, so an exhausted leader stops
 * proposing new table entries instead.
 */
import { getLiveBytesMax } from "../../core/node_budget.ts";
import { sleep } from "../../core/timing/time.ts";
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
  readonly host: Pick<Host, "clock" | "scheduler" | "nodeBudget">;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
}

/** Compares the live data with the budget on demand, so it never wakes an idle agent. */
export class HeapGuard {
  readonly #options: HeapGuardOptions;
  #sampledAtMs = -Infinity;
  #collectedAtMs = -Infinity;
  #isCollecting = false;
  #isExhausted = false;

  constructor(options: HeapGuardOptions) {
    this.#options = options;
  }

  /** Reports whether the data outside the pools exceeds its limit even after a collection. */
  readonly isExhausted = (): boolean => {
    const nowMs = this.#options.host.clock.monotonicMs();
    const isDue = nowMs - this.#sampledAtMs >= SAMPLE_INTERVAL_MS;
    if (isDue && !this.#isCollecting) this.#sample(nowMs);
    return this.#isExhausted;
  };

  #sample(nowMs: number): void {
    this.#sampledAtMs = nowMs;
    if (!this.#exceedsLimit()) {
      this.#isExhausted = false;
      return;
    }
    const isRecent = nowMs - this.#collectedAtMs < COLLECTION_INTERVAL_MS;
    if (this.#isExhausted && isRecent) return;
    this.#collectedAtMs = nowMs;
    void this.#collect();
  }

  /** Starts a collection, and measures its result before new garbage accumulates. */
  async #collect(): Promise<void> {
    const { memory, host, signal } = this.#options;
    this.#isCollecting = true;
    memory.collectIncrementally();
    let exceedsLimit = true;
    for (let ms = 0; exceedsLimit && ms < GRACE_MS; ms += SAMPLE_INTERVAL_MS) {
      await sleep(host.scheduler, SAMPLE_INTERVAL_MS, signal);
      if (signal.aborted) return;
      exceedsLimit = this.#exceedsLimit();
    }
    this.#isCollecting = false;
    this.#isExhausted = exceedsLimit;
  }

  #exceedsLimit(): boolean {
    const { memory, host: { nodeBudget } } = this.#options;
    // The pools have their own limits, and a cache stays full indefinitely.
    const poolBytes = nodeBudget.measure()
      .reduce((sum, { usedBytes }) => sum + usedBytes, 0);
    return memory.retainedBytes() - poolBytes >
      getLiveBytesMax(nodeBudget.size.bytes);
  }
}
