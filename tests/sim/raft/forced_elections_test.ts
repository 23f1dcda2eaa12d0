/** Runs the Raft simulator with lost entries and an operator who forces elections. */
import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { simulateForcedElections } from "./forced_elections.ts";

/** A seed in which a paused candidate wins after a later term has committed entries. */
const LATE_WINNER_SEED = 1389269864;

Deno.test("simulateForcedElections() loses only the entries that the operator has given up", () => {
  const events = new Set<string>();
  const fixedSeeds = Array.from({ length: 10 }, (_, n) => n + 1);
  const freshSeeds = Array.from(
    { length: scale({ small: 10, full: 500 }) },
    (_, n) => SEED + n,
  );
  const seeds = new Set([...fixedSeeds, LATE_WINNER_SEED, ...freshSeeds]);
  for (const seed of seeds) {
    try {
      for (const name of simulateForcedElections(seed).keys()) events.add(name);
    } catch (cause) {
      throw new Error(`Seed ${seed} failed`, { cause });
    }
  }
  assert(events.has("forced_election") && events.has("entry_given_up"));
});
