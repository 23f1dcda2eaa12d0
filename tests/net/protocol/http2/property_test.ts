/**
 * Property tests of HTTP/2 connections: results do not depend on chunk
 * boundaries, and data and credit are conserved.
 */
import assert from "node:assert/strict";
import {
  createClientConnection,
  createServerConnection,
  defaultHttp2Limits,
  type Http2Connection,
  type Http2Event,
} from "../../../../net/protocol/http2/mod.ts";
import { fc } from "../../../support/property.ts";
import { makeCorpus } from "./support/fuzz.ts";
import {
  makePair,
  REQUEST_HEAD,
  RESPONSE_HEAD,
  settle,
} from "./support/pair.ts";
import { concat, parseFrames, takeFrames } from "./support/wire.ts";
import { DATA } from "../../../../net/protocol/http2/frame.ts";

const CORPUS = makeCorpus();

function makeReceiver(role: "client" | "server"): Http2Connection {
  const options = { limits: defaultHttp2Limits, nowMs: 0 };
  if (role === "server") return createServerConnection(options);
  const client = createClientConnection(options);
  for (let call = 0; call < 3; call++) {
    client.request(REQUEST_HEAD, { endStream: false });
  }
  return client;
}

/**
 * Merges consecutive data events of a stream, since their number depends on the
 * chunking.
 */
function joinData(events: readonly Http2Event[]): Http2Event[] {
  const joined: Http2Event[] = [];
  for (const event of events) {
    const last = joined.at(-1);
    if (event.kind !== "data") joined.push(event);
    else if (
      last?.kind !== "data" || last.streamId !== event.streamId ||
      last.endStream
    ) joined.push({ ...event, bytes: event.bytes.slice() });
    else {
      joined[joined.length - 1] = {
        ...event,
        bytes: concat(last.bytes, event.bytes),
        creditBytes: last.creditBytes + event.creditBytes,
      };
    }
  }
  return joined;
}

function receiveInChunks(
  role: "client" | "server",
  chunks: readonly Uint8Array[],
): { events: Http2Event[]; output: unknown } {
  const receiver = makeReceiver(role);
  // Overwrite each chunk afterwards, to detect views that the connection
  // retains.
  const events = chunks.flatMap((chunk) => {
    const copy = chunk.slice();
    const seen = joinData(receiver.receive(copy, 0));
    copy.fill(0xee);
    return seen;
  });
  return { events: joinData(events), output: takeFrames(receiver) };
}

function split(bytes: Uint8Array, positions: readonly number[]): Uint8Array[] {
  const cuts = [
    0,
    ...positions.map((index) => index % bytes.length),
    bytes.length,
  ]
    .sort((a, b) => a - b);
  return cuts.slice(1).map((end, index) => bytes.subarray(cuts[index]!, end));
}

for (const role of ["client", "server"] as const) {
  CORPUS[role].forEach((sequence, index) => {
    const bytes = concat(...sequence);

    Deno.test(`receive() on a ${role} gives the same result for sequence ${index} byte by byte`, () => {
      const atOnce = receiveInChunks(role, [bytes]);
      const single = Array.from(bytes, (byte) => Uint8Array.of(byte));
      assert.ok(atOnce.events.length > 3);
      assert.deepEqual(receiveInChunks(role, single), atOnce);
    });

    Deno.test(`receive() on a ${role} gives the same result for sequence ${index} in random chunks`, async () => {
      const atOnce = receiveInChunks(role, [bytes]);
      await fc.assert(fc.property(
        fc.array(fc.nat(), { maxLength: 30 }),
        (positions) => {
          assert.deepEqual(
            receiveInChunks(role, split(bytes, positions)),
            atOnce,
          );
        },
      ));
    });
  });
}

const WINDOWS = {
  streamWindowBytes: 3_000,
  connectionWindowBytes: 65_535,
  streamWindowDoublingsMax: 2,
  windowGrowthMaxBytes: 15_000,
};
const PAIR_LIMITS = {
  ...WINDOWS,
  concurrentStreamsMax: 8,
  fairTurnBytes: 700,
  eagerOutputMaxBytes: 2_000,
  copiedPayloadMaxBytes: 100,
};

const action = fc.oneof(
  fc.record({ kind: fc.constant("open" as const) }),
  fc.record({
    kind: fc.constant("send" as const),
    which: fc.nat(),
    bytes: fc.nat(9_000),
  }),
  fc.record({ kind: fc.constant("end" as const), which: fc.nat() }),
  fc.record({
    kind: fc.constant("deliver" as const),
    cuts: fc.array(fc.nat(), { maxLength: 4 }),
  }),
  fc.record({
    kind: fc.constant("release" as const),
    which: fc.nat(),
    bytes: fc.nat(4_000),
  }),
  fc.record({ kind: fc.constant("reset" as const), which: fc.nat() }),
);

/**
 * A model of a client that uploads on many streams, with both sides driven by
 * random actions.
 */
class Upload {
  readonly pair = makePair({ client: PAIR_LIMITS, server: PAIR_LIMITS });
  readonly sent = new Map<number, number>();
  readonly received = new Map<number, number>();
  readonly held = new Map<number, number>();
  readonly ended = new Set<number>();
  readonly resets = new Set<number>();

  open(): void {
    const id = this.pair.client.request(REQUEST_HEAD, { endStream: false });
    if (id !== undefined) this.sent.set(id, 0);
  }

  /** Returns the open stream that the random number `which` selects. */
  pick(which: number): number | undefined {
    const open = [...this.sent.keys()].filter((id) =>
      !this.ended.has(id) && !this.resets.has(id)
    );
    return open[which % Math.max(1, open.length)];
  }

  send(id: number, length: number, endStream: boolean): void {
    const from = this.sent.get(id)!;
    const bytes = Uint8Array.from(
      { length },
      (_, index) => (from + index) * 31 + id,
    );
    this.sent.set(id, from + length);
    if (endStream) this.ended.add(id);
    this.pair.client.sendData(id, bytes, { endStream });
  }

  deliver(cuts: readonly number[]): void {
    const bytes = concat(...this.pair.client.takeOutput());
    if (bytes.length > 0) {
      for (const chunk of split(bytes, cuts)) {
        this.checkEvents(this.pair.server.receive(chunk, 0));
      }
    }
    for (const back of this.pair.server.takeOutput()) {
      for (const event of this.pair.client.receive(back, 0)) {
        assert.notEqual(event.kind, "connection_error");
      }
    }
  }

  checkEvents(events: readonly Http2Event[]): void {
    for (const event of events) {
      assert.notEqual(event.kind, "connection_error");
      if (event.kind !== "data") continue;
      const id = event.streamId;
      const from = this.received.get(id) ?? 0;
      event.bytes.forEach((byte, index) => {
        assert.equal(byte, ((from + index) * 31 + id) & 0xff);
      });
      this.received.set(id, from + event.bytes.length);
      this.held.set(id, (this.held.get(id) ?? 0) + event.creditBytes);
      assert.ok(
        this.held.get(id)! <= 4 * WINDOWS.streamWindowBytes,
        "Stream window",
      );
    }
  }

  release(id: number, bytes: number): void {
    const released = Math.min(bytes, this.held.get(id) ?? 0);
    this.held.set(id, (this.held.get(id) ?? 0) - released);
    this.pair.server.releaseCredit(id, released);
  }

  /**
   * Ends all open streams, delivers the data in flight and sends the responses.
   */
  finish(): void {
    for (const id of this.sent.keys()) {
      if (!this.ended.has(id) && !this.resets.has(id)) this.send(id, 10, true);
    }
    for (let round = 0; round < 500; round++) {
      this.deliver([]);
      for (const [id, bytes] of this.held) this.release(id, bytes);
    }
    for (const id of this.sent.keys()) {
      this.pair.server.sendHeaders(id, RESPONSE_HEAD, { endStream: true });
    }
    settle(this.pair);
  }
}

Deno.test("sendData() and releaseCredit() conserve bytes and windows in any order", async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), (actions) => {
      const upload = new Upload();
      upload.deliver([]);
      upload.open();
      for (const step of actions) {
        const id = "which" in step ? upload.pick(step.which) : undefined;
        if (step.kind === "open") upload.open();
        else if (step.kind === "deliver") upload.deliver(step.cuts);
        else if (id === undefined) continue;
        else if (step.kind === "send") upload.send(id, step.bytes, false);
        else if (step.kind === "end") upload.send(id, 0, true);
        else if (step.kind === "release") upload.release(id, step.bytes);
        else {
          upload.pair.client.reset(id, 8);
          upload.resets.add(id);
        }
      }
      upload.finish();
      for (const [id, bytes] of upload.sent) {
        if (upload.resets.has(id)) continue;
        assert.equal(upload.received.get(id) ?? 0, bytes, `Stream ${id}`);
      }
      assert.equal(upload.pair.client.openStreamCount, 0);
      assert.equal(upload.pair.client.queuedBytes, 0);
      checkConnectionWindow(upload.pair);
    }),
    { numRuns: 150 },
  );
});

/**
 * Asserts that the connection window has been restored, by sending on new
 * streams.
 */
function checkConnectionWindow(
  pair: { client: Http2Connection; server: Http2Connection },
): void {
  let sentBytes = 0;
  for (let call = 0; call < 8; call++) {
    const id = pair.client.request(REQUEST_HEAD, { endStream: false })!;
    pair.client.sendData(id, new Uint8Array(WINDOWS.streamWindowBytes), {
      endStream: false,
    });
    sentBytes += WINDOWS.streamWindowBytes;
  }
  // Up to half of the window may still be waiting for its WINDOW_UPDATE.
  const expected = Math.min(sentBytes, WINDOWS.connectionWindowBytes / 2);
  const body = parseFrames(concat(...pair.client.takeOutput()))
    .filter((sent) => sent.type === DATA)
    .reduce((sum, sent) => sum + sent.length, 0);
  assert.ok(body >= expected, `${body} of ${expected} bytes`);
}

Deno.test("takeOutput() serves streams round-robin", () => {
  const limits = {
    ...PAIR_LIMITS,
    streamWindowBytes: 20_000,
    eagerOutputMaxBytes: 0,
  };
  const pair = makePair({ client: limits, server: limits });
  settle(pair);
  for (let call = 0; call < 3; call++) {
    const id = pair.client.request(REQUEST_HEAD, { endStream: false })!;
    pair.client.sendData(id, new Uint8Array(2_100), { endStream: true });
  }
  const order = takeFrames(pair.client)
    .filter((sent) => sent.type === DATA).map((sent) => sent.streamId);
  assert.deepEqual(order, [1, 3, 5, 1, 3, 5, 1, 3, 5]);
});

Deno.test("sendData() sends a 1 MiB message as one frame without copying it", () => {
  const pair = makePair();
  settle(pair);
  const id = pair.client.request(REQUEST_HEAD, { endStream: false })!;
  const message = new Uint8Array(2 ** 20);
  pair.client.sendData(id, message, { endStream: true });
  const output = pair.client.takeOutput();
  assert.equal(output.length, 2);
  assert.equal(output[1], message);
});
