/**
 * Tests that a stream that is not read blocks only itself (RFC 9113 section
 * 5.2).
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { makeGrpcPair } from "../../../support/grpc_pair.ts";
import { settle } from "../../../support/virtual_time.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const EMPTY = new Uint8Array(0);
const CHUNK = new Uint8Array(256 * KIB);

/** Connects a client to a server that counts the bytes it has produced. */
function connect() {
  const counts = { producedBytes: 0 };
  const resumed = Promise.withResolvers();
  const pair = makeGrpcPair({
    methods: new Map([
      ["/t/Echo", { kind: "unary", handle: (request) => request }],
      ["/t/Download", {
        kind: "server_stream",
        // Follow the same steps as ConsumeStream: wait for capacity, reserve
        // memory, read, send.
        async handle(_, sink, call) {
          for (;;) {
            while (!sink.hasCapacity()) await sink.drained();
            const grant = await call.reserveResponse(MIB);
            counts.producedBytes += grant.bytes;
            grant.release();
            sink.send(new Uint8Array(grant.bytes));
          }
        },
      }],
      ["/t/Upload", {
        kind: "bidi",
        // A first message that is empty stalls the handler until `resume`.
        async handle(requests, sink) {
          let bytes = 0;
          for await (const request of requests) {
            if (request.length === 0) await resumed.promise;
            bytes += request.length;
          }
          sink.send(new TextEncoder().encode(`${bytes}`));
        },
      }],
    ]),
  });
  return {
    ...pair,
    counts,
    resume: resumed.resolve,
    [Symbol.dispose]() {
      const reason = new ProglogError("unavailable", "the test is over");
      pair.clientWire.close(reason);
      pair.serverWire.close(reason);
    },
  };
}

/**
 * Resolves to "blocked" if the promise is still pending once all microtasks,
 * which drive the pair, have run.
 */
async function unlessBlocked(promise) {
  return await Promise.race([promise, settle().then(() => "blocked")]);
}

async function download(stream, bytesMin) {
  for (let bytes = 0; bytes < bytesMin;) {
    bytes += (await stream.next()).value.length;
  }
  return "done";
}

async function upload(client, { bytes, stalls }) {
  const { requests, responses } = client.bidi("/t/Upload");
  if (stalls) requests.send(EMPTY);
  for (let sent = 0; sent < bytes; sent += CHUNK.length) {
    if (!requests.send(CHUNK)) await requests.drained();
  }
  requests.end();
  return Number(new TextDecoder().decode((await responses.next()).value));
}

for (const count of [3, 4, 100]) {
  Deno.test(`${count} paused downloads do not block other calls, and their memory is bounded`, async () => {
    using pair = connect();
    const { client, counts } = pair;
    const paused = [];
    for (let i = 0; i < count; i++) {
      paused.push(client.serverStream("/t/Download", EMPTY));
      assert.equal(await unlessBlocked(download(paused[i], 1)), "done");
      await settle();
    }
    // Each stream may have 1 MiB received and 1 MiB of open window. The
    // allowance for window growth is shared by all streams.
    assert.ok(counts.producedBytes <= (count * 3 + 60) * MIB);

    assert.deepEqual(
      await unlessBlocked(client.unary("/t/Echo", CHUNK)),
      CHUNK,
    );
    const active = client.serverStream("/t/Download", EMPTY);
    assert.equal(await unlessBlocked(download(active, 40 * MIB)), "done");
    for (const stream of [paused[0], paused.at(-1)]) {
      assert.equal(await unlessBlocked(download(stream, 20 * MIB)), "done");
    }
  });
}

Deno.test("downloads that pause after reading at full speed share a bounded amount of window growth", async () => {
  using pair = connect();
  const count = 16;
  for (let i = 0; i < count; i++) {
    const stream = pair.client.serverStream("/t/Download", EMPTY);
    assert.equal(await unlessBlocked(download(stream, 10 * MIB)), "done");
    await settle();
  }
  const unreadBytes = pair.counts.producedBytes - count * 10 * MIB -
    pair.serverWire.session.queuedBytes;
  assert.ok(unreadBytes <= (count * 3 + 28) * MIB, `${unreadBytes} bytes`);
});

for (const count of [3, 4, 12]) {
  Deno.test(`${count} stalled uploads do not block other calls, and finish later`, async () => {
    using pair = connect();
    const { client } = pair;
    const bytes = 10 * MIB;
    const stalled = Array.from(
      { length: count },
      () => upload(client, { bytes, stalls: true }),
    );
    await settle();
    const active = upload(client, { bytes: 40 * MIB, stalls: false });
    assert.equal(await unlessBlocked(active), 40 * MIB);
    assert.deepEqual(
      await unlessBlocked(client.unary("/t/Echo", CHUNK)),
      CHUNK,
    );
    pair.resume();
    assert.deepEqual(await Promise.all(stalled), Array(count).fill(bytes));
  });
}

Deno.test("uploads that fill the connection window are throttled, not evicted", async () => {
  using pair = connect();
  const bytes = 2 * MIB;
  const stalled = Array.from(
    { length: 60 },
    () => upload(pair.client, { bytes, stalls: true }),
  );
  await settle();
  pair.resume();
  assert.deepEqual(await Promise.all(stalled), Array(60).fill(bytes));
});
