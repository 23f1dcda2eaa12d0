/** A minimal Kafka client for tests, built on the message tables. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { concatBytes } from "../../core/bytes/bytes.ts";
import { encodeFrame, FrameReader } from "../../net/protocol/kafka/frame.ts";
import { toMessageVersion } from "../../net/protocol/kafka/header.ts";
import { MessageReader } from "../../net/protocol/kafka/message_reader.ts";
import { MessageWriter } from "../../net/protocol/kafka/message_writer.ts";
import {
  API_VERSIONS,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../net/protocol/kafka/messages/connection.ts";
import type { Api, InputOf, ValueOf } from "../../net/protocol/kafka/schema.ts";
import { takeMessage } from "./kafka_frames.ts";

/** The `kafkaAddress` of a test agent: a free port on loopback. */
export const KAFKA_LOOPBACK = { host: "127.0.0.1", port: 0 } as const;

/** Options for `KafkaClient.connect`. */
export interface KafkaClientOptions {
  readonly clientId?: string;
  /** The PEM texts for TLS. Without them the connection is plaintext. */
  readonly tls?: {
    readonly ca: string;
    readonly cert?: string;
    readonly key?: string;
  };
}

/** Returns a request with its header, without the size. */
export function encodeRequest<A extends Api>(
  api: A,
  header: { version: number; correlationId?: number; clientId?: string },
  fields: InputOf<A["request"]>,
): Uint8Array {
  const head = new MessageWriter({ version: 1, isFlexible: false });
  head.int16(api.key);
  head.int16(header.version);
  head.int32(header.correlationId ?? 0);
  head.string(header.clientId ?? null);
  const body = new MessageWriter(toMessageVersion(api, header.version));
  body.endStruct();
  api.request.write(body, fields as never);
  return concatBytes([...head.finish(), ...body.finish()]);
}

/** The error of a request whose connection has closed. */
export class ConnectionClosedError extends Error {}

/** One connection to a broker. Requests may be pipelined. */
export class KafkaClient {
  /** Resolves when the connection has closed. */
  readonly closed: Promise<void>;
  readonly socket: net.Socket;
  readonly #clientId: string;
  readonly #frames = new FrameReader();
  readonly #waiters: PromiseWithResolvers<Uint8Array>[] = [];
  #correlationId = 0;
  #isClosed = false;

  private constructor(socket: net.Socket, clientId: string) {
    this.socket = socket;
    this.#clientId = clientId;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Uint8Array) => {
      this.#frames.push(chunk);
      this.#deliver();
    });
    // The "close" event that follows an error rejects the requests.
    socket.on("error", () => undefined);
    this.closed = new Promise((resolve) =>
      socket.once("close", () => {
        this.#isClosed = true;
        this.#deliver();
        resolve();
      })
    );
  }

  /** Returns a client on a socket that is connected, such as a simulated one. */
  static over(socket: net.Socket): KafkaClient {
    socket.once("end", () => socket.destroy());
    return new KafkaClient(socket, "test");
  }

  /** Whether the connection has closed. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Connects to the Kafka port of an agent. */
  static async connect(
    port: number | undefined,
    options: KafkaClientOptions = {},
  ): Promise<KafkaClient> {
    if (port === undefined) throw new Error("The agent has no Kafka port");
    const address = { host: "127.0.0.1", port };
    const socket = options.tls === undefined
      ? net.connect(address)
      : tls.connect({ ...address, ...options.tls });
    await once(socket, options.tls === undefined ? "connect" : "secureConnect");
    return new KafkaClient(socket, options.clientId ?? "test");
  }

  /** Sends a request and returns its response. Rejects if the connection closes. */
  async request<A extends Api>(
    api: A,
    version: number,
    fields: InputOf<A["request"]>,
  ): Promise<ValueOf<A["response"]>> {
    const correlationId = this.send(api, version, fields);
    const message = await this.receiveMessage();
    const reader = new MessageReader(message, toMessageVersion(api, version));
    assert.equal(reader.int32(), correlationId, "the correlation ID");
    if (api.key !== API_VERSIONS.key) reader.skipTaggedFields();
    const response = api.response.read(reader);
    assert.equal(reader.position, message.length, "the size of the response");
    return response as ValueOf<A["response"]>;
  }

  /** Sends a request that has no response, and returns its correlation ID. */
  send<A extends Api>(
    api: A,
    version: number,
    fields: InputOf<A["request"]>,
  ): number {
    const correlationId = ++this.#correlationId;
    const header = { version, correlationId, clientId: this.#clientId };
    this.sendMessage(encodeRequest(api, header, fields));
    return correlationId;
  }

  /** Sends any bytes as one frame. */
  sendMessage(message: Uint8Array): void {
    this.socket.write(concatBytes(encodeFrame([message])));
  }

  /** Returns the content of the next frame. Rejects if the connection closes. */
  receiveMessage(): Promise<Uint8Array> {
    const waiter = Promise.withResolvers<Uint8Array>();
    this.#waiters.push(waiter);
    this.#deliver();
    return waiter.promise;
  }

  /** Presents a token with SASL PLAIN, and returns the error code. */
  async logIn(token: string): Promise<number> {
    await this.request(SASL_HANDSHAKE, 1, { mechanism: "PLAIN" });
    const authBytes = new TextEncoder().encode(`\0user\0${token}`);
    return (await this.request(SASL_AUTHENTICATE, 2, { authBytes })).errorCode;
  }

  /** Closes the connection. */
  close(): Promise<void> {
    this.socket.destroy();
    return this.closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #deliver(): void {
    while (this.#waiters.length > 0) {
      const message = takeMessage(this.#frames);
      if (message === undefined && !this.#isClosed) return;
      const { resolve, reject } = this.#waiters.shift()!;
      if (message === undefined) {
        reject(new ConnectionClosedError("The broker closed the connection"));
        continue;
      }
      resolve(new Uint8Array(message));
    }
  }
}
