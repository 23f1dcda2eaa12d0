/**
 * The floor of the Kafka rows: Produce, and Fetch of partition 0, on sockets that it
 * polls itself. It holds only the latest topic. It forwards all other requests to a
 * broker, which must advertise this program's address.
 */
import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { crc32c } from "../../../net/protocol/kafka/records/crc32c.ts";
import { ByteQueue, type Bytes } from "./buffers.ts";
import {
  createSocket,
  libc,
  loopbackAddress,
  MSG_NOSIGNAL,
  MSG_WAITALL,
  POLLIN,
} from "./libc.ts";
import type { Log } from "./log.ts";

const BUFFER_BYTES = 4 << 20;
/** The default limit of Kafka's clients for one partition of a fetch. */
const FETCH_BYTES_MAX = 1 << 20;
const FETCH_WAIT_MS = 100;
const [PRODUCE, FETCH, CREATE_TOPICS] = [0, 1, 19];
/** The positions of fields in a record batch. */
const BATCH = { crc: 17, attributes: 21, recordCount: 57 };

interface Connection {
  readonly socket: number;
  readonly input: ByteQueue;
  /** The responses that wait for the next commit. */
  readonly output: ByteQueue;
  /** The socket on which requests are forwarded. */
  broker?: number;
}

/** A stored batch of partition 0. */
interface Batch {
  readonly offset: number;
  readonly position: number;
  readonly sizeBytes: number;
  readonly crc: number;
}

interface Fetch {
  readonly connection: Connection;
  readonly correlationId: number;
  readonly topicId: Bytes;
  readonly offset: number;
  readonly deadlineMs: number;
}

/** Listens on a loopback port, and never returns. */
export function serveKafka(
  log: Log,
  { port, brokerPort }: { readonly port: number; readonly brokerPort: number },
): never {
  const listener = createSocket();
  assert.equal(libc.bind(listener, loopbackAddress(port), 16), 0);
  libc.listen(listener, 64);
  const server = new Server(log, brokerPort);
  while (true) server.step(listener);
}

class Server {
  readonly #log: Log;
  readonly #brokerPort: number;
  readonly #connections = new Map<number, Connection>();
  /** An array of `struct pollfd`. */
  readonly #polled = new Int32Array(2 * 256);
  /** The next offset of each partition. */
  #ends: number[] = [];
  #batches: Batch[] = [];
  #waiting: Fetch | undefined;
  readonly #response = new ByteQueue(BUFFER_BYTES);
  /** The offsets that `#response` covers, if it is still valid. */
  #prepared: { from: number; to: number } | undefined;

  constructor(log: Log, brokerPort: number) {
    this.#log = log;
    this.#brokerPort = brokerPort;
  }

  /** Waits for input, handles it, and responds after one shared sync. */
  step(listener: number): void {
    const sockets = [listener, ...this.#connections.keys()];
    for (let n = 0; n < sockets.length; n++) {
      this.#polled[2 * n] = sockets[n]!;
      this.#polled[2 * n + 1] = POLLIN;
    }
    libc.poll(this.#polled, BigInt(sockets.length), FETCH_WAIT_MS);
    for (let n = 0; n < sockets.length; n++) {
      if (this.#polled[2 * n + 1] === POLLIN) continue; // No event was added.
      if (n === 0) this.#accept(listener);
      else this.#receive(this.#connections.get(sockets[n]!)!);
    }
    this.#log.commit();
    const fetch = this.#waiting;
    if (
      fetch !== undefined &&
      (fetch.offset < this.#end || fetch.deadlineMs < performance.now())
    ) this.#answerFetch();
    for (const connection of this.#connections.values()) flush(connection);
  }

  /** The next offset of partition 0. */
  get #end(): number {
    return this.#ends[0] ?? 0;
  }

  #accept(listener: number): void {
    const socket = libc.accept(listener, null, null);
    const input = new ByteQueue(BUFFER_BYTES);
    const output = new ByteQueue(BUFFER_BYTES);
    this.#connections.set(socket, { socket, input, output });
  }

  #receive(connection: Connection): void {
    const { socket, input } = connection;
    const free = input.bytes.subarray(input.end);
    const count = libc.recv(socket, free, BigInt(free.length), 0);
    if (count <= 0) return this.#close(connection);
    input.reserve(count);
    while (input.size >= 4) {
      const end = input.start + 4 + input.view.getInt32(input.start);
      if (end > input.end) break;
      // Responses keep the order of their requests.
      if (this.#waiting?.connection === connection) this.#answerFetch();
      this.#handleRequest(connection, end);
      input.start = end;
    }
    input.compact();
  }

  #close(connection: Connection): void {
    if (this.#waiting?.connection === connection) this.#waiting = undefined;
    if (connection.broker !== undefined) libc.close(connection.broker);
    libc.close(connection.socket);
    this.#connections.delete(connection.socket);
  }

  #handleRequest(connection: Connection, end: number): void {
    const { input, input: { view, start } } = connection;
    const key = view.getInt16(start + 4);
    if (key === CREATE_TOPICS) {
      this.#log.clear();
      [this.#ends, this.#batches, this.#prepared] = [[], [], undefined];
    }
    if (key > FETCH) return this.#forward(connection, input.read(end - start));
    const version = view.getInt16(start + 6);
    const correlationId = view.getInt32(start + 8);
    input.skip(15 + Math.max(0, view.getInt16(start + 12)));
    if (key === PRODUCE) {
      assert.ok(version >= 9 && version <= 12, "Unknown version of Produce");
      this.#produce(connection, correlationId);
    } else {
      assert.ok(version >= 15 && version <= 18, "Unknown version of Fetch");
      this.#fetch(connection, correlationId);
    }
  }

  #forward(connection: Connection, request: Bytes): void {
    if (connection.broker === undefined) {
      connection.broker = createSocket();
      libc.connect(connection.broker, loopbackAddress(this.#brokerPort), 16);
    }
    const { broker, output } = connection;
    const receive = (count: number) => {
      const target = output.bytes.subarray(output.reserve(count));
      assert.equal(
        libc.recv(broker, target, BigInt(count), MSG_WAITALL),
        count,
      );
    };
    send(broker, request, request.length);
    receive(4);
    receive(output.view.getInt32(output.end - 4));
  }

  #produce({ input, output }: Connection, correlationId: number): void {
    // Skip the transactional ID, acks, the timeout and the count of topics.
    input.skip(8);
    const name = input.read(input.bytes[input.start]!);
    const partitionCount = input.readVarint() - 1;
    const start = output.reserve(4);
    output.writeInt32(correlationId).writeInt8(0).writeInt8(2).write(name)
      .writeVarint(partitionCount + 1);
    for (let n = 0; n < partitionCount; n++) {
      const partition = input.view.getInt32(input.skip(4));
      const offset = this.#append(input, partition);
      input.skip(1);
      // The response has no error, append time, start offset or tagged fields.
      output.writeInt32(partition).writeInt16(0).writeInt64(offset)
        .writeInt64(-1).writeInt64(0).writeInt8(1).writeInt16(0);
    }
    output.writeInt8(0).writeInt32(0).writeInt8(0);
    output.view.setInt32(start, output.end - start - 4);
  }

  /** Verifies and stores the next batch of a request, and returns its offset. */
  #append(input: ByteQueue, partition: number): number {
    const sizeBytes = input.readVarint() - 1;
    const { view, start } = input;
    const batch = input.read(sizeBytes);
    assert.ok(
      crc32c(batch.subarray(BATCH.attributes)) ===
        view.getInt32(start + BATCH.crc),
      "Cannot append a batch: its checksum is wrong",
    );
    const offset = this.#ends[partition] ?? 0;
    view.setBigInt64(start, BigInt(offset));
    this.#ends[partition] = offset + view.getInt32(start + BATCH.recordCount);
    if (partition === 0) {
      const position = this.#log.size;
      this.#batches.push({ offset, position, sizeBytes, crc: crc32(batch) });
      this.#prepared = undefined;
    }
    this.#log.append(batch);
    return offset;
  }

  #fetch(connection: Connection, correlationId: number): void {
    const { input } = connection;
    // Skip the limits, the isolation level and the session.
    input.skip(21);
    const topicCount = input.readVarint() - 1;
    if (topicCount === 0) {
      // A consumer that closes sends an empty fetch.
      connection.output.writeInt32(17).writeInt32(correlationId).writeInt8(0)
        .writeInt32(0).writeInt16(0).writeInt32(0).writeInt8(1).writeInt8(0);
      return;
    }
    assert.ok(topicCount === 1, "Cannot fetch several topics");
    const topicId = input.read(16).slice();
    assert.ok(input.readVarint() === 2, "Cannot fetch several partitions");
    const offset = Number(input.view.getBigInt64(input.start + 8));
    const deadlineMs = performance.now() + FETCH_WAIT_MS;
    if (this.#waiting !== undefined) this.#answerFetch();
    this.#waiting = { connection, correlationId, topicId, offset, deadlineMs };
  }

  /** Responds to the waiting fetch, and prepares the response to the next one. */
  #answerFetch(): void {
    const { connection, correlationId, topicId, offset } = this.#waiting!;
    this.#waiting = undefined;
    this.#log.commit();
    if (this.#prepared?.from !== offset) this.#prepare(topicId, offset);
    const { bytes, view, end } = this.#response;
    view.setInt32(4, correlationId);
    flush(connection);
    send(connection.socket, bytes, end);
    const { to } = this.#prepared!;
    if (to < this.#end) this.#prepare(topicId, to);
  }

  /** Reads and verifies the batches from an offset into `#response`. */
  #prepare(topicId: Bytes, offset: number): void {
    const first = offset < this.#end
      ? findBatch(this.#batches, offset)
      : this.#batches.length;
    let [next, sizeBytes] = [first, 0];
    for (; next < this.#batches.length; next++) {
      const batchBytes = this.#batches[next]!.sizeBytes;
      if (next > first && sizeBytes + batchBytes > FETCH_BYTES_MAX) break;
      sizeBytes += batchBytes;
    }
    const response = this.#response;
    // The size and the correlation ID come first. There is no error or session.
    response.end = 8;
    response.writeInt8(0).writeInt32(0).writeInt16(0).writeInt32(0)
      .writeInt8(2).write(topicId).writeInt8(2).writeInt32(0).writeInt16(0)
      .writeInt64(this.#end).writeInt64(this.#end).writeInt64(0)
      .writeInt8(0).writeInt32(-1).writeVarint(sizeBytes + 1);
    response.start = response.reserve(sizeBytes);
    const records = response.bytes.subarray(response.start, response.end);
    this.#log.read(this.#batches[first]?.position ?? 0, records);
    for (const { sizeBytes, crc } of this.#batches.slice(first, next)) {
      assert.ok(crc32(response.read(sizeBytes)) === crc, "A batch is damaged");
    }
    response.writeInt16(0).writeInt8(0).view.setInt32(0, response.end - 4);
    const to = this.#batches[next]?.offset ?? this.#end;
    this.#prepared = { from: offset, to };
  }
}

/** Sends the first `count` bytes. If that fails, the next read of the socket fails too. */
function send(socket: number, bytes: Bytes, count: number): void {
  libc.send(socket, bytes, BigInt(count), MSG_NOSIGNAL);
}

function flush({ socket, output }: Connection): void {
  if (output.end > 0) send(socket, output.bytes, output.end);
  output.end = 0;
}

/** Returns the index of the batch that holds an offset. */
function findBatch(batches: readonly Batch[], offset: number): number {
  let [low, high] = [0, batches.length];
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (batches[middle]!.offset <= offset) low = middle;
    else high = middle;
  }
  return low;
}
