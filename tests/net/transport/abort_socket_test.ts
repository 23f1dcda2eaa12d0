import assert from "node:assert/strict";
import net, { type Socket } from "node:net";
import tls from "node:tls";
import { abortSocket } from "../../../net/transport/abort_socket.ts";
import { Relay } from "../../support/relay.ts";
import { startEchoServer } from "../../support/echo_server.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";

/** More than the buffers between two sockets take. */
const OVERFLOW_BYTES = 32 * 1024 * 1024;

/** How a far end that does not read sees that the connection is given up. */
async function abortAndObserve(relay: Relay, near: Socket): Promise<string> {
  const [far] = relay.clients;
  assert.ok(far !== undefined);
  relay.hold();
  near.on("error", () => undefined);
  near.write(new Uint8Array(OVERFLOW_BYTES));
  abortSocket(near);
  const seen = new Promise<string>((resolve) => {
    far.once("end", () => resolve("end"));
    far.once("error", (error) => resolve(error.message));
  });
  far.resume();
  return await seen;
}

function once(socket: Socket, event: string): Promise<unknown> {
  return new Promise((resolve) => socket.once(event, resolve));
}

for (const mode of ["plain", "TLS"] as const) {
  Deno.test(`abandon() resets a connection, so that nothing of it comes later, ${mode}`, async () => {
    const certificates = makeTestCertificates();
    const { server, root } = certificates;
    const echo = await startEchoServer({
      tls: mode === "TLS" ? server : undefined,
    });
    const relay = await Relay.start(echo.port);
    relay.release();
    const to = { host: "127.0.0.1", port: relay.port };
    const near = mode === "plain"
      ? net.connect(to)
      : tls.connect({ ...to, ...root, servername: "localhost" });
    if (mode === "TLS") await once(near, "secureConnect");
    else {
      near.write("PRI");
      await relay.arrived;
    }
    assert.match(await abortAndObserve(relay, near), /ECONNRESET/);
    await relay.close();
    await echo.stop();
    certificates.remove();
  });
}
