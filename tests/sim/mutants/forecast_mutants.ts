/** Mutants of the rules that bound the deferred packing of short-lived records. */
import type { Mutant } from "./mutant.ts";

const TEST = "tests/core/replica/packs/retention_forecast_test.ts";

function mutant(
  name: string,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  return {
    name,
    edits: [{ file: `core/replica/packs/${file}`, find, replace }],
    killers: [{ kind: "test", file: TEST, filter: "short-lived records" }],
  };
}

export const FORECAST_MUTANTS: readonly Mutant[] = [
  mutant("packing_is_deferred_with_an_archive", [
    "segment_policy.ts",
    "return !this.#hasArchive &&",
    "return true &&",
  ]),
  mutant("records_stay_short_lived_at_any_age", [
    "retention_forecast.ts",
    "Math.abs(options.clock.wallMs() - this.#getOldestTimeMs(log))",
    "0",
  ]),
];
