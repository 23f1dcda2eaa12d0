/** Tests the errors for a name of the wrong kind. */
import { withSecureCluster } from "../../support/secure_cluster.ts";

const FAILURE = { code: 1 };

Deno.test("commands do not deny a node that is given by its address", () =>
  withSecureCluster(async ({ expect, address }) => {
    for (const command of ["cluster drain", "cluster remove", "status"]) {
      await expect(
        `${command} ${address}`,
        /no node with the name or ID "[\d.:]+"/,
        FAILURE,
      );
    }
  }));

Deno.test("queues explains a topic of dead jobs that is given for its queue", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("produce -t mail a", /0/);
    await expect("queues discard mail 0 --yes", /marked as dead/);
    await expect("topics create mail.dead --if-not-exists", /mail\.dead/);
    await expect(
      "queues retry mail.dead --all dead",
      /no queue.* without "\.dead"/,
      FAILURE,
    );
  }));

Deno.test("topics rename does not advise the removal of the topic that it renames", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create a", /created/);
    await expect(
      "topics rename a a",
      /exists\. Choose another name$/m,
      FAILURE,
    );
  }));
