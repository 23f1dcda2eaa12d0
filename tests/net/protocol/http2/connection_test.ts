/**
 * Tests an HTTP/2 client against a server: requests, trailers, back-pressure
 * and shutdown.
 */
import assert from "node:assert/strict";
import {
  CANCEL,
  NO_ERROR,
  REFUSED_STREAM,
} from "../../../../net/protocol/http2/mod.ts";
import {
  collectBody,
  makeOpenPair,
  makePair,
  REQUEST_HEAD,
  RESPONSE_HEAD,
  settle,
  TRAILERS,
} from "./support/pair.ts";
import { windowUpdateFrame } from "./support/wire.ts";

function pattern(length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, index) => index * 7 + (index >>> 8));
}

Deno.test("request() and sendHeaders() carry a unary call with trailers", () => {
  const pair = makePair();
  const id = pair.client.request(REQUEST_HEAD, { endStream: false });
  assert.equal(id, 1);
  pair.client.sendData(1, pattern(100), { endStream: true });
  const serverEvents = settle(pair).server;
  assert.deepEqual(serverEvents, [
    { kind: "settings", concurrentStreamsMax: 2 ** 32 - 1 },
    { kind: "headers", streamId: 1, headers: REQUEST_HEAD, endStream: false },
    {
      kind: "data",
      streamId: 1,
      bytes: pattern(100),
      creditBytes: 100,
      endStream: true,
    },
  ]);
  pair.server.sendHeaders(1, RESPONSE_HEAD, { endStream: false });
  pair.server.sendData(1, pattern(50), { endStream: false });
  pair.server.sendHeaders(1, TRAILERS, { endStream: true });
  const clientEvents = settle(pair).client;
  assert.deepEqual(clientEvents, [
    { kind: "headers", streamId: 1, headers: RESPONSE_HEAD, endStream: false },
    {
      kind: "data",
      streamId: 1,
      bytes: pattern(50),
      creditBytes: 50,
      endStream: false,
    },
    { kind: "headers", streamId: 1, headers: TRAILERS, endStream: true },
  ]);
  assert.equal(pair.client.openStreamCount, 0);
  assert.equal(pair.server.openStreamCount, 0);
});

Deno.test("sendData() stops at the window and resumes when credit is returned", () => {
  const limits = {
    streamWindowBytes: 100_000,
    streamWindowDoublingsMax: 0,
    streamQueueHighBytes: 1_000,
  };
  const pair = makeOpenPair({ client: limits, server: limits });
  pair.client.request(REQUEST_HEAD, { endStream: false });
  const body = pattern(250_000);
  assert.equal(pair.client.sendData(1, body, { endStream: true }), false);
  const first = settle(pair);
  assert.equal(collectBody(first.server).length, 100_000);
  assert.equal(pair.client.queuedBytes, 150_000);
  pair.server.releaseCredit(1, 100_000);
  const second = settle(pair);
  assert.equal(collectBody(second.server).length, 100_000);
  pair.server.releaseCredit(1, 100_000);
  const third = settle(pair);
  const events = [...first.server, ...second.server, ...third.server];
  assert.deepEqual(collectBody(events), body);
  const last = events.at(-1)!;
  assert.ok(last.kind === "data" && last.endStream);
  assert.equal(pair.client.queuedBytes, 0);
});

Deno.test("sendData() returns false above the high watermark and emits writable below the low one", () => {
  const limits = {
    streamWindowBytes: 70_000,
    streamQueueHighBytes: 10_000,
    streamQueueLowBytes: 5_000,
  };
  const pair = makeOpenPair({ client: limits, server: limits });
  pair.client.request(REQUEST_HEAD, { endStream: false });
  const send = (bytes: number) =>
    pair.client.sendData(1, pattern(bytes), { endStream: false });
  assert.equal(send(74_000), false);
  assert.deepEqual(settle(pair).client, [{ kind: "writable", streamId: 1 }]);
  assert.equal(send(6_000), true);
  assert.equal(send(1_000), false);
  assert.deepEqual(settle(pair).client, []);
  pair.server.releaseCredit(1, 70_000);
  assert.deepEqual(settle(pair).client, [{ kind: "writable", streamId: 1 }]);
});

Deno.test("sendHeaders() sends trailers after the queued data", () => {
  const pair = makeOpenPair({ client: { streamWindowBytes: 1_000 } });
  pair.client.request(REQUEST_HEAD, { endStream: true });
  settle(pair);
  pair.server.sendHeaders(1, RESPONSE_HEAD, { endStream: false });
  pair.server.sendData(1, pattern(1_500), { endStream: false });
  pair.server.sendHeaders(1, TRAILERS, { endStream: true });
  const first = settle(pair).client;
  assert.deepEqual(first.map((event) => event.kind), ["headers", "data"]);
  pair.client.releaseCredit(1, 1_000);
  const second = settle(pair).client;
  assert.deepEqual(second.map((event) => event.kind), ["data", "headers"]);
  assert.equal(pair.server.openStreamCount, 0);
});

Deno.test("reset() closes the stream on both sides and returns its credit", () => {
  const limits = { connectionWindowBytes: 65_535, streamWindowBytes: 65_535 };
  const pair = makeOpenPair({ client: limits, server: limits });
  for (let call = 0; call < 10; call++) {
    const id = pair.client.request(REQUEST_HEAD, { endStream: false })!;
    pair.client.sendData(id, pattern(60_000), { endStream: false });
    assert.equal(collectBody(settle(pair).server).length, 60_000);
    pair.client.reset(id, CANCEL);
    assert.deepEqual(settle(pair).server, [
      { kind: "reset", streamId: id, errorCode: CANCEL },
    ]);
  }
  assert.equal(pair.server.openStreamCount, 0);
});

Deno.test("goAway() refuses new streams and finishes when the open ones have ended", () => {
  const pair = makeOpenPair();
  pair.client.request(REQUEST_HEAD, { endStream: true });
  settle(pair);
  pair.client.request(REQUEST_HEAD, { endStream: true }); // in flight during the GOAWAY
  pair.server.goAway(NO_ERROR, "bye");
  assert.equal(pair.server.isDone, false);
  const seen = settle(pair);
  assert.deepEqual(seen.server, []);
  assert.deepEqual(seen.client, [
    { kind: "goaway", lastStreamId: 1, errorCode: NO_ERROR, debug: "bye" },
    { kind: "reset", streamId: 3, errorCode: REFUSED_STREAM },
  ]);
  assert.equal(
    pair.client.request(REQUEST_HEAD, { endStream: true }),
    undefined,
  );
  pair.server.sendHeaders(1, RESPONSE_HEAD, { endStream: true });
  settle(pair);
  assert.equal(pair.server.isDone, true);
  assert.equal(pair.client.openStreamCount, 0);
});

Deno.test("ping() produces a ping_acknowledged event with the same payload", () => {
  const pair = makeOpenPair();
  pair.client.ping(2 ** 53 - 1);
  pair.server.ping(7);
  assert.deepEqual(settle(pair), {
    client: [{ kind: "ping_acknowledged", payload: 2 ** 53 - 1 }],
    server: [{ kind: "ping_acknowledged", payload: 7 }],
  });
});

Deno.test("takeOutput() returns a batch of small responses as one buffer", () => {
  const pair = makeOpenPair();
  for (let turn = 0; turn < 50; turn++) {
    const ids = Array.from(
      { length: 64 },
      () => pair.client.request(REQUEST_HEAD, { endStream: true })!,
    );
    settle(pair);
    for (const id of ids) {
      pair.server.sendHeaders(id, RESPONSE_HEAD, { endStream: false });
      pair.server.sendData(id, pattern(64), { endStream: false });
      pair.server.sendHeaders(id, TRAILERS, { endStream: true });
    }
    const output = pair.server.takeOutput();
    assert.equal(output.length, 1);
    for (const event of pair.client.receive(output[0]!, 0)) {
      if (event.kind !== "data") continue;
      pair.client.releaseCredit(event.streamId, event.creditBytes);
    }
  }
});

Deno.test("releaseCredit() returns connection credit for streams that have already ended", () => {
  const limits = { connectionWindowBytes: 65_535, streamWindowBytes: 65_535 };
  const pair = makeOpenPair({ client: limits, server: limits });
  const call = () => {
    const id = pair.client.request(REQUEST_HEAD, { endStream: false })!;
    pair.client.sendData(id, pattern(40_000), { endStream: true });
    const received = collectBody(settle(pair).server).length;
    pair.server.sendHeaders(id, RESPONSE_HEAD, { endStream: true });
    return { id, received };
  };
  assert.deepEqual(call(), { id: 1, received: 40_000 });
  assert.deepEqual(call(), { id: 3, received: 25_535 });
  pair.server.releaseCredit(1, 10_000);
  pair.server.releaseCredit(1, 30_000);
  pair.server.releaseCredit(1, 30_000); // already released
  assert.equal(collectBody(settle(pair).server).length, 14_465);
  assert.equal(pair.client.openStreamCount, 0);
  assert.deepEqual(call(), { id: 5, received: 25_535 });
});

Deno.test("sendData() returns false while the connection's queues exceed their high watermark", () => {
  const limits = {
    streamWindowBytes: 65_535,
    connectionWindowBytes: 65_535,
    connectionQueueHighBytes: 10_000,
    connectionQueueLowBytes: 5_000,
  };
  const pair = makeOpenPair({ client: limits, server: limits });
  const open = () => pair.client.request(REQUEST_HEAD, { endStream: false })!;
  const [first, second, third] = [open(), open(), open()];
  const send = (id: number, bytes: number) =>
    pair.client.sendData(id, pattern(bytes), { endStream: false });
  assert.equal(send(first, 65_535), true);
  settle(pair);
  assert.equal(send(second, 8_000), true);
  assert.equal(send(third, 3_000), false);
  // The peer opens the connection window in two steps. The first leaves 6,000
  // bytes queued.
  pair.client.receive(windowUpdateFrame(0, 5_000), 0);
  settle(pair);
  assert.equal(pair.client.queuedBytes, 6_000);
  assert.deepEqual(settle(pair).client, []);
  pair.client.receive(windowUpdateFrame(0, 2_000), 0);
  assert.deepEqual(settle(pair).client, [
    { kind: "writable", streamId: third },
  ]);
});

Deno.test("reset() of a stream with a full queue makes the other streams writable", () => {
  const limits = {
    connectionQueueHighBytes: 10_000,
    connectionQueueLowBytes: 5_000,
  };
  const pair = makeOpenPair({
    client: limits,
    server: { streamWindowBytes: 0 },
  });
  const open = () => pair.client.request(REQUEST_HEAD, { endStream: false })!;
  const [first, second] = [open(), open()];
  const send = (id: number, bytes: number) =>
    pair.client.sendData(id, pattern(bytes), { endStream: false });
  assert.equal(send(first, 9_000), true);
  assert.equal(send(second, 2_000), false);
  pair.client.reset(first, CANCEL);
  assert.deepEqual(settle(pair).client, [{
    kind: "writable",
    streamId: second,
  }]);
});
