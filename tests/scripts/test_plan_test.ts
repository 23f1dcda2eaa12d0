/** Tests the assignment of test files to suites and shards. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { RELEASES } from "../../scripts/check/released.ts";
import {
  listTests,
  sampleReleases,
  takeShard,
} from "../../scripts/check/test_plan.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

const TEST_FILE = /[_.]test\.[cm]?[jt]sx?$/;
const DECLARES_TESTS = /^(Deno\.test|testWith\w*)\(/m;

Deno.test("every test file in the repository belongs to exactly one suite", () => {
  const found = globSync("**/*.{ts,tsx,mts,js,mjs}", {
    cwd: ROOT,
    exclude: ["dist", "node_modules"],
  }).filter((file) =>
    TEST_FILE.test(file) ||
    DECLARES_TESTS.test(readFileSync(join(ROOT, file), "utf8"))
  );
  const suites = (["unit", "integration", "security", "slow"] as const)
    .map(listTests);
  assert.ok(suites.every((files) => files.length > 0));
  assert.deepEqual(suites.flat().sort(), found.sort());
});

Deno.test("takeShard() puts each item into exactly one shard", () => {
  const items = ["a", "b", "c", "d", "e"];
  const shards = [0, 1, 2].map((index) =>
    takeShard(items, { index, count: 3 })
  );
  assert.deepEqual(shards, [["a", "d"], ["b", "e"], ["c"]]);
});

Deno.test("sampleReleases() always has the latest release, and rotates through the others", () => {
  const versions = RELEASES.map(({ version }) => version);
  const samples = versions.slice(1).map((_, n) => sampleReleases(100 + n));
  assert.ok(samples.every(([, latest]) => latest === versions.at(-1)));
  assert.deepEqual(
    new Set(samples.map(([earlier]) => earlier)),
    new Set(versions.slice(0, -1)),
  );
});
