/**
 * Entry point of `deno task sim:mutants [--shard INDEX/COUNT] [NAME...]`.
 *
 * It checks that the tests kill the mutants, and prints which test killed each.
 * It runs all mutants, the named ones, or every COUNT-th starting at INDEX
 * (from 1). It fails if one survives.
 *
 * With `--generate COUNT [--seed N] [--sources GLOB] [--tests GLOB] [ID...]`, it
 * runs a random sample of generated mutants instead, or those with the given IDs.
 */
// deno-lint-ignore-file no-console
import { parseArgs } from "node:util";
import { parseShard, takeShard } from "../../../scripts/check/test_plan.ts";
import { MUTANTS } from "./all.ts";
import {
  DEFAULT_SOURCES,
  DEFAULT_TESTS,
  runGeneratedMutants,
} from "./generated/generate.ts";
import { runMutant } from "./runner.ts";
import type { Mutant } from "./mutant.ts";

const { values, positionals: names } = parseArgs({
  options: {
    shard: { type: "string", default: "1/1" },
    generate: { type: "string" },
    seed: { type: "string", default: "1" },
    sources: { type: "string", multiple: true },
    tests: { type: "string", multiple: true },
  },
  allowPositionals: true,
});
if (values.generate !== undefined) {
  await runGeneratedMutants({
    count: parseInteger("--generate", values.generate),
    seed: parseInteger("--seed", values.seed),
    ids: names,
    sources: values.sources ?? DEFAULT_SOURCES,
    tests: values.tests ?? DEFAULT_TESTS,
  });
  Deno.exit(0);
}
const selected = names.length > 0
  ? names.map(findMutant)
  : takeShard(MUTANTS, parseShard("--shard", values.shard));
const queue = [...selected];
const workers = Array.from({ length: 2 }, () => work());
const failed = (await Promise.all(workers)).flat();
console.log(
  `${selected.length - failed.length} passed, ${failed.length} failed`,
);
Deno.exit(failed.length === 0 && selected.length > 0 ? 0 : 1);

function findMutant(name: string): Mutant {
  const mutant = MUTANTS.find((mutant) => mutant.name === name);
  if (mutant === undefined) throw new Error(`Unknown mutant "${name}"`);
  return mutant;
}

function parseInteger(flag: string, text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new Error(
    `Invalid ${flag} "${text}": expected an integer of 0 or more`,
  );
}

/**
 * Runs mutants from the shared queue and returns the names of those that were
 * not killed.
 */
async function work(): Promise<readonly string[]> {
  const failed: string[] = [];
  for (let mutant = queue.shift(); mutant; mutant = queue.shift()) {
    if (!await isKilled(mutant)) failed.push(mutant.name);
  }
  return failed;
}

async function isKilled(mutant: Mutant): Promise<boolean> {
  const startedMs = performance.now();
  const seconds = () =>
    ((performance.now() - startedMs) / 1000).toFixed(1).padStart(5);
  try {
    const [first, ...more] = await runMutant(mutant);
    console.log(`ok     ${seconds()} s  ${mutant.name}: ${first}`);
    for (const line of more) console.log(`                  and ${line}`);
    return true;
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    console.log(`FAILED ${seconds()} s  ${mutant.name}: ${text}`);
    return false;
  }
}
