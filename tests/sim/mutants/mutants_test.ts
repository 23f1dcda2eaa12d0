/**
 * Checks that the mutants are up to date, and runs a fast sample of them. `deno
 * task sim:mutants` runs them all.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { NO_LOCAL_FAULTS } from "../world/local_faults.ts";
import { simulateReplicas } from "../replica/replica_simulation.ts";
import { MUTANTS } from "./all.ts";
import { runMutant } from "./runner.ts";
import { applyEdits, ROOT } from "./mutated_tree.ts";

Deno.test("the edits of every mutant apply to the current source", () => {
  for (const { edits } of MUTANTS) applyEdits(edits);
});

Deno.test("every test file that a mutant names exists", () => {
  const missing = MUTANTS.flatMap(({ name, killers }) =>
    killers.flatMap((killer) =>
      killer.kind === "test" && !existsSync(join(ROOT, killer.file))
        ? [`${name}: ${killer.file}`]
        : []
    )
  );
  assert.deepEqual(missing, []);
});

Deno.test("every mutant has a unique name and at least one killer", () => {
  const names = MUTANTS.map(({ name }) => name);
  assert.deepEqual(names, [...new Set(names)]);
  assert.deepEqual(MUTANTS.filter(({ killers }) => killers.length === 0), []);
});

for (const mutant of MUTANTS) {
  if (!mutant.isInGate) continue;
  Deno.test(`the mutant ${mutant.name} is killed`, async () => {
    await runMutant(mutant);
  });
}

Deno.test("simulateReplicas() detects acknowledgements that are sent before the sync", async () => {
  for (let seed = 3; seed <= 300; seed++) {
    const { violation } = await simulateReplicas(seed, {
      localFaults: { ...NO_LOCAL_FAULTS, fsync: { kind: "never" } },
    });
    if (violation !== undefined) return;
  }
  assert.fail("no seed violated an invariant");
});
