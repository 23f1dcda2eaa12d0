/** The ports of an agent and the connections to them, over simulated TCP. */
import type { Identity } from "../../../certs/subject.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { OpenPort, Sockets } from "../../../net/agent/platform.ts";
import { type DialOptions, GrpcLink } from "../../../net/protocol/grpc/dial.ts";
import type { ListenerOptions } from "../../../net/transport/listener.ts";
import {
  PROTOCOL_GRPC,
  type ServedConnection,
} from "../../../net/transport/types.ts";
import type { Tcp } from "./tcp.ts";
import type { ProcessInstance } from "./wire.ts";

/** The port of gRPC and HTTP. */
export const RPC_PORT = 8400;
/** The port of the Kafka protocol. */
export const KAFKA_PORT = 9092;
/** The port of the second Kafka listener, in the seeds that have one. */
export const OUTER_KAFKA_PORT = 9093;
/** The racks of the nodes and of the Kafka consumers. */
export const RACKS = ["east", "west", "north"];

const NO_BYTES = new Uint8Array(0);
const PEER: Identity = { ok: true, subject: "peer", role: "peer" };

/** Returns the sockets of an agent's process. */
export function createSockets(tcp: Tcp, instance: ProcessInstance): Sockets {
  return {
    listen: (options) => Promise.resolve(new SimPort(tcp, instance, options)),
    dial: (options) => dialOver(tcp, { instance, identity: PEER }, options),
  };
}

/** Opens a gRPC connection like `dialGrpc`, but over simulated TCP. */
export async function dialOver(
  tcp: Tcp,
  caller: { readonly instance: ProcessInstance; readonly identity: Identity },
  options: DialOptions,
): Promise<GrpcLink> {
  const { clock, connectTimeoutMs = 10_000 } = options;
  const startedMs = clock.monotonicMs();
  const socket = await tcp.dial({
    ...caller,
    address: options.host,
    port: options.port,
    protocol: PROTOCOL_GRPC,
    timeoutMs: options.tcpTimeoutMs ?? connectTimeoutMs,
  });
  const usedMs = clock.monotonicMs() - startedMs;
  const link = new GrpcLink(options, socket.asSocket);
  await link.waitUntilReady(Math.max(0, connectTimeoutMs - usedMs));
  return link;
}

/**
 * A listener without TLS and admission control. A connection arrives with the
 * identity and the protocol that the handshake would establish.
 */
class SimPort implements OpenPort {
  readonly port: number;
  readonly #scheduler: ListenerOptions["scheduler"];
  readonly #served = new Set<ServedConnection>();
  readonly #stopListening: () => void;

  constructor(tcp: Tcp, instance: ProcessInstance, options: ListenerOptions) {
    this.port = options.port;
    this.#scheduler = options.scheduler;
    this.#stopListening = tcp.listen(instance, options.port, (socket, peer) => {
      if (options.getRefusal?.() !== undefined) return void socket.destroy();
      const protocol = options.fixedProtocol ?? peer.protocol;
      const connection = options.protocols.get(protocol)!({
        socket: socket.asSocket,
        firstBytes: NO_BYTES,
        identity: peer.identity,
        address: peer.address,
      });
      this.#served.add(connection);
      socket.once("close", () => this.#served.delete(connection));
    });
  }

  get connectionCount(): number {
    return this.#served.size;
  }

  setSecureContext(): void {}

  async close({ drainMs }: { drainMs: number }): Promise<void> {
    this.#stopListening();
    for (const connection of this.#served) connection.drain();
    if (this.#served.size > 0) {
      await new Promise<void>((end) => this.#scheduler.after(drainMs, end));
    }
    const reason = new ProglogError("unavailable", "The node is stopping");
    for (const connection of this.#served) connection.destroy(reason);
  }
}
