/**
 * Gossip over real sockets: UDP and TCP on one address and port, by
 * `node:dgram` and `node:net` (Deno's own datagram API is still unstable). The
 * system's receive buffer stays as it is: Deno allocates as much for each packet.
 */
import type { Buffer } from "node:buffer";
import dgram from "node:dgram";
import net from "node:net";
import type { Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { AcceptSocket, WATCH_LIMITS } from "../transport/accept_socket.ts";
import { Admission, type AdmissionLimits } from "../transport/admission.ts";
import type {
  GossipStream,
  GossipTransport,
  ListenGossip,
  StreamHandler,
  TransportHandler,
} from "./types.ts";
import { toUint8Array } from "./buffers.ts";

/** Packets handed to the system and not yet taken by it; more are dropped. */
const PACKETS_IN_FLIGHT_MAX = 1024;
/** Streams of either side; a peer that never reads keeps its stream a while. */
const STREAMS_MAX = 256;
/** A stream on which nothing moves is over. */
const STREAM_IDLE_MS = 15_000;
/** A peer that connects speaks at once. */
const FIRST_BYTE_TIMEOUT_MS = 3_000;
/** Streams of others: less than the core takes, which refuses the newest. */
const INBOUND_LIMITS: AdmissionLimits = {
  openingMax: 96,
  admittedMax: 0,
  peersReserved: 0,
};
/** How often a free port of TCP may turn out to be taken in UDP. */
const PORT_ATTEMPTS_MAX = 10;

export interface GossipSocketOptions {
  readonly scheduler: Scheduler;
  /** The port itself has a trouble, in words; it goes on when it can. */
  readonly onTrouble: (reason: string) => void;
  /** Called with the size of what came. */
  readonly onBytes?: (count: number) => void;
}

/** Binds both, as ListenGossip; throws `unavailable` if the address cannot be had. */
export function gossipListener(options: GossipSocketOptions): ListenGossip {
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
      const where = formatEndpoint(bind);
      const reason = cause instanceof Error
        ? cause.message.replace(/^Cannot listen on \S+ /, "")
        : cause;
      throw new ProglogError(
        "unavailable",
        `Cannot listen for gossip on ${where}: ${reason}`,
        { details: { kind: "listen" }, cause },
      );
    }
  }
}

class SocketTransport implements GossipTransport {
  readonly #accepting: AcceptSocket;
  /** There once it is bound. */
  #packets: dgram.Socket | undefined;
  readonly #handler: TransportHandler;
  readonly #onBytes: ((count: number) => void) | undefined;
  readonly #streams = new Set<net.Socket>();
  readonly #inbound = new Admission<net.Socket>(INBOUND_LIMITS);
  #packetsInFlight = 0;
  #isClosed = false;

  constructor(bind: Endpoint, options: SocketTransportOptions) {
    this.#handler = options.handler;
    this.#onBytes = options.onBytes;
    this.#accepting = new AcceptSocket({
      ...bind,
      ...options,
      watch: WATCH_LIMITS,
      onSocket: (socket) => this.#accept(socket),
    });
  }

  get local(): Endpoint {
    const { host, port } = this.#accepting;
    return { host, port };
  }

  async bind(): Promise<void> {
    await this.#accepting.open();
    const type = net.isIP(this.local.host) === 6 ? "udp6" : "udp4";
    const packets = dgram.createSocket({ type });
    this.#packets = packets;
    await bindPackets(packets, this.local);
    packets.on("message", (bytes, from) => {
      if (this.#isClosed) return;
      this.#onBytes?.(bytes.length);
      const source = { host: from.address, port: from.port };
      this.#handler.packet(source, toUint8Array(bytes));
    });
    // A refused packet (ICMP) is an error of the peer and nothing to us.
    packets.on("error", ignoreLoss);
  }

  send(to: Endpoint, packet: Uint8Array): void {
    const packets = this.#packets;
    if (this.#isClosed || packets === undefined) return;
    if (this.#packetsInFlight >= PACKETS_IN_FLIGHT_MAX) return;
    const { port } = to;
    const host = packetHost(to.host, { from: this.local.host });
    // What cannot be sent anywhere throws at once: it is lost like any other.
    if (host === undefined || !(port > 0 && port < 65_536)) return;
    this.#packetsInFlight++;
    packets.send(packet, port, host, () => {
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
      this.#accepting.close(),
      new Promise<void>((resolve) =>
        this.#packets === undefined
          ? resolve()
          : this.#packets.close(() => resolve())
      ),
    ]);
  }

  #accept(socket: net.Socket): void {
    if (this.#isClosed || this.#streams.size >= STREAMS_MAX) {
      socket.destroy();
      return;
    }
    // The oldest of the address that has most makes room: nobody is known yet.
    this.#inbound.enter(socket, socket.remoteAddress ?? "")?.destroy();
    socket.once("close", () => this.#inbound.leave(socket));
    const from = {
      host: socket.remoteAddress ?? "",
      port: socket.remotePort ?? 0,
    };
    // The handler is made with the stream, and the stream with the handler.
    const peer: { handler?: StreamHandler | undefined } = {};
    const stream = this.#attach(socket, {
      data: (bytes) => peer.handler?.data(bytes),
      closed: (reason) => peer.handler?.closed(reason),
    });
    socket.setTimeout(FIRST_BYTE_TIMEOUT_MS);
    socket.once("data", () => socket.setTimeout(STREAM_IDLE_MS));
    peer.handler = this.#handler.stream(from, stream);
    if (peer.handler === undefined) socket.destroy();
  }

  #attach(socket: net.Socket, handler: StreamHandler): GossipStream {
    this.#streams.add(socket);
    socket.setTimeout(STREAM_IDLE_MS, () => socket.destroy());
    let isOver = false;
    const over = (reason: string) => {
      if (isOver) return;
      isOver = true;
      if (!this.#isClosed) handler.closed(reason);
    };
    socket.on("data", (bytes: Buffer) => {
      this.#onBytes?.(bytes.length);
      if (!isOver && !this.#isClosed) handler.data(toUint8Array(bytes));
    });
    socket.on("error", (error) => over(error.message));
    socket.on("end", () => over("closed"));
    socket.on("close", () => {
      this.#streams.delete(socket);
      over("closed");
    });
    return {
      write: (bytes) => {
        socket.write(bytes);
      },
      end: () => {
        isOver = true;
        // Bytes that still come would keep the socket open: they are read away.
        socket.resume();
        socket.end(() => socket.destroySoon());
      },
    };
  }
}

/**
 * The address of a peer as a socket that is bound to `from` takes it: Node sends
 * from an IPv6 socket to no IPv4 address, only to its IPv6 form. Undefined for a
 * name.
 */
function packetHost(
  host: string,
  { from }: { readonly from: string },
): string | undefined {
  const family = net.isIP(host);
  if (family === 0) return undefined;
  return family === 4 && net.isIP(from) === 6 ? `::ffff:${host}` : host;
}

function bindPackets(socket: dgram.Socket, bind: Endpoint): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once("error", reject);
    socket.bind(bind.port, bind.host, () => {
      socket.off("error", reject);
      resolve();
    });
  });
}

/**
 * Lost packets and failed connections are what gossip is made for: the probe
 * finds out about them, so an error event has nothing to add.
 */
function ignoreLoss(_error: unknown): void {}
