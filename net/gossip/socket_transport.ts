/**
 * Implements the gossip transport with UDP and TCP sockets on the same address
 * and port. It uses `node:dgram` and `node:net`, because Deno's datagram API is
 * unstable. The UDP receive buffer keeps its default size, because Deno
 * allocates that much for each packet.
 */
import type { Buffer } from "node:buffer";
import dgram from "node:dgram";
import net from "node:net";
import type { Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { AcceptSocket, WATCHDOG_LIMITS } from "../transport/accept_socket.ts";
import { Admission, type AdmissionLimits } from "../transport/admission.ts";
import type {
  GossipStream,
  GossipTransport,
  ListenGossip,
  StreamHandler,
  TransportHandler,
} from "./types.ts";
import { toUint8Array } from "./buffers.ts";

/**
 * Maximum number of packets waiting to be sent. Further packets are dropped.
 */
const PACKETS_IN_FLIGHT_MAX = 1024;
/**
 * Number of open streams at which new inbound streams are rejected. A limit is
 * needed because a stream can linger if its peer never reads.
 */
const STREAMS_MAX = 256;
/** Time after which an idle stream is closed. */
const STREAM_IDLE_TIMEOUT_MS = 15_000;
/** Time within which an inbound stream must send its first byte. */
const FIRST_BYTE_TIMEOUT_MS = 3_000;
/**
 * The limit on inbound streams. It is below the limit of the gossip state
 * machine, so that old streams are evicted before new ones are rejected.
 */
const INBOUND_LIMITS: AdmissionLimits = {
  pendingMax: 96,
  admittedMax: 0,
  reservedPeerSlots: 0,
};
/** Number of attempts to find a port that is free for both TCP and UDP. */
const PORT_ATTEMPTS_MAX = 10;

/** Options for `createGossipListener`. */
export interface GossipSocketOptions {
  readonly scheduler: Scheduler;
  /**
   * Called with an error message when the listening socket has a problem. The
   * socket tries to recover by itself.
   */
  readonly onError: (reason: string) => void;
  /** Called with the size of each received packet or chunk. */
  readonly onBytes?: (count: number) => void;
  /**
   * Called with the size of the buffer that holds a received packet. The runtime
   * allocates 64 KiB for each one, however small it is.
   */
  readonly onBuffer?: (sizeBytes: number) => void;
}

/**
 * Returns a function that binds a UDP and a TCP socket to one address. That
 * function throws `unavailable` if it cannot bind.
 */
export function createGossipListener(
  options: GossipSocketOptions,
): ListenGossip {
  return (bind, handler) => listenGossip(bind, { ...options, handler });
}

interface SocketTransportOptions extends GossipSocketOptions {
  readonly handler: TransportHandler;
}

async function listenGossip(
  bind: Endpoint,
  options: SocketTransportOptions,
): Promise<GossipTransport> {
  for (let attempt = 1;; attempt++) {
    const transport = new SocketTransport(bind, options);
    try {
      await transport.bind();
      return transport;
    } catch (cause) {
      await transport.close();
      if (bind.port === 0 && attempt < PORT_ATTEMPTS_MAX) continue;
      const address = formatEndpoint(bind);
      const reason = cause instanceof Error
        ? cause.message.replace(/^Cannot listen on \S+ /, "")
        : cause;
      throw new ProglogError(
        "unavailable",
        `Cannot listen for gossip on ${address}: ${reason}`,
        { details: { kind: "listen" }, cause },
      );
    }
  }
}

/** A `GossipTransport` over one UDP socket and one TCP listener. */
class SocketTransport implements GossipTransport {
  readonly #tcpListener: AcceptSocket;
  /** The UDP socket, once `bind` has created it. */
  #udpSocket: dgram.Socket | undefined;
  readonly #handler: TransportHandler;
  readonly #onBytes: ((count: number) => void) | undefined;
  readonly #onBuffer: ((sizeBytes: number) => void) | undefined;
  readonly #streams = new Set<net.Socket>();
  readonly #inbound = new Admission<net.Socket>(INBOUND_LIMITS);
  #packetsInFlight = 0;
  #isClosed = false;

  constructor(bind: Endpoint, options: SocketTransportOptions) {
    this.#handler = options.handler;
    this.#onBytes = options.onBytes;
    this.#onBuffer = options.onBuffer;
    this.#tcpListener = new AcceptSocket({
      ...bind,
      ...options,
      watchdog: WATCHDOG_LIMITS,
      onError: options.onError,
      onSocket: (socket) => this.#accept(socket),
    });
  }

  get local(): Endpoint {
    const { host, port } = this.#tcpListener;
    return { host, port };
  }

  async bind(): Promise<void> {
    await this.#tcpListener.open();
    const type = net.isIP(this.local.host) === 6 ? "udp6" : "udp4";
    const udpSocket = dgram.createSocket({ type });
    this.#udpSocket = udpSocket;
    await bindUdp(udpSocket, this.local);
    udpSocket.on("message", (bytes, from) => {
      if (this.#isClosed) return;
      this.#onBytes?.(bytes.length);
      this.#onBuffer?.(bytes.buffer.byteLength);
      const source = { host: from.address, port: from.port };
      this.#handler.packet(source, toUint8Array(bytes));
    });
    // Ignore errors such as ICMP port unreachable, which concern only the peer.
    udpSocket.on("error", ignoreSocketError);
  }

  send(to: Endpoint, packet: Uint8Array): void {
    const udpSocket = this.#udpSocket;
    if (this.#isClosed || udpSocket === undefined) return;
    if (this.#packetsInFlight >= PACKETS_IN_FLIGHT_MAX) return;
    const { port } = to;
    const host = toDatagramHost(to.host, { from: this.local.host });
    // Sending to an invalid address would throw, so drop the packet instead.
    if (host === undefined || !(port > 0 && port < 65_536)) return;
    this.#packetsInFlight++;
    udpSocket.send(packet, port, host, () => {
      this.#packetsInFlight--;
    });
  }

  open(to: Endpoint, handler: StreamHandler): GossipStream {
    const socket = net.connect({ host: to.host, port: to.port });
    return this.#attach(socket, handler);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const socket of this.#streams) socket.destroy();
    await Promise.all([
      this.#tcpListener.close(),
      new Promise<void>((resolve) =>
        this.#udpSocket === undefined
          ? resolve()
          : this.#udpSocket.close(() => resolve())
      ),
    ]);
  }

  #accept(socket: net.Socket): void {
    if (this.#isClosed || this.#streams.size >= STREAMS_MAX) {
      socket.destroy();
      return;
    }
    // Peers are not authenticated yet. At the limit, evict the oldest stream of
    // the remote address with the most open streams.
    this.#inbound.enter(socket, socket.remoteAddress ?? "")?.destroy();
    socket.once("close", () => this.#inbound.leave(socket));
    const from = {
      host: socket.remoteAddress ?? "",
      port: socket.remotePort ?? 0,
    };
    // The stream and its handler each need a reference to the other, so the
    // handler is set after the stream is created.
    const binding: { handler?: StreamHandler | undefined } = {};
    const stream = this.#attach(socket, {
      data: (bytes) => binding.handler?.data(bytes),
      closed: (reason) => binding.handler?.closed(reason),
    });
    socket.setTimeout(FIRST_BYTE_TIMEOUT_MS);
    socket.once("data", () => socket.setTimeout(STREAM_IDLE_TIMEOUT_MS));
    binding.handler = this.#handler.stream(from, stream);
    if (binding.handler === undefined) socket.destroy();
  }

  #attach(socket: net.Socket, handler: StreamHandler): GossipStream {
    this.#streams.add(socket);
    socket.setTimeout(STREAM_IDLE_TIMEOUT_MS, () => socket.destroy());
    let isClosed = false;
    const notifyClosed = (reason: string) => {
      if (isClosed) return;
      isClosed = true;
      if (!this.#isClosed) handler.closed(reason);
    };
    socket.on("data", (bytes: Buffer) => {
      this.#onBytes?.(bytes.length);
      if (!isClosed && !this.#isClosed) handler.data(toUint8Array(bytes));
    });
    socket.on("error", (error) => notifyClosed(error.message));
    socket.on("end", () => notifyClosed("closed"));
    socket.on("close", () => {
      this.#streams.delete(socket);
      notifyClosed("closed");
    });
    return {
      write: (bytes) => {
        socket.write(bytes);
      },
      end: () => {
        isClosed = true;
        // Discard further input, which would otherwise keep the socket open.
        socket.resume();
        socket.end(() => socket.destroySoon());
      },
    };
  }
}

/**
 * Returns `host` in the form that a socket bound to `from` accepts, or
 * undefined if it is not an IP address. An IPv6 socket needs the IPv4-mapped
 * form of an IPv4 address.
 */
function toDatagramHost(
  host: string,
  { from }: { readonly from: string },
): string | undefined {
  const family = net.isIP(host);
  if (family === 0) return undefined;
  return family === 4 && net.isIP(from) === 6 ? `::ffff:${host}` : host;
}

function bindUdp(socket: dgram.Socket, bind: Endpoint): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once("error", reject);
    socket.bind(bind.port, bind.host, () => {
      socket.off("error", reject);
      resolve();
    });
  });
}

/**
 * Ignores a socket error. Gossip tolerates packet loss, and probes detect
 * unreachable members.
 */
function ignoreSocketError(_error: unknown): void {}
