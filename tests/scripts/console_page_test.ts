/**
 * Checks that the generated console page is current and within its size budget.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { PAGE_GZIP_BASE64 } from "../../cli/console/gen/page.ts";
import { buildPage } from "../../scripts/gen/console.ts";

Deno.test("the generated console page matches its sources and is under 115 KB", async () => {
  const compressed = Buffer.from(PAGE_GZIP_BASE64, "base64");
  const isSame = gunzipSync(compressed).toString() === await buildPage();
  assert.ok(isSame, "Run: deno run -A scripts/gen/console.ts");
  assert.ok(compressed.length < 115_000, `${compressed.length} bytes`);
});
