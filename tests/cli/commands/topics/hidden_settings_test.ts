/** Tests the output of `describe` for a user without the permission `describe-configs`. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("describe does not report defaults in place of hidden settings", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create orders", /created/);
    const token = await expect("users create a --grant consume:orders", /add/);
    await expect("access deny a describe-configs:orders --yes", /deny/);
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
    await expect(
      "topics describe orders",
      /need describe-configs:orders/,
      user,
    );
    await expect("topics describe orders -p 0", /keeps +unknown without/, user);
    await expect(
      "topics describe orders -p 0 --json",
      /has_hidden_settings/,
      user,
    );
    await expect("topics describe orders -p 0", /keeps +(?!unknown)\w/);
  }));
