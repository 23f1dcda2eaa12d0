import assert from "node:assert/strict";
import {
  readOptionsPage,
  withFlagsTables,
} from "../../scripts/gen/flags_table.ts";

Deno.test("docs/options.md lists every option there is (else: deno run -A scripts/gen/flags_table.ts)", async () => {
  const page = readOptionsPage();
  assert.equal(page, await withFlagsTables(page));
});

Deno.test("withFlagsTables() needs its two marks", async () => {
  await assert.rejects(withFlagsTables("# Options\n"), /lacks the lines/);
});
