/** Tests the time of the last activity that `proglog groups` shows for a queue. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("groups does not report a queue as inactive while its first job is open", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("produce -t mail stuck a", /0/);
    await expect("queues discard mail 1 --yes", /1/);
    await expect("groups", /^mail .* unknown +-$/m);
    await expect("groups describe mail --kind queue", /^active +unknown$/m);
    await expect("queues discard mail 0 --yes", /0/);
    await expect("groups", /^mail .* ago +-$/m);
  }));
