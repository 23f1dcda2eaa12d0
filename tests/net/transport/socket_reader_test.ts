/** Tests SocketReader on real sockets, with and without the runtime's handles. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { EventEmitter, once } from "node:events";
import net, { type AddressInfo, type Socket } from "node:net";
import tls from "node:tls";
import {
  retainInput,
  SocketReader,
} from "../../../net/transport/socket_reader.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";

const MIB = 1024 * 1024;
const INPUT = randomBytes(8 * MIB);
const certificates = makeTestCertificates();
certificates.remove();

/** Returns both ends of a connection, whose server has read one byte. */
async function connect(transport: string, mode: string, protocol = {}) {
  const isTls = transport === "TLS";
  const server = isTls
    ? tls.createServer(certificates.server)
    : net.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const options = { host: "127.0.0.1", port, ca: certificates.server.ca };
  const client: Socket = isTls ? tls.connect(options) : net.connect(options);
  const [socket] = await once(
    server,
    isTls ? "secureConnection" : "connection",
  );
  const closed = [client, socket].map((end) =>
    new Promise((resolve) => end.on("error", () => {}).on("close", resolve))
  );
  if (mode === "the stream") socket._handle.useUserBuffer = undefined;
  const state = { eventCount: 0, onChunk: (_chunk: Uint8Array) => {} };
  const reader = new SocketReader(
    socket,
    protocol,
    (chunk) => state.onChunk(chunk),
  );
  client.write("x");
  await once(socket, "data");
  await new Promise((resolve) => setImmediate(resolve));
  socket.on("data", () => state.eventCount++);
  const close = async () => {
    client.destroy();
    socket.destroy();
    await Promise.all([...closed, once(server.close(), "close")]);
  };
  return { client, socket, reader, state, [Symbol.asyncDispose]: close };
}

for (const transport of ["TCP", "TLS"]) {
  for (const mode of ["the handle", "the stream"]) {
    const suffix = `over ${transport}, from ${mode}`;

    Deno.test(`SocketReader gives a protocol chunks that stay valid ${suffix}`, async () => {
      await using link = await connect(transport, mode);
      const chunks: Uint8Array[] = [];
      link.state.onChunk = (chunk) => chunks.push(chunk);
      link.client.end(INPUT);
      await once(link.socket, "end");
      assert.ok(Buffer.concat(chunks).equals(INPUT));
      assert.equal(link.state.eventCount > 0, mode === "the stream");
    });

    Deno.test(`SocketReader alternates between the shared buffer and the protocol's ${suffix}`, async () => {
      const received = Buffer.alloc(INPUT.length);
      const buffers = new Set<ArrayBufferLike>();
      let at = 0;
      // The second half of each mebibyte is received in place.
      const getReadBuffer = () =>
        at % MIB < MIB / 2
          ? undefined
          : received.subarray(at, Math.ceil(at / MIB) * MIB);
      const protocol = { borrowsInput: true, getReadBuffer };
      await using link = await connect(transport, mode, protocol);
      link.state.onChunk = (chunk) => {
        buffers.add(chunk.buffer);
        if (chunk.buffer !== received.buffer) received.set(chunk, at);
        at += chunk.length;
      };
      link.client.end(INPUT);
      await once(link.socket, "end");
      assert.ok(received.equals(INPUT));
      assert.equal(buffers.size, 2);
      assert.equal(link.state.eventCount > 0, mode === "the stream");
    });

    Deno.test(`SocketReader.pause() leaves the input in the kernel ${suffix}`, async () => {
      await using link = await connect(transport, mode, { borrowsInput: true });
      const { client, socket, reader, state } = link;
      let receivedBytes = 0;
      state.onChunk = (chunk) => {
        if (receivedBytes === 0) reader.pause();
        receivedBytes += chunk.length;
      };
      client.write(INPUT);
      // Each message in the other direction gives the runtime a turn to read.
      for (let n = 0; n < 50; n++) {
        socket.write("x");
        await once(client, "data");
      }
      assert.ok(socket.bytesRead < MIB / 4, `${socket.bytesRead} bytes`);
      reader.resume();
      client.end();
      await once(socket, "end");
      assert.equal(receivedBytes, INPUT.length);
    });
  }

  Deno.test(`SocketReader leaves a buffer alone once it has closed a ${transport} socket`, async () => {
    let buffer: Uint8Array | undefined = new Uint8Array(100);
    const first = buffer;
    const protocol = { borrowsInput: true, getReadBuffer: () => buffer };
    await using link = await connect(transport, "the handle", protocol);
    link.state.onChunk = () => {
      buffer = undefined;
      first.fill(0);
      link.socket.destroy();
    };
    link.client.write(new Uint8Array(10_000).fill(1));
    await once(link.socket, "close");
    assert.deepEqual(first, new Uint8Array(100));
  });
}

Deno.test("retainInput() copies parts of a borrowed chunk in any order, with little excess", () => {
  const ranges = [[10, 20], [30, 90], [5, 8], [900, 5_000], [9_990, 10_000]];
  const views: Uint8Array[] = [];
  const parts: Uint8Array[] = [];
  const socket = new EventEmitter() as Socket;
  new SocketReader(socket, { borrowsInput: true }, (chunk) => {
    views.push(...ranges.map((range) => chunk.subarray(...range)));
    parts.push(...views.map(retainInput));
  }).push(INPUT.subarray(0, 10_000));
  for (const [n, part] of parts.entries()) {
    assert.ok(INPUT.subarray(...ranges[n]!).equals(part));
    assert.ok(part.buffer.byteLength <= 2 * part.length + 1_024);
    assert.deepEqual(views[n], new Uint8Array(part.length).fill(0xff));
  }
  assert.equal(parts[0]!.buffer, parts[1]!.buffer);
  assert.equal(retainInput(INPUT), INPUT);
});
