// Tests that aborting a socket sends a TCP reset.

import assert from "node:assert/strict";
import net, { type Socket } from "node:net";
import tls from "node:tls";
import { abortSocket } from "../../../net/transport/abort_socket.ts";
import { Relay } from "../../support/relay.ts";
import { startEchoServer } from "../../support/echo_server.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";

/** A size that exceeds the kernel buffers of both sockets. */
const OVERFLOW_BYTES = 32 * 1024 * 1024;

/**
 * Aborts `near` with unsent data, and returns the end or error that the remote
 * socket observes.
 */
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
  Deno.test(`abortSocket() resets a ${mode} connection instead of delivering its buffered data`, async () => {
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
