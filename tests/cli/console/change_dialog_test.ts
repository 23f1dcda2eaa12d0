/** Tests the console's description of a planned change. */
import assert from "node:assert/strict";
import { describeEffect } from "../../../cli/console/ui/change_dialog.ts";

Deno.test("describeEffect() names both the skipped and the repeated records", () => {
  const describe = (skipped: string, repeatedRecords: string) =>
    describeEffect({ skipped, repeatedRecords });
  assert.equal(describe("0", "0"), "misses nothing");
  assert.equal(describe("1", "0"), "skips 1 record");
  assert.equal(describe("0", "4"), "reads 4 records again");
  assert.equal(describe("1", "4"), "skips 1 record and reads 4 records again");
});
