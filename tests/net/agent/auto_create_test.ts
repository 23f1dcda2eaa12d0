/** Tests --auto-create, which creates a log when it is first produced to. */
import assert from "node:assert/strict";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";

const POLICY = `p, root, *, *
p, nobody, *, produce
p, nobody, *, consume
p, nobody, mine/*, create
`;

Deno.test("--auto-create creates a log for authorized callers and suggests a similar name to others", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_create_" });
  try {
    initSecurityFiles({ directory });
    const security = tlsSecurity(directory);
    Deno.writeTextFileSync(security.acl.policyFile, POLICY);
    const options = agentOptions(directory, security);
    const files = certificateFiles(directory, "nobody-client");
    await withAgent(options, async ({ client }) => {
      await client(certificateFiles(directory, "root-client")).logs
        .create("orders");
      const produced = client(files).produce("a", { log: "mine/new" });
      await assert.rejects(produced, { code: "not_found" });
    });
    await withAgent({ ...options, autoCreate: true }, async ({ client }) => {
      const limitedClient = client(files);
      await assert.rejects(limitedClient.produce("a", { log: "order" }), {
        code: "not_found",
        message: /did you mean "orders"/,
      });
      const log = "mine/new";
      const producer = limitedClient.producer({ log });
      // All sends wait for the same creation and keep their order.
      const sent = Array.from(
        { length: 50 },
        (_, n) => producer.send([`${n}`]),
      );
      await producer.close();
      const offsets = (await Promise.all(sent)).map(({ offset }) => offset);
      assert.deepEqual(offsets, [...offsets.keys()]);
      assert.equal(
        (await limitedClient.logs.describe(log)).createdBy,
        "nobody",
      );
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
