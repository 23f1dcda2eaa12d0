/** A connection to a Kafka broker, which carries one request at a time. */
import type { Socket } from "node:net";
import { assert } from "../../core/assert.ts";
import { concatBytes } from "../../core/bytes/bytes.ts";
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import { encodeFrame, FrameReader } from "../protocol/kafka/frame.ts";
import { toMessageVersion } from "../protocol/kafka/header.ts";
import { MessageReader } from "../protocol/kafka/message_reader.ts";
import { MessageWriter } from "../protocol/kafka/message_writer.ts";
import { API_VERSIONS } from "../protocol/kafka/messages/connection.ts";
import type { Api } from "../protocol/kafka/schema.ts";
import {
  classifyServerFailure,
  explainServerFailure,
  isHangUp,
  type ServerFailureKind,
} from "../transport/tls_errors.ts";
import type { KafkaClient } from "./types.ts";

/** The keys of the only APIs that are sent. None of them changes the cluster. */
const READ_ONLY_KEYS = [
  1, // Fetch
  2, // ListOffsets
  3, // Metadata
  9, // OffsetFetch
  15, // DescribeGroups
  16, // ListGroups
  17, // SaslHandshake
  18, // ApiVersions
  23, // OffsetForLeaderEpoch
  29, // DescribeAcls
  32, // DescribeConfigs
  35, // DescribeLogDirs
  36, // SaslAuthenticate
  48, // DescribeClientQuotas
  50, // DescribeUserScramCredentials
  69, // ConsumerGroupDescribe
  74, // ListConfigResources
  90, // DescribeShareGroupOffsets
];
/** Maximum size of a response. The first bytes of TLS, HTTP and SSH announce more. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
/** Maximum number of array elements in a response, enough for 500,000 partitions. */
const RESPONSE_ELEMENTS_MAX = 4_000_000;
/** The size of the parts of a response, after each of which its timeout restarts. */
const PROGRESS_BYTES = 256 * 1024;
/** Maximum timeout, including the delay that a quota announces. */
const TIMEOUT_MAX_MS = 3_600_000;

/** The failures in which one side does not trust the other. */
const TRUST_FAILURES: ReadonlySet<FailureKind> = new Set([
  "unknown_issuer",
  "unchecked_certificate",
  "invalid_certificate",
  "wrong_host",
  "unproven_key",
  "client_rejected",
]);

/** The cause that has ended a connection. "closed_at_once" precedes the first response. */
export type FailureKind = ServerFailureKind | "closed" | "closed_at_once";

/** A connection to a broker. Its errors state a reason, and callers add the action. */
export class Connection {
  /** The wall time after which no request may start, because the session ends. */
  expiresAtMs = Infinity;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  readonly #frames = new FrameReader();
  /** The broker's versions. Every broker supports version 0 of ApiVersions. */
  #versions = [{ apiKey: 18, minVersion: 0, maxVersion: 0 }];
  #response: PromiseWithResolvers<Uint8Array> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #failure: ProglogError | undefined;
  #failureKind: FailureKind | undefined;
  #correlationId = 0;
  /** The time by which the broker's quota delays the next request. */
  #throttleMs = 0;

  /** Takes over a socket, which may still be connecting. */
  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket.setNoDelay(true);
    this.#timeoutMs = timeoutMs;
    socket.on("data", (chunk: Uint8Array) => this.#receive(chunk));
    socket.on("close", () => {
      const reason = "the connection was closed";
      if (this.#correlationId > 1) this.#fail("closed", "unavailable", reason);
      else this.#fail("closed_at_once", "unavailable", `${reason} at once`);
    });
    socket.on("error", (error) => {
      if (isHangUp(error)) return; // The "close" event follows.
      const kind = classifyServerFailure(error);
      const code = TRUST_FAILURES.has(kind) ? "unauthenticated" : "unavailable";
      this.#fail(kind, code, explainServerFailure(error));
    });
  }

  /** Whether the connection can carry another request. */
  get isUsable(): boolean {
    return this.#failure === undefined && Date.now() < this.expiresAtMs;
  }

  /** The cause that has ended the connection, or undefined while it is open. */
  get failureKind(): FailureKind | undefined {
    return this.#failureKind;
  }

  /** Requests the versions that the broker supports. It must be the first request. */
  async negotiate(): Promise<void> {
    this.#versions = [...(await this.send(API_VERSIONS, {})).apiKeys];
  }

  /** Sends a request. After a failure, the caller must close the connection. */
  readonly send: KafkaClient["send"] = async (api, request, options = {}) => {
    assert(READ_ONLY_KEYS.includes(api.key), `${api.name} is not read-only`);
    const { versionMin = 0, versionMax = Infinity } = options;
    // Before version 4, Metadata may create the topics that it names.
    const lowest = Math.max(api.name === "Metadata" ? 4 : 0, versionMin);
    const range = this.#versions.find(({ apiKey }) => apiKey === api.key);
    const highest = range?.maxVersion ?? -1;
    const version = Math.min(api.versionMax, versionMax, highest);
    if (version < Math.max(api.versionMin, lowest, range?.minVersion ?? 0)) {
      const reason = `the broker supports no suitable version of ${api.name}`;
      const details = { errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION };
      throw new ProglogError("invalid_argument", reason, { details });
    }
    if (this.#failure !== undefined) throw this.#failure;
    this.#correlationId = (this.#correlationId + 1) | 0;
    const id = this.#correlationId;
    const { maxWaitMs = 0 } = request as { maxWaitMs?: number };
    const delayMs = this.#timeoutMs + maxWaitMs + this.#throttleMs;
    this.#timer = setTimeout(
      () => this.close("unavailable", `no response within ${delayMs} ms`),
      Math.min(delayMs, TIMEOUT_MAX_MS),
    );
    this.#response = Promise.withResolvers();
    this.#socket.write(encodeRequest(api, { version, id }, request));
    const bytes = await this.#response.promise;
    const encoding = toMessageVersion(api, version);
    const reader = new MessageReader(bytes, encoding, RESPONSE_ELEMENTS_MAX);
    if (reader.int32() !== id) reader.fail("it responds to another request");
    if (api.key !== API_VERSIONS.key) reader.skipTaggedFields();
    const response = api.response.read(reader) as { throttleTimeMs?: number };
    this.#throttleMs = Math.max(0, response.throttleTimeMs ?? 0);
    return response as never;
  };

  /** Closes the connection. A request in flight rejects with the given error. */
  close(code: ErrorCode = "cancelled", reason = "it was cancelled"): void {
    this.#fail("other", code, reason);
  }

  #fail(kind: FailureKind, code: ErrorCode, reason: string): void {
    this.#failureKind ??= kind;
    this.#failure ??= new ProglogError(code, reason);
    this.#response?.reject(this.#failure);
    clearTimeout(this.#timer);
    this.#socket.destroy();
  }

  #receive(chunk: Uint8Array): void {
    if (!this.#response) return this.close("corrupt", "unexpected data");
    this.#frames.push(chunk);
    const message = this.#frames.peekPartial(Infinity);
    if (message === undefined) return this.#frames.retain();
    if (message.sizeBytes > RESPONSE_BYTES_MAX) {
      const reason = "it does not speak Kafka, or its response is too large";
      return this.#fail("wrong_protocol", "invalid_argument", reason);
    }
    const { length } = message.received;
    if (length === message.sizeBytes) {
      clearTimeout(this.#timer);
      this.#response.resolve(this.#frames.take(message.received));
      this.#response = undefined;
    } else {
      this.#frames.preallocate(message);
      if (length % PROGRESS_BYTES < chunk.length) this.#timer?.refresh();
    }
    this.#frames.retain();
  }
}

/** Returns the frame of a request. It never allows the creation of a topic. */
function encodeRequest(
  api: Api,
  { version, id }: { version: number; id: number },
  request: unknown,
): Uint8Array {
  const header = new MessageWriter({ version: 1, isFlexible: false });
  header.int16(api.key);
  header.int16(version);
  header.int32(id);
  header.string("proglog-copy");
  const body = new MessageWriter(toMessageVersion(api, version));
  body.endStruct();
  const fields = { ...request as object, allowAutoTopicCreation: false };
  api.request.write(body, fields as never);
  return concatBytes(encodeFrame([...header.finish(), ...body.finish()]));
}
