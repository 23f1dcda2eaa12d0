/** Tests the end of `proglog status --check --wait`. */
import assert from "node:assert/strict";
import { createServer, type Socket } from "node:net";
import { once } from "node:events";
import { proglog } from "../../support/proglog.ts";

Deno.test("health --wait does not report an attempt that had no time left", async () => {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const address = `127.0.0.1:${server.address().port}`;
    const { code, out, err } = await proglog([
      "health",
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
