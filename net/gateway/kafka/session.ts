/**
 * Serves the requests of one Kafka connection. It negotiates versions,
 * authenticates the client, admits each request to the service and calls its
 * handler.
 */
import type { Clock } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { KafkaListener } from "../../../core/membership/kafka_tags.ts";
import type {
  RequestHandler,
  Response,
  Throttle,
} from "../../protocol/kafka/connection.ts";
import type { PartialMessage } from "../../protocol/kafka/frame.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  decodeRequestBody,
  decodeRequestBodyInSteps,
  decodeRequestHeader,
  encodeResponse,
  encodeResponseInSteps,
  peekApiKey,
  type RequestHeader,
} from "../../protocol/kafka/header.ts";
import {
  API_VERSIONS,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from "../../protocol/kafka/messages/connection.ts";
import { FETCH, PRODUCE } from "../../protocol/kafka/messages/records.ts";
import { SHARE_FETCH } from "../../protocol/kafka/messages/share_records.ts";
import type {
  Api,
  RequestOf,
  ResponseOf,
} from "../../protocol/kafka/schema.ts";
import type { ConnectionInput } from "../../service/kafka/partitions/partition_blocks.ts";
import type { Service } from "../../service/service.ts";
import type { Call, Caller, IncomingCall } from "../../service/types.ts";
import type { PasswordVerifier } from "../../service/access/password_verifier.ts";
import type { ApiStats, RequestStats } from "./request_stats.ts";
import type { KafkaCall, KafkaConnection, Route } from "./route.ts";
import { SaslExchange } from "./sasl.ts";
import type { OpenConnection } from "./workarounds/workaround.ts";

/** Maximum size of a Produce request. It is the default of a Kafka broker. */
export const REQUEST_BYTES_MAX = 100 * 1024 * 1024;
/** Maximum size of any other request, which is processed in one piece. */
const CONTROL_REQUEST_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum size of a request from a client that has not authenticated. */
export const ANONYMOUS_REQUEST_BYTES_MAX = 64 * 1024;
/** Minimum size of a request that is decoded in steps. */
const STEPPED_REQUEST_BYTES_MIN = 8 * 1024;
/** Maximum number of errors that one request reports to the service. */
const REPORTED_ERRORS_MAX = 16;
/** The length at which the name and the version of a client library are truncated. */
const SOFTWARE_TEXT_LENGTH_MAX = 64;
/** The largest value of the field `throttle_time_ms`. */
const THROTTLE_TIME_MAX_MS = 2 ** 31 - 1;
/** The APIs that set up a connection. They need no authentication. */
const SETUP_APIS: readonly Api[] = [
  API_VERSIONS,
  SASL_HANDSHAKE,
  SASL_AUTHENTICATE,
];
/**
 * The Kafka features that are at level 1 if an API is advertised. At level 2 of
 * `transaction.version`, producers would stop sending AddPartitionsToTxn.
 */
const FEATURES_BY_API: Readonly<Record<string, string>> = {
  ConsumerGroupHeartbeat: "group.version",
  EndTxn: "transaction.version",
  ShareGroupHeartbeat: "share.version",
};
const NO_METADATA: Call["metadata"] = {
  get: () => undefined,
  getAll: () => [],
};

/** The dependencies that all sessions share. */
export interface SessionHost {
  readonly service: Pick<
    Service,
    | "admit"
    | "authenticator"
    | "watchConnection"
    | "reject"
    | "finish"
    | "runSteps"
    | "partitions"
    | "transactions"
  >;
  /** The routes by API key. */
  readonly routes: ReadonlyMap<number, Route>;
  readonly stats: RequestStats;
  readonly clock: Clock;
  readonly passwords: PasswordVerifier;
  /** The time after which a SASL client must authenticate again. The default is never. */
  readonly sessionLifetimeMs?: number | undefined;
  readonly reserveResponse: NonNullable<Call["reserveResponse"]>;
  readonly readAdmission?: Call["readAdmission"];
  readonly spareMemory?: Call["spareMemory"];
  /** Returns the name of the gRPC status of an error, for traces. */
  readonly getStatusName: (error: ProglogError) => string;
  /** Reports the error because of which a connection closes. */
  readonly onClientError: (client: ClientName, error: unknown) => void;
}

/** The names of a client, for log lines. */
export interface ClientName {
  readonly address: string;
  /** The client ID of its latest request. It may be empty. */
  readonly clientId: string;
}

/** The connection of a `Session`. */
export interface SessionOptions {
  readonly listener: KafkaListener;
  /** The identity of the client before any login. */
  readonly peer: Caller;
  /** Whether the client must present a token or a password before it is served. */
  readonly requiresToken: boolean;
  /** Reports whether the socket has closed. */
  readonly isDisconnected: () => boolean;
  /** Returns the state of the connection's input. */
  readonly getInput: () => ConnectionInput;
  /** Closes the connection after the responses to the running requests. */
  readonly finish: () => void;
  /** Closes the connection immediately, and reports the error. */
  readonly fail: (error: ProglogError) => void;
}

/** The state of one client above the framing. */
export class Session implements RequestHandler, OpenConnection {
  readonly arrival: number;
  readonly listener: KafkaListener;
  readonly #host: SessionHost;
  readonly #options: SessionOptions;
  readonly #sasl: SaslExchange;
  #clientId = "";
  #softwareName = "";
  #softwareVersion = "";
  #isFinishing = false;
  #handshakeVersion: number | undefined;
  #isUnused = true;

  constructor(host: SessionHost, options: SessionOptions) {
    this.arrival = host.service.transactions.nextArrival();
    this.listener = options.listener;
    this.#host = host;
    this.#options = options;
    this.#sasl = new SaslExchange({
      peer: options.peer,
      requiresLogin: options.requiresToken,
      authenticator: host.service.authenticator,
      passwords: host.passwords,
      clock: host.clock,
      lifetimeMs: host.sessionLifetimeMs ?? Infinity,
      onRejected: (error) => this.#reportFailedLogin(error),
      onFailure: (error) => {
        this.onError(error);
        options.finish();
      },
    });
  }

  /** Whether the client may call the APIs that have routes. */
  get isAuthenticated(): boolean {
    return !this.#options.requiresToken || this.caller.subject !== undefined;
  }

  get isDisconnected(): boolean {
    return this.#options.isDisconnected();
  }

  get hasBufferedInput(): boolean {
    return this.#options.getInput().hasBufferedInput;
  }

  get inputSinceMs(): number {
    return this.#options.getInput().inputSinceMs;
  }

  get softwareName(): string {
    return this.#softwareName;
  }

  get softwareVersion(): string {
    return this.#softwareVersion;
  }

  get handshakeVersion(): number | undefined {
    return this.#handshakeVersion;
  }

  get isUnused(): boolean {
    return this.#isUnused;
  }

  /** The identity of the client, after its login if it has logged in. */
  get caller(): Caller {
    return this.#sasl.caller;
  }

  get subject(): string {
    return this.caller.subject ?? "";
  }

  get requestBytesMax(): number {
    return this.isAuthenticated
      ? REQUEST_BYTES_MAX
      : ANONYMOUS_REQUEST_BYTES_MAX;
  }

  isPipelined(message: Uint8Array): boolean {
    return peekApiKey(message) === PRODUCE.key && !this.#sasl.expectsRawMessage;
  }

  waitForCharges(): Promise<void> | undefined {
    const { partitions } = this.#host.service;
    const hasQuota =
      partitions.quota.getByteRate(this.caller, "produce") < Infinity;
    return hasQuota ? partitions.waitForCharges(this) : undefined;
  }

  throttle({ received, sizeBytes }: PartialMessage): Throttle | undefined {
    if (!this.isAuthenticated || this.#sasl.expectsRawMessage) return undefined;
    const { routes, service } = this.#host;
    const apiKey = peekApiKey(received);
    if (apiKey === undefined || !routes.has(apiKey)) return undefined;
    const bytes = apiKey === PRODUCE.key ? sizeBytes : undefined;
    const delay = service.partitions.quota.prepay(this.caller, bytes);
    if (delay !== undefined) this.#sasl.extendLifetime(delay.getRemainingMs());
    return delay;
  }

  handle(
    message: Uint8Array,
    signal: AbortSignal,
  ): Response | Promise<Response> {
    if (this.#sasl.expectsRawMessage) {
      return this.#sasl.receiveMessage(message, signal).then((reply) =>
        reply.length === 0 ? [] : [reply]
      );
    }
    const header = decodeRequestHeader(message);
    this.#clientId = header.clientId;
    checkSize(header, message);
    const route = this.#host.routes.get(header.apiKey);
    if (route === undefined) return this.#setUp(header, message, signal);
    this.#sasl.checkLifetime();
    this.#isUnused = false;
    const { api } = route;
    checkVersion(api, header);
    // Admission comes first, so that only known clients reach the decoder.
    const call = new SessionCall(this.#host, {
      api,
      header,
      signal,
      peer: this.caller,
      connection: this,
    });
    call.admit();
    if (message.length >= STEPPED_REQUEST_BYTES_MIN && !carriesRecords(api)) {
      const steps = decodeRequestBodyInSteps(api, header, message);
      return this.#host.service.runSteps(call, steps).then(
        (request) => serve(call, route, request),
        (cause) => {
          throw call.abort(
            call.isClosed ? cause : malformedError(api, header, cause),
          );
        },
      );
    }
    let request: unknown;
    try {
      request = decodeRequestBody(api, header, message);
    } catch (cause) {
      throw call.abort(malformedError(api, header, cause));
    }
    return serve(call, route, request);
  }

  onError(error: unknown): void {
    const { address } = this.#options.peer;
    this.#host.onClientError({ address, clientId: this.#clientId }, error);
  }

  close(reason: string): void {
    this.#options.fail(new ProglogError("unavailable", reason));
  }

  finish(reason: string): void {
    if (this.#isFinishing) return;
    this.#isFinishing = true;
    if (!this.isDisconnected) {
      this.onError(new ProglogError("unavailable", reason));
    }
    this.#options.finish();
  }

  /** Serves a request that has no route. */
  #setUp(
    header: RequestHeader,
    message: Uint8Array,
    signal: AbortSignal,
  ): Response | Promise<Response> {
    const { apiKey, apiVersion, correlationId } = header;
    const api = SETUP_APIS.find(({ key }) => key === apiKey);
    if (api === undefined) {
      throw unsupportedError(`API key ${apiKey} (version ${apiVersion})`);
    }
    if (api === SASL_AUTHENTICATE) {
      return this.#authenticate(header, message, signal);
    }
    const counts = this.#host.stats.of(api);
    const startedMs = counts.begin();
    try {
      if (api === API_VERSIONS && !servesVersion(api, apiVersion)) {
        // Version 0 of the response tells the client which versions to use.
        return encodeResponse(
          api,
          { apiVersion: 0, correlationId },
          { ...this.#listApis(), errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION },
        );
      }
      checkVersion(api, header);
      const request = decodeRequestBody(api, header, message);
      return encodeResponse(api, header, this.#serveSetup(header, request));
    } finally {
      counts.end(startedMs, undefined);
    }
  }

  #serveSetup(
    { apiKey, apiVersion }: RequestHeader,
    request: unknown,
  ): unknown {
    switch (apiKey) {
      case SASL_HANDSHAKE.key:
        return this.#sasl.handshake(
          apiVersion,
          request as RequestOf<typeof SASL_HANDSHAKE>,
        );
      default:
        this.#identify(apiVersion, request as RequestOf<typeof API_VERSIONS>);
        return this.#listApis();
    }
  }

  /** Stores what an ApiVersions request reveals about the client library. */
  #identify(apiVersion: number, request: RequestOf<typeof API_VERSIONS>): void {
    const { clientSoftwareName: name, clientSoftwareVersion: version } =
      request;
    this.#handshakeVersion = apiVersion;
    this.#softwareName = name.slice(0, SOFTWARE_TEXT_LENGTH_MAX);
    this.#softwareVersion = version.slice(0, SOFTWARE_TEXT_LENGTH_MAX);
  }

  #listApis(): ResponseOf<typeof API_VERSIONS> {
    const routed = [...this.#host.routes.values()]
      .filter(({ isUnlisted }) => !isUnlisted).map(({ api }) => api);
    const apiKeys = [...routed, ...SETUP_APIS].map((api) => ({
      apiKey: api.key,
      minVersion: api.versionMin,
      maxVersion: api.versionMax,
    }));
    const features = routed.flatMap(({ name }) => FEATURES_BY_API[name] ?? [])
      .map((name) => ({ name, minVersion: 1, maxVersion: 1 }));
    return {
      apiKeys: apiKeys.sort((a, b) => a.apiKey - b.apiKey),
      supportedFeatures: features,
      finalizedFeaturesEpoch: 0,
      finalizedFeatures: features,
    };
  }

  async #authenticate(
    header: RequestHeader,
    message: Uint8Array,
    signal: AbortSignal,
  ): Promise<Response> {
    const api = SASL_AUTHENTICATE;
    const counts = this.#host.stats.of(api);
    const startedMs = counts.begin();
    try {
      checkVersion(api, header);
      const request = decodeRequestBody(api, header, message);
      return encodeResponse(
        api,
        header,
        await this.#sasl.authenticate(request as RequestOf<typeof api>, signal),
      );
    } finally {
      counts.end(startedMs, undefined);
    }
  }

  /** Reports a failed login to the audit log and the metrics. */
  #reportFailedLogin(error: ProglogError): void {
    const { service, stats, getStatusName } = this.#host;
    const call: Call = {
      peer: this.caller,
      path: toPath(SASL_AUTHENTICATE),
      metadata: NO_METADATA,
      deadlineMs: undefined,
      signal: new AbortController().signal,
      isClosed: false,
    };
    stats.failedLoginCount += 1;
    service.reject(call, error);
    service.finish(call, getStatusName(error));
  }
}

/** Runs the handler of a call, which starts before this function returns. */
async function serve(
  call: SessionCall,
  route: Route,
  request: unknown,
): Promise<Response> {
  let response: Response;
  try {
    const encoded = call.encode(await route.handle(call, request));
    response = encoded instanceof Promise ? await encoded : encoded;
    // A lazy response reports its errors while it is encoded.
    call.checkAuthentication();
  } catch (error) {
    throw call.abort(error);
  }
  call.end();
  return response;
}

interface CallOptions {
  readonly api: Api;
  readonly header: RequestHeader;
  readonly signal: AbortSignal;
  readonly peer: Caller;
  readonly connection: KafkaConnection;
}

/** One request, from its admission to its response. */
class SessionCall implements KafkaCall, IncomingCall {
  readonly metadata = NO_METADATA;
  readonly deadlineMs = undefined;
  readonly isPrepaid = true;
  readonly apiVersion: number;
  readonly clientId: string;
  readonly connection: KafkaConnection;
  readonly signal: AbortSignal;
  readonly reserveResponse: SessionHost["reserveResponse"];
  readonly readAdmission: Call["readAdmission"];
  readonly spareMemory: Call["spareMemory"];
  peer: Caller;
  readonly #host: SessionHost;
  readonly #options: CallOptions;
  readonly #stats: ApiStats;
  readonly #startedMs: number;
  /** The distinct errors that have been reported, in order. */
  readonly #errors: ProglogError[] = [];
  /** The error that was reported if the caller's credential ended during the call. */
  #authenticationError: ProglogError | undefined;

  constructor(host: SessionHost, options: CallOptions) {
    this.apiVersion = options.header.apiVersion;
    this.clientId = options.header.clientId;
    this.connection = options.connection;
    this.signal = options.signal;
    this.reserveResponse = host.reserveResponse;
    this.readAdmission = host.readAdmission;
    this.spareMemory = host.spareMemory;
    this.peer = options.peer;
    this.#host = host;
    this.#options = options;
    this.#stats = host.stats.of(options.api);
    this.#startedMs = this.#stats.begin();
  }

  get path(): string {
    return toPath(this.#options.api);
  }

  get isClosed(): boolean {
    return this.signal.aborted;
  }

  header(): undefined {
    return undefined;
  }

  reject(error: unknown): void {
    if (isProglogError(error, "unauthenticated")) {
      this.#authenticationError = error;
    }
    const errors = this.#errors;
    if (!isProglogError(error) || errors.length >= REPORTED_ERRORS_MAX) return;
    if (errors.some(({ message }) => message === error.message)) return;
    errors.push(error);
    this.#host.service.reject(this, error);
  }

  /** Identifies the caller. If that fails, it ends the call and throws. */
  admit(): void {
    try {
      this.peer = this.#host.service.admit(this) ?? this.peer;
    } catch (cause) {
      const lacksLogin = this.peer.subject === undefined &&
        isProglogError(cause, "unauthenticated");
      const { listener } = this.connection;
      throw this.abort(lacksLogin ? missingLoginError(listener, cause) : cause);
    }
  }

  /**
   * Throws if the call has found that its credential ended, which closes the connection.
   * Clients treat an error code as fatal, but log in again after a disconnect.
   */
  checkAuthentication(): void {
    if (this.#authenticationError) throw this.#authenticationError;
  }

  /** Encodes the result of the handler. Only the record path does so in one step. */
  encode(result: unknown): Response | Promise<Response> {
    if (result === undefined) return undefined;
    const { api, header } = this.#options;
    const response = this.#addThrottleTime(result);
    return carriesRecords(api)
      ? encodeResponse(api, header, response)
      : this.#host.service.runSteps(
        this,
        encodeResponseInSteps(api, header, response),
      );
  }

  /** Returns a response with the longest delay that a quota imposes. */
  #addThrottleTime(response: unknown): unknown {
    const fields = response as { readonly throttleTimeMs?: number };
    const throttleMs = Math.max(
      fields.throttleTimeMs ?? 0,
      this.#host.service.partitions.quota.getThrottleMs(this.peer, "requests"),
    );
    if (throttleMs === 0) return response;
    const throttleTimeMs = Math.min(
      Math.ceil(throttleMs),
      THROTTLE_TIME_MAX_MS,
    );
    return { ...fields, throttleTimeMs };
  }

  /** Ends a call that has a response. Its first error is its status. */
  end(): void {
    const error = this.#errors[0];
    const { service, getStatusName } = this.#host;
    this.#stats.end(this.#startedMs, error?.code);
    service.finish(this, error === undefined ? "OK" : getStatusName(error));
  }

  /** Ends a call that has failed without a response, and returns the error. */
  abort(error: unknown): unknown {
    if (isProglogError(error)) {
      this.reject(error);
      this.end();
    } else {
      this.#stats.end(this.#startedMs, "internal");
      this.#host.service.finish(this, "INTERNAL");
    }
    return error;
  }
}

/** Returns the name of an API in logs, audit records and traces. */
function toPath(api: Api): string {
  return `/kafka/${api.name}`;
}

/** Reports whether an API is on the record path, whose messages are coded in one step. */
function carriesRecords({ key }: Api): boolean {
  return key === PRODUCE.key || key === FETCH.key || key === SHARE_FETCH.key;
}

function servesVersion(api: Api, version: number): boolean {
  return version >= api.versionMin && version <= api.versionMax;
}

function checkVersion(api: Api, { apiVersion }: RequestHeader): void {
  if (servesVersion(api, apiVersion)) return;
  throw unsupportedError(
    `version ${apiVersion} of ${api.name}: the versions are ${api.versionMin} to ${api.versionMax}`,
  );
}

function checkSize({ apiKey }: RequestHeader, { length }: Uint8Array): void {
  if (length <= CONTROL_REQUEST_BYTES_MAX || apiKey === PRODUCE.key) return;
  throw new ProglogError(
    "too_large",
    `Cannot accept a request of ${length} bytes with API key ${apiKey}: the limit is ${CONTROL_REQUEST_BYTES_MAX}`,
  );
}

function unsupportedError(what: string): ProglogError {
  return new ProglogError("invalid_argument", `Unsupported ${what}`);
}

function malformedError(
  api: Api,
  { apiVersion }: RequestHeader,
  cause: unknown,
): unknown {
  if (!isProglogError(cause)) return cause;
  return new ProglogError(
    "invalid_argument",
    `Malformed ${api.name} request of version ${apiVersion}. ${cause.message}`,
    { cause },
  );
}

function missingLoginError(
  { protocol }: KafkaListener,
  cause: unknown,
): ProglogError {
  const other = protocol === "ssl" ? "present a client certificate, or " : "";
  return new ProglogError(
    "unauthenticated",
    `Authentication required: ${other}log in with SASL PLAIN or SCRAM`,
    { cause },
  );
}
