/**
 * Records the HTTP/2 bytes of gRPC calls once, so that benchmarks can replay
 * them to a server without running a client.
 */
import { concatBytes } from "../../core/bytes/bytes.ts";
import { encodeRecords } from "../../core/log/record/record.ts";
import { frameMessage } from "../../net/protocol/grpc/framing.ts";
import {
  createClientConnection,
  createServerConnection,
  defaultHttp2Limits,
  type HeaderList,
} from "../../net/protocol/http2/mod.ts";
import { encodeProduceRequest } from "../../net/rpc/log_messages.ts";

/** The path of the recorded method. */
export const PRODUCE = "/log.v1.Log/Produce";

/** The framed request message of every recorded call. */
export const MESSAGE = frameMessage(encodeProduceRequest({
  log: "",
  producerId: 0n,
  sequence: 0,
  records: encodeRecords([{ value: new Uint8Array(128).fill(33) }]),
}));

// Frame types and flags; see RFC 9113, section 6.
const DATA = 0;
const HEADERS = 1;
const END_STREAM = 1;

const HEAD: HeaderList = [
  [":method", "POST"],
  [":scheme", "https"],
  [":path", PRODUCE],
  [":authority", "127.0.0.1:8400"],
  ["content-type", "application/grpc"],
  ["user-agent", "grpc-go/1.33.3"],
  ["te", "trailers"],
];

/**
 * Records two batches of `count` Produce calls. The first includes the
 * connection preface, and the second can be replayed with `shiftStreamIds()`.
 */
export function recordProduces(
  count: number,
): { greeting: Uint8Array; batch: Uint8Array } {
  const options = { limits: defaultHttp2Limits, nowMs: 0 };
  const client = createClientConnection(options);
  const server = createServerConnection(options);
  const sendBatch = () => {
    for (let call = 0; call < count; call++) {
      const id = client.request(HEAD, { endStream: false });
      if (id !== undefined) client.sendData(id, MESSAGE, { endStream: true });
    }
    return concatBytes(client.takeOutput().map((bytes) => bytes.slice()));
  };
  const greeting = sendBatch();
  server.receive(greeting, 0);
  client.receive(concatBytes(server.takeOutput()), 0);
  return { greeting, batch: sendBatch() };
}

/**
 * Adds `by` to every stream ID in a recorded batch, in place, so that it can be
 * sent again.
 */
export function shiftStreamIds(batch: Uint8Array, by: number): void {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length);
  for (let at = 0; at < batch.length;) {
    const length = view.getUint16(at) * 256 + view.getUint8(at + 2);
    const id = view.getUint32(at + 5);
    if (id !== 0) view.setUint32(at + 5, id + by);
    at += 9 + length;
  }
}

/** Counts the responses in a server's output, without decoding headers. */
export class ResponseCounter {
  /** The number of streams that ended with a HEADERS frame. */
  responses = 0;
  /** The total payload size of the DATA frames. */
  dataBytes = 0;

  /** Counts the frames in `output`, which must end at a frame boundary. */
  add(output: readonly Uint8Array[]): void {
    const bytes = concatBytes(output);
    for (let at = 0; at < bytes.length;) {
      const length = bytes[at]! << 16 | bytes[at + 1]! << 8 | bytes[at + 2]!;
      const type = bytes[at + 3];
      const endsStream = (bytes[at + 4]! & END_STREAM) !== 0;
      if (type === DATA) this.dataBytes += length;
      if (type === HEADERS && endsStream) this.responses += 1;
      at += 9 + length;
    }
  }
}

/**
 * Encodes a WINDOW_UPDATE frame for the connection, to replenish the window
 * that responses consume.
 */
export function windowUpdate(increment: number): Uint8Array {
  const frame = Uint8Array.of(0, 0, 4, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0);
  new DataView(frame.buffer).setUint32(9, increment);
  return frame;
}
