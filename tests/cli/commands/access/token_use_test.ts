/** Tests the last use of a token in its listing. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("users token list shows the last known use of each token", () =>
  withSecureCluster(async ({ expect, root }) => {
    const token = await expect(
      "users create shop --grant produce:default",
      /added/,
    );
    await expect("users token list", /LAST USE\n.* unknown\n$/);
    const startMs = Date.now();
    await expect("produce x", /^0/, {
      env: { PROGLOG_AUTH_TOKEN: token.trim() },
    });
    await expect(
      "users token list shop",
      /LAST USE\n.* \d{4}-\d\d-\d\dT\S+\n$/,
    );
    const { entries: [entry] } = await root.access.listPage({
      kinds: ["token"],
    });
    assert.ok(entry.lastUsedMs >= startMs);
    // A listed entry remains valid in a request.
    await root.access.change([{ operation: "remove", entry }]);
    await expect("users token list", /revoked.* \d{4}-\d\d-\d\dT\S+\n$/);
  }));
