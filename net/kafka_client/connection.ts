/**
 * A connection to a Kafka broker. It carries one request at a time, as a broker
 * processes them, and any failure of a request closes it.
 */
import type { Socket } from "node:net";
import { assert } from "../../core/assert.ts";
import { concatBytes } from "../../core/bytes/bytes.ts";
import { ProglogError } from "../../core/errors.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import { encodeFrame, FrameReader } from "../protocol/kafka/frame.ts";
import { toMessageVersion } from "../protocol/kafka/header.ts";
import { MessageReader } from "../protocol/kafka/message_reader.ts";
import { MessageWriter } from "../protocol/kafka/message_writer.ts";
import { API_VERSIONS } from "../protocol/kafka/messages/connection.ts";
import type { Api, InputOf, ValueOf } from "../protocol/kafka/schema.ts";
import type { SendOptions } from "./types.ts";

const CLIENT_ID = "proglog-copy";
/** Maximum size of a response. It exceeds the largest batch that brokers accept. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum size of the first response. Other protocols appear to announce more. */
const FIRST_RESPONSE_BYTES_MAX = 64 * 1024;
/** Maximum number of array elements in a response, enough for 500,000 partitions. */
const RESPONSE_ELEMENTS_MAX = 4_000_000;
/** A response gets a new timeout after each part of this size. */
const PROGRESS_BYTES = 256 * 1024;
/** Maximum delay that a broker's quota adds to a timeout. */
const THROTTLE_MAX_MS = 600_000;

/** A connection to a broker. Its errors state a reason, and callers add the action. */
export class Connection {
  /** The wall time after which the broker may end the SASL session. */
  expiresAtMs = Infinity;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  readonly #frames = new FrameReader();
  #versions: ValueOf<typeof API_VERSIONS.response>["apiKeys"] | undefined;
  #response: PromiseWithResolvers<Uint8Array> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #failure: Error | undefined;
  #correlationId = 0;
  #throttleMs = 0;

  /** Takes over a socket, which may still be connecting. */
  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket.setNoDelay(true);
    this.#timeoutMs = timeoutMs;
    socket.on("data", (chunk: Uint8Array) => this.#receive(chunk));
    socket.on(
      "error",
      (cause) => this.close(unavailable(cause.message, cause)),
    );
    const onEnd = () => this.close(unavailable("the connection was closed"));
    socket.on("end", onEnd).on("close", onEnd);
  }

  /** Whether the connection can carry another request. */
  get isUsable(): boolean {
    return this.#failure === undefined && Date.now() < this.expiresAtMs;
  }

  /** Requests the versions that the broker supports. It must be the first request. */
  async negotiate(): Promise<void> {
    this.#versions = (await this.#exchange(API_VERSIONS, 0, {})).apiKeys;
  }

  /** Sends a request in the highest version that both sides support. */
  async send<A extends Api>(
    api: A,
    request: InputOf<A["request"]>,
    { versionMin = 0, versionMax = Infinity }: SendOptions = {},
  ): Promise<ValueOf<A["response"]>> {
    const range = this.#versions?.find(({ apiKey }) => apiKey === api.key);
    const lowest = Math.max(api.versionMin, versionMin);
    const highest = Math.min(api.versionMax, versionMax);
    const version = Math.min(highest, range?.maxVersion ?? -1);
    if (version < Math.max(lowest, range?.minVersion ?? 0)) {
      throw new ProglogError(
        "invalid_argument",
        `the broker supports none of the versions ${lowest} to ${highest} of ${api.name}`,
        { details: { errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION } },
      );
    }
    return await this.#exchange(api, version, request);
  }

  /** Closes the connection. A request in flight rejects with `reason`. */
  close(
    reason: Error = new ProglogError("cancelled", "it was cancelled"),
  ): void {
    this.#failure ??= reason;
    this.#response?.reject(this.#failure);
    this.#socket.destroy();
  }

  async #exchange<A extends Api>(
    api: A,
    version: number,
    request: InputOf<A["request"]>,
  ): Promise<ValueOf<A["response"]>> {
    assert(this.#response === undefined, "A request is already in flight");
    if (this.#failure !== undefined) throw this.#failure;
    const header = new MessageWriter({ version: 1, isFlexible: false });
    header.int16(api.key);
    header.int16(version);
    header.int32(this.#correlationId = (this.#correlationId + 1) | 0);
    header.string(CLIENT_ID);
    const body = new MessageWriter(toMessageVersion(api, version));
    body.endStruct();
    api.request.write(body, request as never);
    const frame = encodeFrame([...header.finish(), ...body.finish()]);
    const { maxWaitMs = 0 } = request as { maxWaitMs?: number };
    this.#startTimer(this.#timeoutMs + maxWaitMs + this.#throttleMs);
    this.#response = Promise.withResolvers();
    try {
      this.#socket.write(concatBytes(frame));
      const message = await this.#response.promise;
      const reader = new MessageReader(message, body, RESPONSE_ELEMENTS_MAX);
      if (reader.int32() !== this.#correlationId) {
        reader.fail("it responds to another request");
      }
      if (api.key !== API_VERSIONS.key) reader.skipTaggedFields();
      const response = api.response.read(reader);
      // A broker that enforces a quota delays the next request by this time.
      const { throttleTimeMs = 0 } = response as { throttleTimeMs?: number };
      this.#throttleMs = Math.max(0, Math.min(throttleTimeMs, THROTTLE_MAX_MS));
      return response as ValueOf<A["response"]>;
    } catch (error) {
      this.close(error as Error);
      throw error;
    } finally {
      clearTimeout(this.#timer);
      this.#response = undefined;
    }
  }

  #startTimer(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(
      () => this.close(unavailable(`no response within ${delayMs} ms`)),
      Math.min(delayMs, 2 ** 31 - 1),
    );
  }

  #receive(chunk: Uint8Array): void {
    if (this.#response === undefined) {
      return this.close(new ProglogError("corrupt", "it sent unexpected data"));
    }
    const frames = this.#frames;
    frames.push(chunk);
    const bytesMax = this.#versions
      ? RESPONSE_BYTES_MAX
      : FIRST_RESPONSE_BYTES_MAX;
    const message = frames.peekPartial(Infinity);
    if (message === undefined) return frames.retain();
    const { sizeBytes, received } = message;
    if (sizeBytes > bytesMax) {
      const reason = `a response of ${sizeBytes} bytes exceeds ${bytesMax}`;
      return this.close(new ProglogError("too_large", reason));
    }
    if (received.length === sizeBytes) {
      this.#response.resolve(frames.take(received));
    } else {
      frames.preallocate(message);
      if (received.length % PROGRESS_BYTES < chunk.length) {
        this.#startTimer(this.#timeoutMs);
      }
    }
    frames.retain();
  }
}

function unavailable(reason: string, cause?: Error): ProglogError {
  return new ProglogError("unavailable", reason, { cause });
}
