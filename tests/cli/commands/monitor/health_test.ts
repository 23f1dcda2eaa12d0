/** Tests the end of `proglog status --check --wait`. */
import assert from "node:assert/strict";
import { createServer, type Socket } from "node:net";
import { once } from "node:events";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { proglog } from "../../support/proglog.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("status --check --wait does not report an attempt that had no time left", async () => {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const address = `127.0.0.1:${server.address().port}`;
    const { code, out, err } = await proglog([
      "status",
      "--check",
      "--wait",
      "--timeout=400ms",
      "--insecure",
      `--addr=${address}`,
    ]);
    assert.equal(code, 1);
    assert.match(out + err, / 400 ms/);
  } finally {
    for (const socket of sockets) socket.destroy();
    await once(server.close(), "close");
  }
});

Deno.test("status --check --wait waits for a server's certificate to become trusted", () =>
  withSecureCluster(async ({ directory, expect }) => {
    initSecurityFiles({ directory: `${directory}/other` });
    const command =
      "status --check --wait --tls-ca-file $D/other/ca.pem --timeout";
    const startedMs = performance.now();
    await expect(`${command} 800ms`, /not signed by/, { code: 1 });
    assert.ok(performance.now() - startedMs >= 500);
    const result = expect(`${command} 30s`, /^healthy/);
    await new Promise((resolve) => setTimeout(resolve, 300));
    Deno.copyFileSync(`${directory}/ca.pem`, `${directory}/other/next.pem`);
    Deno.renameSync(`${directory}/other/next.pem`, `${directory}/other/ca.pem`);
    await result;
  }));
