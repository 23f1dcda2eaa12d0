/**
 * Makes a client on the real machine: clocks, sockets, certificates from files.
 */
import { readEndpoint } from "../../core/address.ts";
import {
  bytes,
  callback,
  type Checks,
  limit,
  listOf,
  milliseconds,
  optional,
  refusal,
  text,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import {
  type CertificateFiles,
  type CertificateTexts,
  readOwnCertificate,
} from "../auth/certificate_files.ts";
import type { Trace } from "../../core/trace.ts";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { dialGrpc } from "../grpc/dial.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import {
  CLIENT_PUMP_LIMITS,
  type PumpLimits,
} from "../transport/socket_pump.ts";
import type { TlsMaterial } from "../transport/types.ts";
import { ProglogClient } from "./client.ts";
import type { ClientDial } from "./routing.ts";

/** As files have them: text, or its bytes. */
export type CertificatePems = {
  readonly [Name in keyof CertificateTexts]: string | Uint8Array;
};

/** The servers of a client, its identity and its timeouts. */
export interface ConnectOptions {
  /** "host:port" of one or more agents. */
  readonly addrs: readonly string[];
  /** Paths of PEM files, or their texts; undefined: without TLS. */
  readonly tls?: CertificateFiles | CertificatePems | undefined;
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
  /** @internal Of which all calls are steps; see cli/verb_trace.ts. */
  readonly trace?: Trace | undefined;
}

const CONNECT = {
  addrs: addresses,
  tls: optional(certificates),
  timeoutMs: optional(milliseconds),
  messageBytesMax: optional(limit),
  clusterId: optional(text),
  onUnreachable: optional(callback<(error: ProglogError) => void>()),
  traceparent: optional(callback<() => string | undefined>()),
  onDial: optional(callback<() => void>()),
  trace: optional((value) => value as Trace),
} satisfies Checks<ConnectOptions>;

function addresses(value: unknown, name: string): string[] {
  const list = listOf(text)(value, name);
  if (list.length > 0) return list;
  throw refusal(name, {
    came: "an empty array",
    expected: `a list of agents, such as ["127.0.0.1:8400"]`,
  });
}

const FILES = {
  certFile: text,
  keyFile: text,
  caFile: text,
} satisfies Checks<CertificateFiles>;
const TEXTS = {
  cert: pem,
  key: pem,
  ca: pem,
} satisfies Checks<CertificateTexts>;

function certificates(
  value: unknown,
  name: string,
): CertificateFiles | CertificateTexts {
  const { cert, certFile, key, ca } = Object(value);
  const isText = Boolean(cert || (!certFile && (key || ca)));
  const rule = { call: "createClient()", name };
  return isText
    ? readOptions(value, TEXTS, rule)
    : readOptions(value, FILES, rule);
}

function pem(value: unknown, name: string): string {
  return typeof value === "string"
    ? value
    : new TextDecoder().decode(bytes(value, name));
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

/** Nothing is dialled before the first call. Throws for unreadable certificates. */
export function createClient(connect: ConnectOptions): ProglogClient {
  const options = readOptions(connect, CONNECT, {
    call: "createClient()",
    critical: ["tls", "clusterId"],
  });
  const { tls, timeoutMs = TIMEOUT_DEFAULT_MS } = options;
  const clock = createClock();
  return new ProglogClient({
    addresses: options.addrs,
    timeoutMs,
    reconnectTimeoutMs: options.timeoutMs ?? Infinity,
    clusterId: options.clusterId,
    clock,
    scheduler: createScheduler(),
    random: createRandom(),
    dial: createDial({
      tls: tls === undefined
        ? undefined
        : readOwnCertificate(tls, { use: "client", nowMs: clock.wallMs() }),
      timeoutMs,
      messageBytesMax: options.messageBytesMax ?? MESSAGE_BYTES_DEFAULT,
      onUnreachable: options.onUnreachable,
      onDial: options.onDial,
      trace: options.trace ??
        (options.traceparent && foreignTrace(options.traceparent)),
    }),
  });
}

/** The spans are the caller's: only its context is handed on. */
function foreignTrace(traceparent: () => string | undefined): Trace {
  const spanOf = (context: string): Trace => ({
    traceparent: context,
    begin: () => spanOf(traceparent() ?? ""),
    note: () => undefined,
    end: () => undefined,
  });
  return spanOf("");
}

function createDial(options: {
  tls: TlsMaterial | undefined;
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
        ...readEndpoint(address),
        tls: options.tls,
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
