/** Shares one computation among the metrics of a scrape. */
import { assert } from "../../../core/assert.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import type { Metric } from "../../telemetry/metrics.ts";

/** A value that each scrape computes once. */
export interface PerScrape<T> {
  /** The `prepare` function of the metrics that call `get`. */
  readonly prepare: NonNullable<Metric["prepare"]>;
  readonly get: () => T;
}

/** Returns a value that is computed in steps before a scrape reads its metrics. */
export function oncePerScrape<T extends object>(
  compute: () => Steps<T>,
): PerScrape<T> {
  let value: T | undefined;
  return {
    async prepare(slicer) {
      value = await slicer.run(compute());
    },
    get() {
      assert(value !== undefined, "A metric was read before it was prepared");
      return value;
    },
  };
}
