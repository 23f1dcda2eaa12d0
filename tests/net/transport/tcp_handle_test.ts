/** Tests back-pressure on a real TLS connection. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import tls from "node:tls";
import {
  pauseReading,
  resumeReading,
} from "../../../net/transport/tcp_handle.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";

const MIB = 1024 * 1024;

Deno.test("pauseReading() leaves the input of a TLS socket in the kernel", async () => {
  const certificates = makeTestCertificates();
  certificates.remove();
  const server = tls.createServer(certificates.server).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const client = tls.connect({
    host: "127.0.0.1",
    port,
    ca: certificates.server.ca,
  });
  const [socket] = await once(server, "secureConnection");
  const closed = Promise.all([once(client, "close"), once(socket, "close")]);
  let receivedBytes = 0;
  socket.on("data", (chunk: Uint8Array) => receivedBytes += chunk.length);
  socket.once("data", () => pauseReading(socket));
  client.write(new Uint8Array(8 * MIB));
  // Each message in the other direction gives the runtime a turn to read.
  for (let n = 0; n < 200; n++) {
    socket.write("x");
    await once(client, "data");
  }
  const pausedBytes = socket.bytesRead;
  resumeReading(socket);
  while (receivedBytes < 8 * MIB) await once(socket, "data");
  client.end();
  await closed;
  await once(server.close(), "close");
  assert.ok(pausedBytes < MIB, `${pausedBytes} bytes`);
  assert.equal(receivedBytes, 8 * MIB);
});
