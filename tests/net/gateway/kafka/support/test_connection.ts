/** A client's connection to a `KafkaServer`, over an in-memory socket. */
import { EventEmitter } from "node:events";
import { concatBytes } from "../../../../../core/bytes/bytes.ts";
import type { KafkaServer } from "../../../../../net/gateway/kafka/server.ts";
import {
  encodeFrame,
  FrameReader,
} from "../../../../../net/protocol/kafka/frame.ts";
import { toMessageVersion } from "../../../../../net/protocol/kafka/header.ts";
import { MessageReader } from "../../../../../net/protocol/kafka/message_reader.ts";
import { API_VERSIONS } from "../../../../../net/protocol/kafka/messages/connection.ts";
import { PRODUCE } from "../../../../../net/protocol/kafka/messages/records.ts";
import type {
  Api,
  InputOf,
  ValueOf,
} from "../../../../../net/protocol/kafka/schema.ts";
import { encodeRequest } from "../../../../support/kafka_client.ts";
import { takeMessage } from "../../../../support/kafka_frames.ts";

const VERSION = 8;
const CHUNK_BYTES = 64 * 1024;

/** The client's end of a connection. It pipelines Produce requests. */
export class TestConnection {
  readonly responses: ValueOf<typeof PRODUCE.response>[] = [];
  /** Whether the server has closed the connection. */
  isClosed = false;
  readonly #socket = new EventEmitter();
  readonly #frames = new FrameReader();
  /** The chunks that the server has not read. Null is the end of the stream. */
  readonly #unread: (Uint8Array | null)[] = [];
  /** The callbacks of `request`, by correlation ID. Produce requests have ID 0. */
  readonly #receivers = new Map<number, (message: Uint8Array) => void>();
  #isPaused = false;

  constructor(server: KafkaServer, subject = "root") {
    const socket = Object.assign(this.#socket, {
      setNoDelay: () => undefined,
      pause: () => this.#isPaused = true,
      resume: () => {
        this.#isPaused = false;
        queueMicrotask(() => this.#deliver());
      },
      write: (bytes: Uint8Array) => this.#receive(bytes),
      end: () => this.isClosed = true,
      destroy: () => this.isClosed = true,
    });
    server.accept({
      socket,
      identity: { ok: true, subject },
      address: "test",
      firstBytes: new Uint8Array(0),
    } as never, { name: "ssl", protocol: "ssl", isPrimary: true });
  }

  /** The error code of each partition of each response. */
  get errorCodes(): number[] {
    return this.responses.flatMap(({ topics }) =>
      topics.flatMap(({ partitions }) => partitions.map((p) => p.errorCode))
    );
  }

  /** Whether the server has left input unread. */
  get hasUnreadInput(): boolean {
    return this.#unread.length > 0;
  }

  /** Sends a request with one batch for each of the first partitions of a topic. */
  produce(name: string, batches: Uint8Array[], { acks = -1 } = {}): void {
    const partitions = batches.map((records, partitionIndex) => ({
      partitionIndex,
      records,
    }));
    const fields = { acks, topics: [{ name, partitions }] };
    this.#send(encodeRequest(PRODUCE, { version: VERSION }, fields));
  }

  /** Sends a request, by default in its oldest flexible version, and resolves to its response. */
  async request<A extends Api>(
    api: A,
    fields: InputOf<A["request"]>,
    version = api.flexibleVersionMin,
  ): Promise<ValueOf<A["response"]>> {
    const correlationId = this.#receivers.size + 1;
    const { promise, resolve } = Promise.withResolvers<Uint8Array>();
    this.#receivers.set(correlationId, resolve);
    this.#send(encodeRequest(api, { version, correlationId }, fields));
    const reader = new MessageReader(
      await promise,
      toMessageVersion(api, version),
    );
    reader.int32();
    reader.skipTaggedFields();
    return api.response.read(reader) as ValueOf<A["response"]>;
  }

  /** Reports the name of the client's library, and resolves after the response. */
  identify(clientSoftwareName: string): Promise<unknown> {
    const correlationId = this.#receivers.size + 1;
    const fields = { clientSoftwareName, clientSoftwareVersion: "1" };
    return new Promise((resolve) => {
      this.#receivers.set(correlationId, resolve);
      this.#send(
        encodeRequest(API_VERSIONS, { version: 3, correlationId }, fields),
      );
    });
  }

  #send(request: Uint8Array): void {
    const frame = concatBytes(encodeFrame([request]));
    for (let at = 0; at < frame.length; at += CHUNK_BYTES) {
      this.#unread.push(frame.subarray(at, at + CHUNK_BYTES));
    }
    this.#deliver();
  }

  /** Closes the connection after the requests that have been sent. */
  end(): void {
    this.#unread.push(null);
    this.#deliver();
  }

  #deliver(): void {
    while (!this.#isPaused && this.hasUnreadInput) {
      const chunk = this.#unread.shift();
      this.#socket.emit(chunk === null ? "end" : "data", chunk);
    }
  }

  #receive(bytes: Uint8Array): true {
    this.#frames.push(bytes);
    for (let message; (message = takeMessage(this.#frames));) {
      const version = toMessageVersion(PRODUCE, VERSION);
      const reader = new MessageReader(message, version);
      const receiver = this.#receivers.get(reader.int32());
      if (receiver !== undefined) receiver(message);
      else this.responses.push(PRODUCE.response.read(reader));
    }
    return true;
  }
}
