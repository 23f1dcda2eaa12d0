/**
 * `createClient` and its options. This file supplies the client with the real
 * network, clock and certificate files.
 */
import { requireEndpoint } from "../../core/address.ts";
import {
  ANONYMOUS_ORIGIN,
  CREDENTIAL,
  FORWARDED,
  ON_BEHALF_OF,
} from "../../core/call_headers.ts";
import { ANONYMOUS } from "../../core/cluster/access/types.ts";
import {
  callback,
  type Check,
  type Checks,
  flag,
  internal,
  invalidArgumentError,
  limit,
  listOf,
  milliseconds,
  nonEmptyText,
  omittable,
  optional,
  readOptions,
  text,
  whenPresent,
} from "../../core/text/arguments.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import type { Clock } from "../../core/env.ts";
import type { Trace } from "../../core/trace.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { dialGrpc } from "../protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import {
  CLIENT_PUMP_LIMITS,
  type PumpLimits,
} from "../transport/socket_pump.ts";
import { discoverCluster } from "../settings/discover.ts";
import { ProglogClient } from "./client.ts";
import {
  type CaOnlyTls,
  type CertificatePems,
  checkTls,
  type CredentialOptions,
} from "./credentials.ts";
import { CredentialSource } from "./credential_source.ts";
import { type ClientDial, closedError } from "./connections.ts";
import type { Locate } from "./routing.ts";
import { checkArgumentCount } from "./arguments.ts";

/** Client options with explicit addresses and certificates. */
export interface ConnectOptions extends ClientOptions {
  /** The "host:port" addresses of one or more agents. */
  readonly addrs: readonly string[];
  /**
   * The certificates, as paths or as PEM data. If undefined, TLS is not used.
   */
  readonly tls?: CertificateFiles | CertificatePems | undefined;
}

/** The options of {@link createClient}. */
export interface ClientOptions {
  /**
   * The "host:port" addresses of one or more agents; the client discovers the
   * others. If this property is absent, the address and the certificates come
   * from the environment and the config file, as they do for the command line.
   */
  readonly addrs?: readonly string[];
  /**
   * The TLS certificates, as paths or as PEM data. A client with a `token`
   * needs only the CA. If `addrs` is set and `tls` is not, the client connects
   * without TLS. New connections read the files again.
   */
  readonly tls?: CertificateFiles | CertificatePems | CaOnlyTls | undefined;
  /**
   * A bearer token from `proglog users create`, used instead of a client
   * certificate. It needs TLS, so `tls` must have the CA and no client certificate.
   * If this property or `tokenFile` is present, one of them must have a value.
   */
  readonly token?: string | undefined;
  /**
   * The path of a file that contains the token, instead of `token`. A running client
   * uses a replaced file within a second.
   */
  readonly tokenFile?: string | undefined;
  /**
   * Time limit of each call in milliseconds, including retries. Defaults to
   * 10,000. If set, it is also the default `reconnectTimeoutMs` of consumers
   * and subscriptions. If every agent refuses the connection, only idempotent
   * writes, such as `add`, wait for a restart; other calls fail at once.
   */
  readonly timeoutMs?: number;
  /** Maximum size of a response message in bytes. Defaults to 64 MiB. */
  readonly messageBytesMax?: number;
  /**
   * The required cluster ID. Servers of any other cluster are rejected with
   * `wrong_cluster`. Defaults to the cluster of the first server to respond.
   */
  readonly clusterId?: string | undefined;
  /**
   * Called with the error of each failed connection attempt, even if a retry
   * then succeeds.
   */
  readonly onUnreachable?: (error: ProglogError) => void;
  /**
   * Returns the W3C `traceparent` of the caller's current span. It is called
   * for each request, and agents with tracing enabled record their spans as its
   * children.
   */
  readonly traceparent?: () => string | undefined;
  /**
   * Called before each connection attempt.
   * @internal
   */
  readonly onDial?: () => void;
  /**
   * Called when a change succeeds after an attempt with an unknown outcome. Its result
   * then omits what that attempt has changed.
   * @internal
   */
  readonly onRepeatedChange?: () => void;
  /**
   * Whether reads go to `addrs` first, instead of to the followers.
   * @internal
   */
  readonly readsFromAddrs?: boolean | undefined;
  /**
   * Whether every call runs as the anonymous subject. It requires a node's certificate.
   * @internal
   */
  readonly isAnonymous?: boolean | undefined;
  /**
   * The parent span of all calls that the client makes.
   * @internal
   */
  readonly trace?: Trace | undefined;
}

const CLIENT_OPTION_CHECKS = {
  // An undefined `addrs` must not select the default cluster.
  addrs: whenPresent("addrs", checkAddresses),
  tls: credential(checkTls, ["addrs", "token", "tokenFile"]),
  token: credential(text, ["tokenFile"]),
  tokenFile: credential(text, ["token"]),
  timeoutMs: optional(milliseconds),
  messageBytesMax: optional(limit),
  clusterId: omittable(nonEmptyText),
  onUnreachable: optional(callback<(error: ProglogError) => void>()),
  traceparent: optional(callback<() => string | undefined>()),
  onDial: internal(callback<() => void>()),
  onRepeatedChange: internal(callback<() => void>()),
  readsFromAddrs: internal(flag),
  isAnonymous: internal(flag),
  trace: internal((value) => value as Trace),
} satisfies Checks<ClientOptions>;

/**
 * Wraps the check of a credential, which must have a value unless one of `alternatives`
 * has. An unset variable would otherwise select a certificate, which may be that of root.
 */
function credential<T>(
  check: Check<T>,
  alternatives: readonly (keyof ClientOptions)[],
): Check<T | undefined> {
  return (value, name, options = {}) => {
    if ((value ?? "") !== "") return check(value, name);
    if (!(name in options) || alternatives.some((key) => options[key])) {
      return undefined;
    }
    throw invalidArgumentError(name, {
      actual: value === "" ? '""' : `${value}`,
      expected: "a value (omit the option to use the default credentials)",
    });
  };
}

/** Validates a non-empty list of addresses. Throws `invalid_argument`. */
function checkAddresses(value: unknown, name: string): string[] {
  const list = listOf(text)(value, name);
  if (list.length > 0) return list;
  throw invalidArgumentError(name, {
    actual: "an empty array",
    expected: `a list of node addresses, such as ["127.0.0.1:8400"]`,
  });
}

const TIMEOUT_DEFAULT_MS = 10_000;
const MESSAGE_BYTES_DEFAULT = 64 * 1024 * 1024;
/** Time limit of the first connection attempt. */
const CONNECT_TIMEOUT_MS = 3_000;
/**
 * The socket limits of client connections. The keepalive times are short, so
 * that an idle consumer detects a hung server sooner.
 */
const PUMP_LIMITS: PumpLimits = {
  ...CLIENT_PUMP_LIMITS,
  keepaliveIntervalMs: 5_000,
  keepaliveTimeoutMs: 10_000,
};

/** The headers of a request that a node makes for the anonymous subject. */
const ANONYMOUS_FIELDS = [
  [FORWARDED, ANONYMOUS_ORIGIN],
  [ON_BEHALF_OF, ANONYMOUS],
  [CREDENTIAL, "anonymous:"],
] as const;

/**
 * Returns a client, which connects on its first call.
 *
 * With `addrs` or `tls`, the certificates are read immediately. Without
 * `addrs`, the first call reads the environment and the config file, and fails
 * with `invalid_argument` if they are unusable.
 *
 * @throws {ProglogError} If an option is invalid or a certificate cannot be
 *   read.
 */
export function createClient(clientOptions: ClientOptions = {}): ProglogClient {
  checkArgumentCount("createClient()", arguments, ["clientOptions"]);
  const options = readOptions(clientOptions, CLIENT_OPTION_CHECKS, {
    call: "createClient()",
  });
  const { addrs = [], timeoutMs = TIMEOUT_DEFAULT_MS } = options;
  const clock = createClock();
  const isExplicit = addrs.length > 0 || options.tls !== undefined;
  let credentials = new CredentialSource(isExplicit ? options : {}, clock);
  const locate: Locate = async () => {
    const discovered = await discover(options, clock);
    credentials = discovered.credentials ?? credentials;
    return discovered;
  };
  return new ProglogClient({
    addresses: addrs,
    locate: addrs.length === 0 ? locate : undefined,
    timeoutMs,
    reconnectTimeoutMs: options.timeoutMs ?? Infinity,
    clusterId: options.clusterId,
    readsFromAddrs: options.readsFromAddrs,
    onRepeatedChange: options.onRepeatedChange,
    clock,
    scheduler: createScheduler(),
    random: createRandom(),
    dial: createDial({
      getCredentials: () => credentials,
      timeoutMs,
      messageBytesMax: options.messageBytesMax ?? MESSAGE_BYTES_DEFAULT,
      onUnreachable: options.onUnreachable,
      onDial: options.onDial,
      isAnonymous: options.isAnonymous,
      trace: options.trace ??
        (options.traceparent && createPropagatingTrace(options.traceparent)),
    }),
  });
}

/**
 * Discovers the cluster's addresses, and also the credentials unless `tls` is
 * set.
 */
async function discover(
  { tls, token, tokenFile }: CredentialOptions,
  clock: Clock,
): Promise<Awaited<ReturnType<Locate>> & { credentials?: CredentialSource }> {
  const needs = (token ?? tokenFile) === undefined ? "certificate" : "ca";
  try {
    const discovered = await discoverCluster({ needs: tls ? "none" : needs });
    const cluster = {
      addresses: discovered.addrs,
      clusterId: discovered.clusterId,
    };
    if (tls !== undefined) return cluster;
    const credentials = new CredentialSource({
      tls: discovered.tls,
      token,
      tokenFile,
      ...discovered.bearer,
    }, clock);
    return { ...cluster, credentials };
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    const advice = cause.details["kind"] === "certificate"
      ? ". Set PROGLOG_CONFIG_DIR to the directory with the certificates, or PROGLOG_INSECURE=true for a local agent without TLS"
      : "";
    // Use a different error code, because callers would take `not_found` to
    // mean a missing log.
    throw new ProglogError(
      "invalid_argument",
      `Cannot configure the client: ${cause.message}${advice}`,
      { details: cause.details, cause },
    );
  }
}

/**
 * Returns a `Trace` that propagates the caller's trace context and records no
 * spans.
 */
function createPropagatingTrace(
  getTraceparent: () => string | undefined,
): Trace {
  const createSpan = (context: string): Trace => ({
    traceparent: context,
    begin: () => createSpan(getTraceparent() ?? ""),
    annotate: () => undefined,
    end: () => undefined,
  });
  return createSpan("");
}

/**
 * Returns a function that opens a gRPC connection with the current credentials.
 * @internal
 */
export function createDial(options: {
  getCredentials: () => CredentialSource;
  timeoutMs: number;
  messageBytesMax: number;
  onUnreachable?: ConnectOptions["onUnreachable"];
  onDial?: ConnectOptions["onDial"];
  isAnonymous?: boolean | undefined;
  trace?: Trace | undefined;
}): ClientDial {
  return async (address, timeoutFactor = 1, signal) => {
    options.onDial?.();
    try {
      const credentials = options.getCredentials();
      return await credentials.connect(async (tls) => {
        const link = await dialGrpc({
          ...requireEndpoint(address),
          tls,
          getToken: () => credentials.getToken(),
          identityFields: options.isAnonymous ? ANONYMOUS_FIELDS : undefined,
          clock: createClock(),
          scheduler: createScheduler(),
          connectTimeoutMs: Math.min(
            options.timeoutMs,
            CONNECT_TIMEOUT_MS * timeoutFactor,
          ),
          signal,
          messageSizeMaxBytes: options.messageBytesMax,
          pumpLimits: PUMP_LIMITS,
          trace: options.trace,
        });
        return {
          client: link.client,
          close: (message) => link.close(message),
          isOutdated: () => credentials.isReplaced(tls),
          hasLostCa: () => credentials.hasLostCa(tls),
        };
      });
    } catch (error) {
      if (signal?.aborted) throw closedError();
      if (isProglogError(error)) options.onUnreachable?.(error);
      throw error;
    }
  };
}
