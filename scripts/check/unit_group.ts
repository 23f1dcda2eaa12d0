/**
 * The test module of a group of unit tests:
 * `deno test -A --no-check scripts/check/unit_group.ts -- GROUP [FILE...]`.
 *
 * It imports the given test files, or all of the group. Deno reloads the imported
 * sources for each test module, so one module per file would spend more time loading
 * than testing.
 */
import { listUnitTests } from "./tiers.ts";

const [group = "", ...selected] = Deno.args;
const files = selected.length > 0 ? selected : listUnitTests(group);
if (files.length === 0) throw new Error(`Unknown unit test group "${group}"`);
for (const file of files) {
  await import(new URL(`../../${file}`, import.meta.url).href);
}
