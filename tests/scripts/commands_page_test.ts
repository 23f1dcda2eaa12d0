/** Tests the generator of the reference of commands and options. */
import assert from "node:assert/strict";
import { generateCommandsPage } from "../../scripts/gen/commands_page.ts";

Deno.test("generateCommandsPage() lists each command's options, and shared options once", async () => {
  const page = await generateCommandsPage();
  const agent = page.split(/^## /m)
    .find((section) => section.startsWith("`proglog agent`"));
  assert.match(
    agent ?? "",
    /`--rpc-port <port>` .* 8400 \| `PROGLOG_RPC_PORT`/,
  );
  assert.match(page, /^## `proglog .*feature-level unpin`$/m);
  assert.match(page, /^It accepts .*\[`--dry-run`\]\(#shared-options\)/m);
  assert.equal(page.match(/^\| `--validity-days /gm)?.length, 1);
  assert.equal(page.match(/^\| `--addr /gm)?.length, 1);
});
