/**
 * Makes a client on the real machine: clocks, sockets, certificates from files.
 */
import { requireEndpoint } from "../../core/address.ts";
import {
  callback,
  type Checks,
  invalidArgumentError,
  limit,
  listOf,
  milliseconds,
  optional,
  text,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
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
  type AuthorityOnly,
  type CertificatePems,
  type CheckedTls,
  checkTls,
  type Credentials,
  loadCredentials,
} from "./credentials.ts";
import type { ClientDial, Locate } from "./routing.ts";

/** The servers of a client, its identity and its timeouts. */
export interface ConnectOptions extends ClientOptions {
  /** "host:port" of one or more agents. */
  readonly addrs: readonly string[];
  /** Paths of PEM files, or their texts; undefined: without TLS. */
  readonly tls?: CertificateFiles | CertificatePems | undefined;
}

/** The options of {@link createClient}. */
export interface ClientOptions {
  /**
   * "host:port" of one or more agents. Without this property the client finds the
   * address and the certificates as the command line does.
   */
  readonly addrs?: readonly string[];
  /**
   * The certificates, as paths or as PEM data; only the CA for a client with a
   * token. If `addrs` is set and this is not, the client does not use TLS.
   */
  readonly tls?: CertificateFiles | CertificatePems | AuthorityOnly | undefined;
  /** A token from `proglog tokens issue`, in place of a client certificate. */
  readonly token?: string | undefined;
  /** How long any call may take, tries included; default 10 s. */
  readonly timeoutMs?: number;
  /** A longer message of a server is refused; default 64 MiB. */
  readonly messageBytesMax?: number;
  /** Servers of another cluster are refused; default: of the first that answers. */
  readonly clusterId?: string | undefined;
  /** A server could not be reached; the client tries on, there and elsewhere. */
  readonly onUnreachable?: (error: ProglogError) => void;
  /**
   * Asked at each call for W3C's `traceparent` of the caller's span: agents that
   * send traces add their part to that one.
   */
  readonly traceparent?: () => string | undefined;
  /** @internal Called before each try to reach a server: the first call began. */
  readonly onDial?: () => void;
  /** @internal Of which all calls are steps; see cli/shared/command_trace.ts. */
  readonly trace?: Trace | undefined;
}

const CONNECT = {
  addrs: optional(addresses),
  tls: optional(checkTls),
  // Validated only if it is used: 0.1.0 ignored a property of this name.
  token: optional((value) => value as string),
  timeoutMs: optional(milliseconds),
  messageBytesMax: optional(limit),
  clusterId: optional(text),
  onUnreachable: optional(callback<(error: ProglogError) => void>()),
  traceparent: optional(callback<() => string | undefined>()),
  onDial: optional(callback<() => void>()),
  trace: optional((value) => value as Trace),
} satisfies Checks<ClientOptions>;

function addresses(value: unknown, name: string): string[] {
  const list = listOf(text)(value, name);
  if (list.length > 0) return list;
  throw invalidArgumentError(name, {
    actual: "an empty array",
    expected: `a list of agents, such as ["127.0.0.1:8400"]`,
  });
}

const TIMEOUT_DEFAULT_MS = 10_000;
const MESSAGE_BYTES_DEFAULT = 64 * 1024 * 1024;
/** The time limit of the first connection attempt. */
const CONNECT_TIMEOUT_MS = 3_000;
/** A consumer that waits for news finds out sooner that its server hangs. */
const PUMP_LIMITS: PumpLimits = {
  ...CLIENT_PUMP_LIMITS,
  keepaliveIntervalMs: 5_000,
  keepaliveTimeoutMs: 10_000,
};

/**
 * Returns a client, which connects on its first call. With `addrs`, it throws at once
 * for unreadable certificates. Without `addrs`, the first call reads the environment
 * and the config file, and fails with `invalid_argument` if they are unusable.
 */
export function createClient(connect: ClientOptions = {}): ProglogClient {
  const options = readOptions(connect, CONNECT, {
    call: "createClient()",
    critical: ["addrs", "tls", "clusterId"],
  });
  // An unset or misnamed address must not select whichever cluster is the default.
  const mayNameAddress = Object.keys(connect ?? {}).some((name) =>
    name === "addrs" || !(name in CONNECT)
  );
  const addrs = mayNameAddress ? addresses(options.addrs, "addrs") : [];
  const { timeoutMs = TIMEOUT_DEFAULT_MS } = options;
  const clock = createClock();
  const isExplicit = addrs.length > 0 || options.tls !== undefined;
  let credentials = loadCredentials(isExplicit ? options : {}, clock.wallMs());
  const locate: Locate = async () => {
    const found = await discover(options, clock.wallMs());
    credentials = found.credentials ?? credentials;
    return found;
  };
  return new ProglogClient({
    addresses: addrs,
    locate: addrs.length === 0 ? locate : undefined,
    timeoutMs,
    reconnectTimeoutMs: options.timeoutMs ?? Infinity,
    clusterId: options.clusterId,
    clock,
    scheduler: createScheduler(),
    random: createRandom(),
    dial: createDial({
      credentials: () => credentials,
      timeoutMs,
      messageBytesMax: options.messageBytesMax ?? MESSAGE_BYTES_DEFAULT,
      onUnreachable: options.onUnreachable,
      onDial: options.onDial,
      trace: options.trace ??
        (options.traceparent && foreignTrace(options.traceparent)),
    }),
  });
}

/** Finds the cluster, and the credentials unless `tls` is given. */
async function discover(
  { tls, token }: { tls: CheckedTls | undefined; token: string | undefined },
  nowMs: number,
): Promise<Awaited<ReturnType<Locate>> & { credentials?: Credentials }> {
  const needs = token === undefined ? "certificate" : "authority";
  try {
    const found = await discoverCluster({ needs: tls ? "none" : needs });
    const cluster = { addresses: found.addrs, clusterId: found.clusterId };
    if (tls !== undefined) return cluster;
    const credentials = loadCredentials({ tls: found.tls, token }, nowMs);
    return { ...cluster, credentials };
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    const advice = cause.details["kind"] === "certificate"
      ? ". Set PROGLOG_CONFIG_DIR to the directory with the certificates, or PROGLOG_INSECURE=true for a local agent without TLS"
      : "";
    // The caller would take `not_found` for a missing log.
    throw new ProglogError(
      "invalid_argument",
      `Cannot configure the client: ${cause.message}${advice}`,
      { details: cause.details, cause },
    );
  }
}

/** The spans are the caller's: only its context is handed on. */
function foreignTrace(traceparent: () => string | undefined): Trace {
  const spanOf = (context: string): Trace => ({
    traceparent: context,
    begin: () => spanOf(traceparent() ?? ""),
    annotate: () => undefined,
    end: () => undefined,
  });
  return spanOf("");
}

function createDial(options: {
  credentials: () => Credentials;
  timeoutMs: number;
  messageBytesMax: number;
  onUnreachable: ConnectOptions["onUnreachable"];
  onDial: ConnectOptions["onDial"];
  trace: Trace | undefined;
}): ClientDial {
  return async (address, timeoutFactor = 1) => {
    options.onDial?.();
    try {
      return await dialGrpc({
        ...requireEndpoint(address),
        ...options.credentials(),
        clock: createClock(),
        scheduler: createScheduler(),
        connectTimeoutMs: Math.min(
          options.timeoutMs,
          CONNECT_TIMEOUT_MS * timeoutFactor,
        ),
        messageSizeMaxBytes: options.messageBytesMax,
        pumpLimits: PUMP_LIMITS,
        trace: options.trace,
      });
    } catch (error) {
      if (isProglogError(error)) options.onUnreachable?.(error);
      throw error;
    }
  };
}
