/** Tests the lag of readers while a restore or a copy has paused retention. */
import assert from "node:assert/strict";
import {
  CONFIRMED,
  PAUSE_LABEL,
} from "../../../../core/cluster/logs/retention_pause.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("groups describe predicts no loss while retention is paused", () =>
  withSecureCluster(async ({ expect, root }) => {
    await expect("topics create orders --retention-age 1h", /created/);
    await expect("produce -t orders a b c", /0/);
    await expect("consume -t orders -g billing -n 1", /a/);
    await expect("groups describe billing", /loss in/);

    await root.logs.alter("orders", { labels: { [PAUSE_LABEL]: CONFIRMED } });
    const paused = await expect("groups describe billing", /lag +2 records/);
    assert.doesNotMatch(paused, /loss in/);

    await expect("topics release orders --yes", /orders/);
    await expect("groups describe billing", /loss in/);
  }));
