/**
 * Checks that the mutants are up to date, and runs a fast sample of them. `deno
 * task sim:mutants` runs them all.
 */
import assert from "node:assert/strict";
import { NO_WEAR } from "../world/wear.ts";
import { simulateReplicas } from "../replica/replica_simulation.ts";
import { MUTANTS } from "./all.ts";
import { huntMutant } from "./hunt.ts";
import { applyEdits } from "./planted_tree.ts";

Deno.test("the edits of every mutant apply to the current source", () => {
  for (const { edits } of MUTANTS) applyEdits(edits);
});

for (const mutant of MUTANTS) {
  if (!mutant.isInGate) continue;
  Deno.test(`the mutant ${mutant.name} is killed`, async () => {
    await huntMutant(mutant);
  });
}

Deno.test("simulateReplicas() detects acknowledgements that are sent before the sync", async () => {
  for (let seed = 3; seed <= 300; seed++) {
    const { violation } = await simulateReplicas(seed, {
      wear: { ...NO_WEAR, fsync: { kind: "never" } },
    });
    if (violation !== undefined) return;
  }
  assert.fail("no seed violated an invariant");
});
