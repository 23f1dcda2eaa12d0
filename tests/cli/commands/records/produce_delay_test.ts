/** Tests what commands say about a job that is deleted before its topic has a queue. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

const NO_WARNING = /^0:\d\n$/;

Deno.test("produce warns if retention can delete a delayed job before a queue holds it", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail --retention-age 1h", /created/);
    await expect("produce -t mail --delay 1m x", NO_WARNING);
    await expect(
      "produce -t mail --delay 2h x",
      /retention .*`proglog queues set mail`/,
    );
    await expect("queues set mail", /mail/);
    await expect("produce -t mail --delay 2h x", NO_WARNING);
  }));

Deno.test("queues show names the deletion of a job that precedes its queue", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail", /created/);
    await expect("produce -t mail --job-id a x", /added/);
    await expect("topics trim mail --before latest --yes", /deleted/);
    await expect("queues set mail", /mail/);
    await expect("queues show mail --id a", /^reason .*a trim or retention/m);
  }));
