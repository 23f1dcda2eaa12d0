/**
 * Tests that the server's memory stays bounded, whatever a client sends or
 * fails to read.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { NodeBudget, POOL_LIMITS_MAX } from "../../../../core/node_budget.ts";
import { compress } from "../../../../net/protocol/grpc/compression.ts";
import { frameMessage } from "../../../../net/protocol/grpc/framing.ts";
import {
  GrpcServer,
  type GrpcServerOptions,
} from "../../../../net/protocol/grpc/server.ts";
import type { Methods } from "../../../../net/protocol/grpc/types.ts";
import {
  createClientConnection,
  defaultHttp2Limits,
  type Http2Connection,
  type Http2Event,
} from "../../../../net/protocol/http2/mod.ts";
import { tryToStatusError } from "../../../../net/rpc/error_status.ts";
import { MemoryBudget } from "../../../../net/transport/memory_budget.ts";
import type { WireProtocol } from "../../../../net/transport/types.ts";
import { settle, VirtualTime } from "../../../support/virtual_time.ts";

const MIB = 1024 * 1024;

/**
 * A raw HTTP/2 client, which can send incomplete messages and ignore responses.
 */
class RawClient {
  readonly session: Http2Connection;
  readonly wire: WireProtocol;
  readonly events: Http2Event[] = [];
  readonly time: VirtualTime;

  constructor(server: GrpcServer, time: VirtualTime) {
    this.time = time;
    const peer = { subject: "nobody", role: "client", address: "m" } as const;
    this.wire = server.accept(peer, () => undefined);
    this.session = createClientConnection({
      limits: { ...defaultHttp2Limits, concurrentStreamsMax: 10_000 },
      nowMs: 0,
    });
    this.exchange();
  }

  call(path: string, extra: [string, string][] = []): number {
    const id = this.session.request([
      [":method", "POST"],
      [":scheme", "https"],
      [":path", path],
      [":authority", "m"],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
      ...extra,
    ], { endStream: false });
    assert.ok(id !== undefined);
    return id;
  }

  send(id: number, bytes: Uint8Array, endStream = false): void {
    this.session.sendData(id, bytes, { endStream });
    this.exchange();
  }

  /** Transfers bytes in both directions until neither side has output. */
  exchange(): void {
    for (let moved = 1; moved > 0;) {
      moved = 0;
      for (const bytes of this.session.takeOutput()) {
        this.wire.receive(bytes.slice(), this.time.monotonicMs());
        moved++;
      }
      for (const bytes of this.wire.takeOutput()) {
        const events = this.session.receive(bytes, this.time.monotonicMs());
        this.events.push(...events);
        moved++;
      }
    }
  }

  /** Returns the `grpc-status` values received so far. */
  statuses(): string[] {
    return this.events.flatMap((event) => {
      if (event.kind !== "headers") return [];
      const field = event.headers.find(([name]) => name === "grpc-status");
      return field === undefined ? [] : [field[1]];
    });
  }
}

function makeServer(
  methods: Methods,
  options: Pick<GrpcServerOptions, "nodeBudget" | "onInflate"> = {},
): { server: GrpcServer; time: VirtualTime; dial: () => RawClient } {
  const time = new VirtualTime();
  const server = new GrpcServer({
    methods,
    clock: time,
    scheduler: time,
    mapError: tryToStatusError,
    messageSizeMaxBytes: 8 * MIB,
    ...options,
  });
  return { server, time, dial: () => new RawClient(server, time) };
}

const STALLED_METHODS: Methods = new Map([
  ["/t/Bidi", {
    kind: "bidi",
    handle: () => new Promise<void>(() => undefined),
  }],
  ["/t/Unary", {
    kind: "unary",
    handle: () => new Promise<Uint8Array>(() => undefined),
  }],
]);

/**
 * Returns the prefix of a message of `size` bytes, followed by only its first
 * `count` bytes.
 */
function partialMessage(size: number, count: number): Uint8Array {
  return frameMessage(new Uint8Array(size)).subarray(0, 5 + count);
}

Deno.test("incomplete messages stay within the server's memory budget", () => {
  const { server, dial } = makeServer(STALLED_METHODS, {
    nodeBudget: new NodeBudget(undefined, { rpc_requests: 24 * MIB }),
  });
  for (const client of [dial(), dial()]) {
    for (let n = 0; n < 6; n++) {
      const id = client.call("/t/Unary");
      for (let part = 0; part < 7; part++) {
        const piece = part === 0
          ? partialMessage(8 * MIB, MIB)
          : new Uint8Array(MIB);
        client.send(id, piece);
        assert.ok(server.inboundBytes <= 24 * MIB);
      }
    }
    assert.ok(client.statuses().includes("8"), client.statuses().join());
  }
});

Deno.test("a small request succeeds while another client fills the memory budget", async () => {
  const { dial } = makeServer(
    new Map([...STALLED_METHODS, ["/t/Echo", {
      kind: "unary",
      handle: (request) => request,
    }]]),
    { nodeBudget: new NodeBudget(undefined, { rpc_requests: 8 * MIB }) },
  );
  const greedy = dial();
  for (let n = 0; n < 20; n++) {
    greedy.send(greedy.call("/t/Unary"), partialMessage(2 * MIB, MIB));
  }
  const client = dial();
  client.send(
    client.call("/t/Echo"),
    frameMessage(new Uint8Array(1_000)),
    true,
  );
  await Promise.resolve();
  client.exchange();
  assert.deepEqual(client.statuses(), ["0"]);
});

Deno.test("unread messages stay compressed", () => {
  const { server, dial } = makeServer(STALLED_METHODS);
  const client = dial();
  const id = client.call("/t/Bidi", [["grpc-encoding", "gzip"]]);
  const bomb = frameMessage(compress(new Uint8Array(8 * MIB)), "compressed");
  for (let n = 0; n < 200; n++) client.send(id, bomb);
  assert.ok(server.inboundBytes < 3 * MIB, `${server.inboundBytes} bytes`);
});

Deno.test("a flood of unread empty messages is throttled or evicted", () => {
  const { server, dial } = makeServer(STALLED_METHODS);
  const client = dial();
  const id = client.call("/t/Bidi");
  const many = new Uint8Array(5 * 100_000);
  for (let n = 0; n < 20; n++) client.send(id, many);
  assert.ok(server.inboundBytes <= 96 * MIB);
  // Either flow control stopped the client, or the server ended the call.
  assert.ok(
    client.session.queuedBytes > MIB || client.statuses().length > 0,
  );
});

Deno.test("a gzip request is decompressed when its handler starts, up to its declared size", async () => {
  const taken: number[] = [];
  const { dial, server } = makeServer(
    new Map([["/t/Unary", {
      kind: "unary",
      handle: (request) => {
        taken.push(request.length);
        return new Uint8Array(0);
      },
    }]]),
  );
  const client = dial();
  const gzip: [string, string][] = [["grpc-encoding", "gzip"]];
  const honest = compress(new Uint8Array(3 * MIB));
  const id = client.call("/t/Unary", gzip);
  client.send(id, frameMessage(honest, "compressed"));
  assert.ok(server.inboundBytes < MIB);
  client.send(id, new Uint8Array(0), true);
  const forged = honest.slice();
  forged.set([9, 0, 0, 0], forged.length - 4);
  const forgedCall = client.call("/t/Unary", gzip);
  client.send(forgedCall, frameMessage(forged, "compressed"), true);
  const tooLong = compress(new Uint8Array(9 * MIB));
  const third = client.call("/t/Unary", gzip);
  client.send(third, frameMessage(tooLong, "compressed"), true);
  while (client.statuses().length < 3) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    client.exchange();
  }
  assert.deepEqual(taken, [3 * MIB]);
  assert.deepEqual(client.statuses().sort(), ["0", "13", "8"]);
  assert.equal(server.inboundBytes, 0);
});

Deno.test("onInflate reports the buffer of a gzip request, up to the size that its data can fill", async () => {
  const reported: number[] = [];
  const { dial } = makeServer(
    new Map([["/t/Unary", { kind: "unary", handle: () => new Uint8Array(0) }]]),
    { onInflate: (bytes) => void reported.push(bytes) },
  );
  const client = dial();
  const forged = compress(new Uint8Array(1));
  new DataView(forged.buffer, forged.byteOffset)
    .setUint32(forged.length - 4, 8 * MIB, true);
  for (const message of [compress(new Uint8Array(8 * MIB)), forged]) {
    const id = client.call("/t/Unary", [["grpc-encoding", "gzip"]]);
    client.send(id, frameMessage(message, "compressed"), true);
  }
  while (client.statuses().length < 2) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    client.exchange();
  }
  assert.deepEqual(client.statuses(), ["0", "13"]);
  assert.deepEqual(reported, [8 * MIB, 1_032 * forged.length]);
});

Deno.test("an incomplete request times out", () => {
  const { dial, time, server } = makeServer(STALLED_METHODS);
  const client = dial();
  client.send(client.call("/t/Unary"), partialMessage(100, 10));
  client.send(client.call("/t/Bidi"), partialMessage(100, 10));
  const quiet = client.call("/t/Bidi");
  client.send(quiet, frameMessage(new Uint8Array(10)));
  time.advance(40_000);
  client.exchange();
  assert.deepEqual(client.statuses(), ["4", "4"]);
  assert.equal(server.callCount, 1);
});

Deno.test("an incomplete frame times out and closes its connection", () => {
  const { time, server } = makeServer(STALLED_METHODS);
  const preface = new TextEncoder().encode("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  const settings = Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 0, 0);
  const prefixes = [
    preface.subarray(0, 10),
    // The header of a 16-byte HEADERS frame, whose payload then trickles in.
    Uint8Array.from([...preface, ...settings, 0, 0, 16, 1, 4, 0, 0, 0, 1]),
  ];
  for (const first of prefixes) {
    const peer = { subject: "x", role: "client", address: "m" } as const;
    const wire = server.accept(peer, () => undefined);
    wire.receive(first, time.monotonicMs());
    for (let n = 0; n < 3; n++) {
      time.advance(25_000);
      wire.receive(preface.subarray(10 + n, 11 + n), time.monotonicMs());
    }
    time.advance(10_000);
    assert.equal(wire.session.isDone, true);
  }
});

Deno.test("handlers stop building responses while the client does not read", async () => {
  let built = 0;
  const { dial } = makeServer(
    new Map([["/t/Unary", {
      kind: "unary",
      handle: async (_, call) => {
        const grant = await call.reserveResponse?.(MIB);
        built++;
        grant?.release();
        // A response passes through several async functions before it is queued.
        for (let n = 0; n < 10; n++) await Promise.resolve();
        return new Uint8Array(MIB);
      },
    }]]),
  );
  const client = dial();
  for (let n = 0; n < 500; n++) {
    client.send(client.call("/t/Unary"), frameMessage(new Uint8Array(1)), true);
  }
  await settle();
  // The budget of a connection is 24 MiB.
  assert.ok(built >= 23 && built <= 24, `${built} responses`);
  const builtBeforeClose = built;
  // The waiting calls end with the connection, without building a response.
  client.wire.close(new ProglogError("unavailable", "gone"));
  await settle();
  assert.equal(built, builtBeforeClose);
});

Deno.test("MemoryBudget bounds the total of a thousand connections that cannot be evicted", () => {
  const budget = new MemoryBudget(POOL_LIMITS_MAX.rpc_requests);
  // Eviction frees nothing, as with running calls.
  const join = () => budget.join(() => undefined);
  const shares = Array.from({ length: 1_000 }, join);
  for (let turn = 0; turn < 200; turn++) {
    for (const share of shares) if (!share.isExhausted) share.add(8 * 1024);
  }
  const heldMib = budget.heldBytes / MIB;
  assert.ok(
    heldMib < 2.2 * POOL_LIMITS_MAX.rpc_requests / MIB,
    `${heldMib} MiB`,
  );
  const late = join();
  assert.ok(!late.isExhausted, "a new connection gets its guaranteed share");
  late.add(32 * 1024);
  assert.ok(!late.isExhausted);
});
