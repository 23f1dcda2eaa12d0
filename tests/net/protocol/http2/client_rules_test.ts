/**
 * Tests how an HTTP/2 client handles invalid frames from a server, GOAWAY and
 * stream limits.
 */
import assert from "node:assert/strict";
import {
  createClientConnection,
  defaultHttp2Limits,
  type HeaderList,
  PROTOCOL_ERROR,
  REFUSED_STREAM,
  STREAM_CLOSED,
} from "../../../../net/protocol/http2/mod.ts";
import { PUSH_PROMISE } from "../../../../net/protocol/http2/frame.ts";
import { REQUEST_HEAD, RESPONSE_HEAD, TRAILERS } from "./support/pair.ts";
import {
  ACCEPTED,
  BOTH_ENDS,
  connectionError,
  formatVerdict,
  type Rule,
  streamError,
  without,
} from "./support/rules.ts";
import {
  dataFrame,
  findVerdict,
  frame,
  goAwayFrame,
  headersFrame,
  settingsFrame,
  takeFrames,
  u32,
} from "./support/wire.ts";

/**
 * Frames that a server sends after the client has opened stream 1. Names start
 * with the RFC 9113 section.
 */
const SERVER_RULES: readonly Rule[] = [
  {
    name: "6.5.2 a server that enables push",
    input: [settingsFrame([[2, 1]])],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.6 PUSH_PROMISE",
    input: [frame({ type: PUSH_PROMISE, streamId: 1, payload: u32(2) })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "5.1.1 a server-initiated stream",
    input: [headersFrame(2, RESPONSE_HEAD)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "5.1 HEADERS on an idle stream",
    input: [headersFrame(3, RESPONSE_HEAD)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "8.1 DATA before the response headers",
    input: [dataFrame(1, u32(1))],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3.2 a response without :status",
    input: [headersFrame(1, [["a", "b"]])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3.2 a non-numeric :status",
    input: [headersFrame(1, [[":status", "2x0"]])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.6 a response with 101",
    input: [headersFrame(1, [[":status", "101"]])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.1 an interim response that ends the stream",
    input: [headersFrame(1, [[":status", "103"]], BOTH_ENDS)],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.1 an interim response before the final one",
    input: [
      headersFrame(1, [[":status", "103"]]),
      headersFrame(1, RESPONSE_HEAD),
    ],
    verdict: ACCEPTED,
  },
  {
    name: "8.1 HEADERS on a closed stream",
    input: [
      headersFrame(1, RESPONSE_HEAD, BOTH_ENDS),
      headersFrame(1, TRAILERS, BOTH_ENDS),
    ],
    verdict: connectionError(STREAM_CLOSED),
  },
  {
    name: "8.1 DATA on a closed stream",
    input: [headersFrame(1, RESPONSE_HEAD, BOTH_ENDS), dataFrame(1, u32(1))],
    verdict: connectionError(STREAM_CLOSED),
  },
];

for (const rule of SERVER_RULES) {
  Deno.test(`receive() on a client yields ${formatVerdict(rule.verdict)} for ${rule.name}`, () => {
    const client = createClientConnection({
      limits: defaultHttp2Limits,
      nowMs: 0,
    });
    client.receive(settingsFrame(), 0);
    client.request(REQUEST_HEAD, { endStream: true });
    client.takeOutput();
    const events = rule.input.flatMap((bytes) => [...client.receive(bytes, 0)]);
    assert.deepEqual(findVerdict(takeFrames(client)), rule.verdict);
    const resets = events.filter((event) => event.kind === "reset");
    assert.equal(resets.length, rule.verdict.kind === "stream_error" ? 1 : 0);
  });
}

Deno.test("receive() reports streams above the last ID of a GOAWAY as refused", () => {
  const client = createClientConnection({
    limits: defaultHttp2Limits,
    nowMs: 0,
  });
  client.receive(settingsFrame(), 0);
  client.request(REQUEST_HEAD, { endStream: true });
  client.request(REQUEST_HEAD, { endStream: true });
  assert.deepEqual(client.receive(goAwayFrame(1, 0), 0), [
    { kind: "goaway", lastStreamId: 1, errorCode: 0, debug: "" },
    { kind: "reset", streamId: 3, errorCode: REFUSED_STREAM },
  ]);
  assert.equal(client.openStreamCount, 1);
});

Deno.test("receive() allows content-length without a body only for HEAD and 304 responses", () => {
  const client = createClientConnection({
    limits: defaultHttp2Limits,
    nowMs: 0,
  });
  client.receive(settingsFrame(), 0);
  const head: HeaderList = [[":method", "HEAD"], ...without(":method")];
  client.request(head, { endStream: true });
  client.request(REQUEST_HEAD, { endStream: true });
  client.request(REQUEST_HEAD, { endStream: true });
  client.takeOutput();
  const length = ["content-length", "9"] as const;
  client.receive(headersFrame(1, [[":status", "200"], length], BOTH_ENDS), 0);
  client.receive(headersFrame(3, [[":status", "304"], length], BOTH_ENDS), 0);
  assert.deepEqual(takeFrames(client), []);
  client.receive(headersFrame(5, [[":status", "200"], length], BOTH_ENDS), 0);
  assert.deepEqual(
    findVerdict(takeFrames(client)),
    streamError(5, PROTOCOL_ERROR),
  );
});

Deno.test("request() respects the peer's limit on concurrent streams", () => {
  const client = createClientConnection({
    limits: defaultHttp2Limits,
    nowMs: 0,
  });
  client.receive(settingsFrame([[3, 2]]), 0);
  const open = () => client.request(REQUEST_HEAD, { endStream: true });
  assert.deepEqual([open(), open(), open()], [1, 3, undefined]);
  assert.deepEqual(client.receive(settingsFrame([[3, 3]]), 0), [
    { kind: "settings", concurrentStreamsMax: 3 },
  ]);
  assert.deepEqual([open(), open()], [5, undefined]);
});

Deno.test("receive() ignores responses to streams that were reset and forgotten", () => {
  const limits = { ...defaultHttp2Limits, closedStreamsRememberedMax: 2 };
  const client = createClientConnection({ limits, nowMs: 0 });
  client.receive(settingsFrame(), 0);
  for (let call = 0; call < 5; call++) {
    client.reset(client.request(REQUEST_HEAD, { endStream: false })!, 8);
  }
  client.takeOutput();
  for (const id of [1, 9]) {
    assert.deepEqual(client.receive(headersFrame(id, RESPONSE_HEAD), 0), []);
  }
  assert.deepEqual(takeFrames(client), []);
});
