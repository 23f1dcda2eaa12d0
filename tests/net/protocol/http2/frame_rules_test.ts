/**
 * Table-driven tests of frame validation. Each name starts with its section of
 * RFC 9113.
 */
import assert from "node:assert/strict";
import {
  COMPRESSION_ERROR,
  createServerConnection,
  defaultHttp2Limits,
  FLOW_CONTROL_ERROR,
  FRAME_SIZE_ERROR,
  PROTOCOL_ERROR,
} from "../../../../net/protocol/http2/mod.ts";
import {
  ACK,
  DATA,
  END_HEADERS,
  END_STREAM,
  GOAWAY,
  HEADERS,
  PADDED,
  PING,
  PREFACE,
  PRIORITY,
  PRIORITY_FLAG,
  PUSH_PROMISE,
  RST_STREAM,
  SETTINGS,
  WINDOW_UPDATE,
} from "../../../../net/protocol/http2/frame.ts";
import { REQUEST_HEAD } from "./support/pair.ts";
import {
  ACCEPTED,
  BOTH_ENDS,
  connectionError,
  formatVerdict,
  NO_BYTES,
  OPEN,
  type Rule,
  streamError,
  testServerRules,
} from "./support/rules.ts";
import {
  block,
  concat,
  continuationFrame,
  dataFrame,
  findVerdict,
  frame,
  headersFrame,
  pingFrame,
  resetFrame,
  SETTINGS_ACK,
  settingsFrame,
  takeFrames,
  u32,
  windowUpdateFrame,
} from "./support/wire.ts";

const FRAME_RULES: readonly Rule[] = [
  {
    name: "4.1 an unknown frame type",
    input: [
      frame({ type: 0xbe, flags: 0xff, streamId: 9, payload: u32(1, 2) }),
    ],
    verdict: ACCEPTED,
  },
  {
    name: "4.2 a frame above the maximum size",
    input: [frame({ type: DATA, streamId: 1, length: 2 ** 20 + 1 })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "4.3 a malformed header block",
    input: [
      frame({
        type: HEADERS,
        flags: BOTH_ENDS,
        streamId: 1,
        payload: Uint8Array.of(0xff, 0xff, 0xff),
      }),
    ],
    verdict: connectionError(COMPRESSION_ERROR),
  },
  {
    name: "4.3 an invalid HPACK index",
    input: [
      frame({
        type: HEADERS,
        flags: BOTH_ENDS,
        streamId: 1,
        payload: Uint8Array.of(0x80 | 70),
      }),
    ],
    verdict: connectionError(COMPRESSION_ERROR),
  },
  {
    name: "4.3 a table size update above the limit",
    input: [
      frame({
        type: HEADERS,
        flags: BOTH_ENDS,
        streamId: 1,
        payload: Uint8Array.of(0x3f, 0xe2, 0x1f),
      }),
    ],
    verdict: connectionError(COMPRESSION_ERROR),
  },
  {
    name: "4.3 a header block interrupted by another frame",
    input: [headersFrame(1, REQUEST_HEAD, 0), pingFrame()],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "4.3 a header block continued on another stream",
    input: [
      headersFrame(1, REQUEST_HEAD, 0),
      continuationFrame(3, NO_BYTES, END_HEADERS),
    ],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.1 DATA on stream 0",
    input: [dataFrame(0, u32(1))],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.1 DATA with more padding than payload",
    input: [OPEN, dataFrame(1, Uint8Array.of(3, 0, 0), PADDED)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.1 padded DATA without a pad length",
    input: [OPEN, dataFrame(1, NO_BYTES, PADDED)],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.1 DATA with padding only",
    input: [OPEN, dataFrame(1, Uint8Array.of(2, 0, 0), PADDED | END_STREAM)],
    verdict: ACCEPTED,
  },
  {
    name: "6.2 HEADERS on stream 0",
    input: [headersFrame(0, REQUEST_HEAD)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.2 HEADERS with more padding than payload",
    input: [
      frame({
        type: HEADERS,
        flags: BOTH_ENDS | PADDED,
        streamId: 1,
        payload: Uint8Array.of(9, 0x82),
      }),
    ],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.2 HEADERS with padding and priority",
    input: [
      frame({
        type: HEADERS,
        flags: BOTH_ENDS | PADDED | PRIORITY_FLAG,
        streamId: 1,
        payload: concat(
          Uint8Array.of(2),
          u32(0),
          Uint8Array.of(5),
          block(REQUEST_HEAD),
          Uint8Array.of(0, 0),
        ),
      }),
    ],
    verdict: ACCEPTED,
  },
  {
    name: "6.3 PRIORITY on an idle stream",
    input: [
      frame({ type: PRIORITY, streamId: 99, payload: new Uint8Array(5) }),
    ],
    verdict: ACCEPTED,
  },
  {
    name: "6.3 PRIORITY on stream 0",
    input: [frame({ type: PRIORITY, payload: new Uint8Array(5) })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.3 PRIORITY with an invalid length",
    input: [
      OPEN,
      frame({ type: PRIORITY, streamId: 1, payload: new Uint8Array(4) }),
    ],
    verdict: streamError(1, FRAME_SIZE_ERROR),
  },
  {
    name: "6.4 RST_STREAM on stream 0",
    input: [resetFrame(0, 8)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.4 RST_STREAM on an idle stream",
    input: [resetFrame(1, 8)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.4 RST_STREAM with an invalid length",
    input: [
      OPEN,
      frame({ type: RST_STREAM, streamId: 1, payload: new Uint8Array(3) }),
    ],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.5 SETTINGS with ACK and payload",
    input: [frame({ type: SETTINGS, flags: ACK, payload: new Uint8Array(6) })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.5 SETTINGS on a stream",
    input: [frame({ type: SETTINGS, streamId: 1 })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.5 SETTINGS with an invalid length",
    input: [frame({ type: SETTINGS, payload: new Uint8Array(5) })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.5.2 ENABLE_PUSH of 2",
    input: [settingsFrame([[2, 2]])],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.5.2 INITIAL_WINDOW_SIZE over 2^31-1",
    input: [settingsFrame([[4, 2 ** 31]])],
    verdict: connectionError(FLOW_CONTROL_ERROR),
  },
  {
    name: "6.5.2 MAX_FRAME_SIZE below 2^14",
    input: [settingsFrame([[5, 2 ** 14 - 1]])],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.5.2 MAX_FRAME_SIZE over 2^24-1",
    input: [settingsFrame([[5, 2 ** 24]])],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.5.2 an unknown setting",
    input: [settingsFrame([[0xf000, 1]])],
    verdict: ACCEPTED,
  },
  {
    name: "6.6 PUSH_PROMISE to a server",
    input: [frame({ type: PUSH_PROMISE, streamId: 1, payload: u32(2) })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.7 PING on a stream",
    input: [frame({ type: PING, streamId: 1, payload: u32(0, 0) })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.7 PING with an invalid length",
    input: [frame({ type: PING, payload: u32(0) })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.8 GOAWAY on a stream",
    input: [frame({ type: GOAWAY, streamId: 1, payload: u32(0, 0) })],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.8 GOAWAY that is too short",
    input: [frame({ type: GOAWAY, payload: u32(0) })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.9 WINDOW_UPDATE of 0 on the connection",
    input: [windowUpdateFrame(0, 0)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.9 WINDOW_UPDATE of 0 on a stream",
    input: [OPEN, windowUpdateFrame(1, 0)],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "6.9 WINDOW_UPDATE on an idle stream",
    input: [windowUpdateFrame(1, 1)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.9 WINDOW_UPDATE with an invalid length",
    input: [frame({ type: WINDOW_UPDATE, payload: new Uint8Array(5) })],
    verdict: connectionError(FRAME_SIZE_ERROR),
  },
  {
    name: "6.9.1 a connection window over 2^31-1",
    input: [windowUpdateFrame(0, 2 ** 31 - 1)],
    verdict: connectionError(FLOW_CONTROL_ERROR),
  },
  {
    name: "6.9.1 a stream window over 2^31-1",
    input: [OPEN, windowUpdateFrame(1, 2 ** 31 - 1)],
    verdict: streamError(1, FLOW_CONTROL_ERROR),
  },
  {
    name: "6.9.2 SETTINGS that overflow a stream window",
    input: [
      OPEN,
      windowUpdateFrame(1, 2 ** 31 - 1 - 65_535),
      settingsFrame([[4, 65_536]]),
    ],
    verdict: connectionError(FLOW_CONTROL_ERROR),
  },
  {
    name: "6.9.1 DATA over the stream window",
    input: [OPEN, dataFrame(1, new Uint8Array(101))],
    verdict: streamError(1, FLOW_CONTROL_ERROR),
    limits: { streamWindowBytes: 100 },
  },
  {
    name: "6.9.1 DATA over the connection window",
    input: [
      headersFrame(1, REQUEST_HEAD),
      dataFrame(1, new Uint8Array(60_000)),
      headersFrame(3, REQUEST_HEAD),
      dataFrame(3, new Uint8Array(5_536)),
    ],
    verdict: connectionError(FLOW_CONTROL_ERROR),
    limits: { connectionWindowBytes: 65_535 },
  },
  {
    name: "6.10 CONTINUATION without a preceding HEADERS",
    input: [continuationFrame(1, NO_BYTES, END_HEADERS)],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "6.10 a header block split across three frames",
    input: [
      frame({ type: HEADERS, flags: END_STREAM, streamId: 1 }),
      continuationFrame(1, block(REQUEST_HEAD.slice(0, 4))),
      continuationFrame(1, block(REQUEST_HEAD.slice(4)), END_HEADERS),
    ],
    verdict: ACCEPTED,
  },
];

testServerRules(FRAME_RULES);

const START_RULES: readonly Rule[] = [
  {
    name: "3.4 HTTP/1 instead of the preface",
    input: [new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n")],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "3.4 a first frame that is not SETTINGS",
    input: [PREFACE, pingFrame()],
    verdict: connectionError(PROTOCOL_ERROR),
  },
  {
    name: "3.4 an acknowledgement before SETTINGS",
    input: [PREFACE, SETTINGS_ACK],
    verdict: connectionError(PROTOCOL_ERROR),
  },
];

for (const rule of START_RULES) {
  Deno.test(`receive() yields ${formatVerdict(rule.verdict)} for ${rule.name}`, () => {
    const server = createServerConnection({
      limits: defaultHttp2Limits,
      nowMs: 0,
    });
    for (const bytes of rule.input) server.receive(bytes, 0);
    assert.deepEqual(findVerdict(takeFrames(server)), rule.verdict);
  });
}
