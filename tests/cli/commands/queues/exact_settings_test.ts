/** Tests that the listings of queues and schedules do not round settings. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("queues and queues schedule show the exact intervals that were set", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("queues schedule mail a --every 150m", /set/);
    await expect("queues schedule mail b --every 3h", /set/);
    await expect("queues schedule mail", /every 150 min .*\n.*every 3 h /);
    await expect("queues set mail --rate 10/500ms", /mail/);
    await expect("queues", /10 per 500 ms/);
  }));
