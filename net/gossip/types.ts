/**
 * Defines the network interfaces of a gossip node: unreliable packets, streams
 * and name resolution. socket_transport.ts and dns_resolver.ts implement them,
 * and so does the simulator.
 */
import type { Endpoint } from "../../core/address.ts";

/** Sends packets and opens streams from one bound address. */
export interface GossipTransport {
  /** The bound address. The port is never 0. */
  readonly local: Endpoint;
  /**
   * Sends a packet on a best-effort basis. It never throws or reports a loss.
   */
  send(to: Endpoint, packet: Uint8Array): void;
  /**
   * Opens a stream. Writes are buffered until the connection is established.
   */
  open(to: Endpoint, handler: StreamHandler): GossipStream;
  /** Closes all sockets and streams. No handler is called afterwards. */
  close(): Promise<void>;
}

/** The writable side of a stream. */
export interface GossipStream {
  /** Queues bytes for sending. */
  write(bytes: Uint8Array): void;
  /** Flushes buffered writes and closes the stream. */
  end(): void;
}

/**
 * Receives the events of one stream. `closed` is called once, as the last
 * event.
 */
export interface StreamHandler {
  /** Called with each received chunk. */
  data(bytes: Uint8Array): void;
  /**
   * Called with "closed" if the peer closed the stream cleanly, or else with an
   * error message.
   */
  closed(reason: string): void;
}

/** Receives incoming packets and streams. */
export interface TransportHandler {
  /** Called with each received packet. */
  packet(from: Endpoint, bytes: Uint8Array): void;
  /**
   * Called with each inbound stream. Returns its handler, or undefined to
   * reject the stream.
   */
  stream(from: Endpoint, stream: GossipStream): StreamHandler | undefined;
}

/** Binds a transport to an address. Port 0 selects a free port. */
export type ListenGossip = (
  bind: Endpoint,
  handler: TransportHandler,
) => Promise<GossipTransport>;

/** Resolves names to addresses. It throws if a name cannot be resolved. */
export interface Resolver {
  /**
   * Returns all IP addresses of a host name. An IP address resolves to itself.
   */
  addresses(host: string): Promise<readonly string[]>;
  /** Returns the targets of a name's SRV records. */
  services(name: string): Promise<readonly Endpoint[]>;
}
