/**
 * The floor of the gRPC rows: `Produce` and one live `ConsumeStream` of log.v1.Log,
 * over `node:tls`. It decodes no headers, and expects each message in one frame. The
 * client's flow-control windows must hold a whole burst.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import tls from "node:tls";
import { crc32 } from "node:zlib";
import { ByteQueue, type Bytes } from "./buffers.ts";
import { type Log, PREPARED_BYTES } from "./log.ts";

const BUFFER_BYTES = 256 << 10;
const PREFACE_BYTES = 24;
const FRAME_HEADER_BYTES = 9;
const MESSAGE_HEADER_BYTES = 5;
const WINDOW_UPDATE_BYTES = 16 << 10;

// Frame types and flags (RFC 9113, section 6).
const [DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE] = [0, 1, 4, 6, 8];
const [ACK, END_STREAM, END_HEADERS] = [1, 1, 4];

/** The tag of `ProduceRequest.record`, with which no `ConsumeRequest` starts. */
const RECORD_TAG = 0x0a;
/** The tag of `ConsumeResponse.records`. */
const RECORDS_TAG = 0x5a;
const OFFSET_TAG = 0x08;

const literal = (text: string) => [
  text.length,
  ...new TextEncoder().encode(text),
];
/** The header blocks of a connection's first response, which add two fields to HPACK's table. */
const FIRST_BLOCKS = {
  headers: Uint8Array.of(0x88, 0x5f, ...literal("application/grpc")),
  trailers: Uint8Array.of(0x40, ...literal("grpc-status"), ...literal("0")),
};
/** The header blocks of later responses, which refer to those fields. */
const LATER_BLOCKS = {
  headers: Uint8Array.of(0x88, 0xbf),
  trailers: Uint8Array.of(0xbe),
};

class Connection {
  readonly input = new ByteQueue(BUFFER_BYTES);
  readonly output = new ByteQueue(BUFFER_BYTES);
  blocks = FIRST_BLOCKS;
  /** The bytes of DATA frames that no window update has covered yet. */
  receivedBytes = 0;

  constructor(readonly socket: tls.TLSSocket) {
    this.input.skip(PREFACE_BYTES);
    this.startFrame(0, SETTINGS, 0, 0);
  }

  /** Writes the header of a frame, in the order of its fields. */
  startFrame(
    length: number,
    type: number,
    flags: number,
    stream: number,
  ): ByteQueue {
    return this.output.writeInt32(length << 8 | type).writeInt8(flags)
      .writeInt32(stream);
  }

  /** Writes the headers of a frame and of its message. */
  startMessage(length: number, stream: number): ByteQueue {
    return this.startFrame(MESSAGE_HEADER_BYTES + length, DATA, 0, stream)
      .writeInt8(0).writeInt32(length);
  }

  writeHeaders(block: Bytes, flags: number, stream: number): void {
    this.startFrame(block.length, HEADERS, END_HEADERS | flags, stream)
      .write(block);
  }

  flush(): void {
    this.socket.write(this.output.read(this.output.size).slice());
    this.output.compact();
  }
}

/** Listens on a loopback port with mutual TLS. */
export function serveGrpc(
  log: Log,
  { port, certificates }: {
    readonly port: number;
    readonly certificates: string;
  },
): void {
  const read = (name: string) => readFileSync(`${certificates}/${name}.pem`);
  const server = new Server(log);
  tls.createServer({
    cert: read("server"),
    key: read("server-key"),
    ca: read("ca"),
    requestCert: true,
    ALPNProtocols: ["h2"],
  }, (socket) => server.accept(socket)).listen(port, "127.0.0.1");
}

class Server {
  readonly #log: Log;
  /** The connections whose output waits for the next commit. */
  readonly #pending = new Set<Connection>();
  #reader: { connection: Connection; stream: number } | undefined;
  #nextOffset = 0;

  constructor(log: Log) {
    this.#log = log;
  }

  accept(socket: tls.TLSSocket): void {
    const connection = new Connection(socket.setNoDelay(true));
    socket.on("data", (chunk: Bytes) => this.#receive(connection, chunk));
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      if (this.#reader?.connection === connection) this.#reader = undefined;
    });
  }

  #receive(connection: Connection, chunk: Bytes): void {
    if (this.#pending.size === 0) setImmediate(() => this.#commit());
    const input = connection.input.write(chunk);
    while (input.size >= FRAME_HEADER_BYTES) {
      const length = input.view.getUint32(input.start) >>> 8;
      if (input.size < FRAME_HEADER_BYTES + length) break;
      const at = input.skip(FRAME_HEADER_BYTES);
      const type = input.bytes[at + 3]!;
      if (type === DATA && length > 0) {
        this.#handleMessage(connection, length, input.view.getInt32(at + 5));
      } else if (type === SETTINGS && input.bytes[at + 4] !== ACK) {
        connection.startFrame(0, SETTINGS, ACK, 0);
      } else if (type === PING) {
        connection.startFrame(length, PING, ACK, 0).write(input.read(length));
      }
      input.start = at + FRAME_HEADER_BYTES + length;
    }
    if (input.size >= 0) input.compact();
    this.#pending.add(connection);
  }

  #handleMessage(connection: Connection, length: number, stream: number): void {
    const { input, blocks } = connection;
    connection.receivedBytes += length;
    if (connection.receivedBytes >= WINDOW_UPDATE_BYTES) {
      connection.startFrame(4, WINDOW_UPDATE, 0, 0)
        .writeInt32(connection.receivedBytes);
      connection.receivedBytes = 0;
    }
    const header = input.skip(MESSAGE_HEADER_BYTES);
    const messageBytes = input.view.getInt32(header + 1);
    assert.ok(
      MESSAGE_HEADER_BYTES + messageBytes === length,
      "Cannot read a message: it spans several frames",
    );
    connection.writeHeaders(blocks.headers, 0, stream);
    if (input.readVarint() !== RECORD_TAG) {
      this.#reader = { connection, stream };
      return;
    }
    this.#append(input, header);
    // A varint of four bytes gives every response the same size.
    const offset = this.#nextOffset++;
    connection.startMessage(5, stream).writeInt8(OFFSET_TAG)
      .writeInt8(offset | 0x80).writeInt8(offset >> 7 | 0x80)
      .writeInt8(offset >> 14 | 0x80).writeInt8(offset >> 21 & 0x7f);
    connection.writeHeaders(blocks.trailers, END_STREAM, stream);
    connection.blocks = LATER_BLOCKS;
  }

  /** Stores the record field of a request, whose message header starts at `header`. */
  #append(input: ByteQueue, header: number): void {
    const fieldStart = input.start - 1;
    input.skip(input.readVarint());
    input.bytes[fieldStart] = RECORDS_TAG;
    const field = input.bytes.subarray(fieldStart, input.start);
    // The checksum replaces the length of the message, which precedes the field.
    input.view.setUint32(header + 1, crc32(field));
    this.#log.append(input.bytes.subarray(header + 1, input.start));
    if (this.#reader === undefined) return;
    const { connection, stream } = this.#reader;
    connection.startMessage(field.length, stream).write(field);
    this.#pending.add(connection);
  }

  #commit(): void {
    this.#log.commit();
    if (this.#log.size > PREPARED_BYTES) this.#log.clear();
    for (const connection of this.#pending) {
      if (connection.output.size > 0) connection.flush();
    }
    this.#pending.clear();
  }
}
