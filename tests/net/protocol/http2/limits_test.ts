/** Tests the size and rate limits of an HTTP/2 connection. */
import assert from "node:assert/strict";
import { ENHANCE_YOUR_CALM } from "../../../../net/protocol/http2/mod.ts";
import {
  GOAWAY,
  PADDED,
  PRIORITY,
} from "../../../../net/protocol/http2/frame.ts";
import { REQUEST_HEAD, RESPONSE_HEAD } from "./support/pair.ts";
import {
  BOTH_ENDS,
  connectionError,
  makeServer,
  NO_BYTES,
  OPEN,
  OPEN_AND_ENDED,
  request,
  type Rule,
  streamError,
  testServerRules,
} from "./support/rules.ts";
import {
  concat,
  continuationFrame,
  dataFrame,
  frame,
  headersFrame,
  pingFrame,
  resetFrame,
  settingsFrame,
  takeFrames,
  windowUpdateFrame,
} from "./support/wire.ts";

const LIMIT_RULES: readonly Rule[] = [
  {
    name: "a header list that is too large",
    input: [request(["a", "x".repeat(2_000)])],
    verdict: streamError(1, ENHANCE_YOUR_CALM),
    limits: { headerListMaxBytes: 1_000 },
  },
  {
    name: "a header list with too many fields",
    input: [request(...Array(20).fill(["a", "b"]))],
    verdict: streamError(1, ENHANCE_YOUR_CALM),
    limits: { headerFieldsMax: 20 },
  },
  {
    name: "a header block that is too large",
    input: [request(["a", "x".repeat(2_000)])],
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { headerBlockMaxBytes: 1_000 },
  },
  {
    name: "a header block with too many CONTINUATION frames",
    input: [
      headersFrame(1, REQUEST_HEAD, 0),
      ...Array(4).fill(continuationFrame(1, NO_BYTES)),
    ],
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { continuationFramesMax: 3 },
  },
  {
    name: "too many settings in a frame",
    input: [settingsFrame(Array(9).fill([1, 4_096]))],
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { settingsPerFrameMax: 8 },
  },
  {
    name: "too many SETTINGS frames",
    input: Array(9).fill(settingsFrame()),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { settingsPerIntervalMax: 8 },
  },
  {
    name: "too many PING frames",
    input: Array(9).fill(pingFrame()),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { pingsPerIntervalMax: 8 },
  },
  {
    name: "too many empty DATA frames",
    input: [OPEN, ...Array(9).fill(dataFrame(1, NO_BYTES))],
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { emptyDataPerIntervalMax: 8 },
  },
  {
    name: "too many DATA frames with only padding",
    input: [OPEN, ...Array(9).fill(dataFrame(1, Uint8Array.of(0), PADDED))],
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { emptyDataPerIntervalMax: 8 },
  },
  {
    name: "too many WINDOW_UPDATE frames",
    input: Array(9).fill(windowUpdateFrame(0, 1)),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { windowUpdatesPerIntervalMax: 8 },
  },
  {
    name: "too many PRIORITY frames",
    input: Array(9).fill(
      frame({ type: PRIORITY, streamId: 1, payload: new Uint8Array(5) }),
    ),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { ignoredFramesPerIntervalMax: 8 },
  },
  {
    name: "rapid reset (CVE-2023-44487)",
    input: Array.from(
      { length: 9 },
      (_, call) =>
        concat(
          headersFrame(2 * call + 1, REQUEST_HEAD),
          resetFrame(2 * call + 1, 8),
        ),
    ),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { resetsPerIntervalMax: 8 },
  },
  {
    name: "resets provoked by stream errors (CVE-2025-8671)",
    input: Array.from(
      { length: 9 },
      (_, call) =>
        concat(
          headersFrame(2 * call + 1, REQUEST_HEAD),
          windowUpdateFrame(2 * call + 1, 0),
        ),
    ),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { resetsPerIntervalMax: 8 },
  },
  {
    name: "too many unread PING acknowledgements",
    input: Array(50).fill(pingFrame()),
    verdict: connectionError(ENHANCE_YOUR_CALM),
    limits: { pendingOutputMaxBytes: 500 },
  },
];

testServerRules(LIMIT_RULES);

Deno.test("receive() resets the flood counters in each interval", () => {
  const server = makeServer({ pingsPerIntervalMax: 8, floodIntervalMs: 1_000 });
  for (let second = 1; second < 20; second++) {
    for (let ping = 0; ping < 8; ping++) {
      server.receive(pingFrame(), second * 1_000);
    }
    server.takeOutput();
  }
  assert.equal(server.isDone, false);
});

Deno.test("receive() allows more WINDOW_UPDATE frames in proportion to the data sent", () => {
  const server = makeServer({ windowUpdatesPerIntervalMax: 2 });
  server.receive(OPEN_AND_ENDED, 0);
  server.sendHeaders(1, RESPONSE_HEAD, { endStream: false });
  server.sendData(1, new Uint8Array(10 * 1_024), { endStream: false });
  server.takeOutput();
  // The allowance grows by two updates for each of the two frames sent, and by
  // one for each KiB.
  for (let count = 0; count < 2 + 4 + 10; count++) {
    server.receive(windowUpdateFrame(0, 1), 0);
  }
  assert.equal(server.isDone, false);
  server.receive(windowUpdateFrame(0, 1), 0);
  assert.equal(server.isDone, true);
});

Deno.test("a client that sends window updates and pings for every response keeps its connection", () => {
  const server = makeServer({
    pingsPerIntervalMax: 8,
    windowUpdatesPerIntervalMax: 8,
    ignoredFramesPerIntervalMax: 8,
  });
  for (let id = 1; id < 2_000; id += 2) {
    server.receive(headersFrame(id, REQUEST_HEAD, BOTH_ENDS), 0);
    server.sendHeaders(id, RESPONSE_HEAD, { endStream: false });
    server.sendData(id, Uint8Array.of(1), { endStream: false });
    server.sendHeaders(id, [["grpc-status", "0"]], { endStream: true });
    // Like a gRPC client, update both windows and send a PING to estimate the
    // bandwidth.
    server.receive(windowUpdateFrame(0, 1), 0);
    server.receive(windowUpdateFrame(id, 1), 0);
    server.receive(pingFrame(), 0);
    server.receive(resetFrame(id, 8), 0);
    server.takeOutput();
  }
  assert.equal(server.isDone, false);
});

Deno.test("resets count as rapid only on new streams without a response", () => {
  const server = makeServer({ resetsPerIntervalMax: 8 });
  let nowMs = 0;
  let id = 1;
  const open = () => {
    server.receive(headersFrame(id, REQUEST_HEAD), nowMs);
    return id;
  };
  const isOpen = () => !takeFrames(server).some(({ type }) => type === GOAWAY);
  const reset = () => {
    server.receive(resetFrame(id, 8), nowMs);
    id += 2;
  };
  for (let n = 0; n < 100; n++) {
    open();
    nowMs += 50;
    reset();
    open();
    server.sendHeaders(id, RESPONSE_HEAD, { endStream: false });
    reset();
    nowMs -= 50;
  }
  assert.ok(
    isOpen(),
    "resets of old streams and of those with a response are free",
  );
  for (let n = 0; n < 8; n++) {
    open();
    reset();
  }
  assert.ok(isOpen(), "rapid resets are allowed up to the limit");
  for (let n = 0; n < 5; n++) {
    server.sendHeaders(open(), RESPONSE_HEAD, { endStream: true });
    id += 2;
  }
  for (let n = 0; n < 5; n++) {
    open();
    reset();
  }
  assert.ok(isOpen(), "each completed response allows one more");
  open();
  reset();
  assert.ok(!isOpen(), "a further rapid reset ends the connection");
});

Deno.test("DATA that was in flight when its stream was reset does not count as a flood", () => {
  const server = makeServer({ ignoredFramesPerIntervalMax: 8 });
  server.receive(OPEN, 0);
  server.reset(1, 8);
  for (let n = 0; n < 1_000; n++) {
    server.receive(dataFrame(1, Uint8Array.of(1)), 0);
  }
  assert.equal(server.isDone, false);
  for (let n = 0; n < 9; n++) server.receive(dataFrame(1, NO_BYTES), 0);
  assert.equal(server.isDone, true);
});
