/**
 * The test module of a group of unit tests:
 * `deno test -A --no-check scripts/check/unit_group.ts -- GROUP`.
 *
 * It imports all test files of the group. Deno reloads the imported sources for
 * each test module, so one module per file would spend more time loading than
 * testing.
 */
import { listUnitTests } from "./tiers.ts";

const [group = ""] = Deno.args;
const files = listUnitTests(group);
if (files.length === 0) throw new Error(`Unknown unit test group "${group}"`);
for (const file of files) {
  await import(new URL(`../../${file}`, import.meta.url).href);
}
