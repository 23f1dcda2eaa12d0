/**
 * Decides whether a step of a test task hangs. Wall time alone cannot: on a busy
 * machine, a healthy step takes many times as long.
 */

/** The line that `deno test` prints when a test or one of its steps has ended. */
const FINISHED_TEST = /\b(ok|FAILED|ignored) \(\d\S*\)$/m;

/** The output of a step and the load of its machine during one interval. */
export interface Observation {
  readonly intervalMs: number;
  /** The step's output during the interval. */
  readonly output: string;
  /** The number of threads that ran or waited to run, per processor. */
  readonly loadPerProcessor: number;
}

/**
 * Measures the time since a step last finished a test. While threads wait for a
 * processor, it counts only the share of the time that one thread gets.
 */
export class HangDetector {
  readonly #timeoutMs: number;
  #stalledMs = 0;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** Records an interval, and reports whether the step now counts as hung. */
  observe({ intervalMs, output, loadPerProcessor }: Observation): boolean {
    if (FINISHED_TEST.test(output)) this.#stalledMs = 0;
    else this.#stalledMs += intervalMs / Math.max(1, loadPerProcessor);
    return this.#stalledMs >= this.#timeoutMs;
  }
}
