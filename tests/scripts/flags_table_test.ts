/**
 * Tests the generator of the option tables, and that docs/options.md is
 * current.
 */
import assert from "node:assert/strict";
import {
  readOptionsPage,
  replaceFlagsTables,
} from "../../scripts/gen/flags_table.ts";

Deno.test("docs/options.md lists every option (to update: deno run -A scripts/gen/flags_table.ts)", async () => {
  const page = readOptionsPage();
  assert.equal(page, await replaceFlagsTables(page));
});

Deno.test("replaceFlagsTables() rejects a page without the begin and end markers", async () => {
  await assert.rejects(replaceFlagsTables("# Options\n"), /lacks the lines/);
});
