/**
 * Simulated TCP for the connections of clients and forwarding nodes. Bytes
 * arrive in order and are retransmitted during a partition. A restarted machine
 * resets old connections, and a machine that is off does not respond.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { Identity } from "../../../certs/subject.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { Network } from "../world/network.ts";
import type { SeededRandom } from "../world/random.ts";
import { type Segment, TcpLane } from "./tcp_lane.ts";
import type { ProcessInstance } from "./wire.ts";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";

/** A server's handler for new connections. */
export type Accept = (
  socket: SimSocket,
  peer: Pick<TcpDial, "identity" | "address" | "protocol">,
) => void;

/** The dependencies of `Tcp`. */
export interface TcpOptions {
  readonly events: EventQueue;
  readonly network: Pick<Network<() => void>, "isOpen">;
  readonly random: SeededRandom;
  /**
   * Returns the current probability that a segment is lost and retransmitted.
   */
  readonly loss: () => number;
}

/** The parameters of a connection attempt. */
export interface TcpDial {
  readonly instance: ProcessInstance;
  /** The IP address of the server. */
  readonly address: string;
  readonly port: number;
  /** The ALPN ID that the client offers. */
  readonly protocol: string;
  readonly identity: Identity;
  readonly timeoutMs: number;
}

/** One end of a connection. */
export interface TcpEnd {
  readonly instance: ProcessInstance;
  readonly socket: SimSocket;
}

const DELAY_MAX_MS = 3;
const SYN_RETRY_MS = 1_000;
/**
 * Probability that a crash takes the machine down too, so that no connection is
 * reset.
 */
const SILENT_CRASH_CHANCE = 0.5;

/** The listeners and connections of all simulated machines. */
export class Tcp {
  readonly #options: TcpOptions;
  /** The running process at each address. */
  readonly #running = new Map<string, ProcessInstance>();
  readonly #accepting = new Map<ProcessInstance, Map<number, Accept>>();
  readonly #ends = new Map<ProcessInstance, Set<SimSocket>>();
  /**
   * The addresses of machines that are on but have no process, and so refuse
   * connections.
   */
  readonly #refusing = new Set<string>();

  /** The client machine of each server socket whose client has closed it. */
  readonly #closedBy = new WeakMap<SimSocket, string>();

  constructor(options: TcpOptions) {
    this.#options = options;
  }

  /** Registers a process that has started. */
  register(instance: ProcessInstance): void {
    this.#running.set(instance.address, instance);
    this.#refusing.delete(instance.address);
  }

  /**
   * Unregisters the process at `address` and ends its connections. With mode
   * "reset", peers receive a reset; with "random", they may receive nothing.
   * Returns which of the two happened.
   */
  unregister(address: string, mode: "random" | "reset"): "silent" | "reset" {
    const instance = this.#running.get(address);
    if (instance === undefined) return "silent";
    this.#running.delete(address);
    this.#accepting.delete(instance);
    const isSilent = this.#options.random.chance(SILENT_CRASH_CHANCE) &&
      mode === "random";
    if (!isSilent) this.#refusing.add(address);
    const ends = this.#ends.get(instance) ?? [];
    this.#ends.delete(instance);
    const exit = isSilent ? "silent" : "reset";
    for (const socket of ends) socket.abort(exit);
    return exit;
  }

  /**
   * Accepts connections for a process. Returns a function that stops listening.
   */
  listen(instance: ProcessInstance, port: number, accept: Accept): () => void {
    const ports = this.#accepting.get(instance) ?? new Map();
    this.#accepting.set(instance, ports.set(port, accept));
    return () => ports.delete(port);
  }

  /**
   * Opens a connection. Rejects with `unavailable` if it is refused or times
   * out.
   */
  dial(dial: TcpDial): Promise<SimSocket> {
    const { promise, resolve, reject } = Promise.withResolvers<SimSocket>();
    const { events } = this.#options;
    let isFinished = false;
    const end = (settle: () => void) => {
      if (isFinished) return;
      isFinished = true;
      dial.instance.run(settle);
    };
    events.after(
      dial.timeoutMs,
      () => end(() => reject(connectError(dial, "connection timed out"))),
    );
    const attempt = (): void => {
      if (isFinished) return;
      const server = this.#running.get(dial.address);
      if (server === undefined && this.#refusing.has(dial.address)) {
        return end(() => reject(connectError(dial, "connection refused")));
      }
      if (server === undefined || !this.#isOpen(dial.instance, server)) {
        events.after(SYN_RETRY_MS, attempt);
        return;
      }
      const accept = this.#accepting.get(server)?.get(dial.port);
      if (accept === undefined) {
        return end(() => reject(connectError(dial, "connection refused")));
      }
      const near = this.#connect(dial, { server, accept });
      const connectedMs = events.nowMs;
      end(() => {
        resolve(near);
        if (events.nowMs === connectedMs) return;
        // A resumed process runs its deferred work without microtasks in between,
        // so segments must wait until the caller has added its listeners.
        near.pause();
        events.after(0, () => dial.instance.run(() => near.resume()));
      });
    };
    events.after(this.#delayMs(), attempt);
    return promise;
  }

  /**
   * Reports whether a server has yet to learn that one of `machines` has closed a
   * connection. Until then, it cannot tell that the requests on it are abandoned.
   */
  hasUndeliveredClose(machines: readonly string[]): boolean {
    return this.#ends.values().flatMap((ends) => ends.values()).some((socket) =>
      !socket.hasEnded && machines.includes(this.#closedBy.get(socket) ?? "")
    );
  }

  #connect(
    dial: TcpDial,
    { server, accept }: { server: ProcessInstance; accept: Accept },
  ): SimSocket {
    const near = new SimSocket();
    const far = new SimSocket();
    const outbound = this.#lane(
      { instance: dial.instance, socket: near },
      { instance: server, socket: far },
    );
    const inbound = this.#lane(
      { instance: server, socket: far },
      { instance: dial.instance, socket: near },
    );
    near.once("close", () => this.#closedBy.set(far, dial.instance.machine));
    near.connect(outbound);
    far.connect(inbound);
    this.#track(dial.instance, near);
    this.#track(server, far);
    const { identity, protocol, instance: { address } } = dial;
    server.run(() => accept(far, { identity, protocol, address }));
    return near;
  }

  #lane(from: TcpEnd, to: TcpEnd): TcpLane {
    const { events, random, loss } = this.#options;
    return new TcpLane({
      events,
      isOpen: () =>
        this.#isOpen(from.instance, to.instance) && !random.chance(loss()),
      delayMs: () => this.#delayMs(),
      findOwner: () => this.#findOwner(to.instance),
      from,
      to,
    });
  }

  /** Reports which process now has the address of `instance`. */
  #findOwner(instance: ProcessInstance): "same" | "other" | "none" {
    const now = this.#running.get(instance.address);
    if (now === instance) return "same";
    return now === undefined ? "none" : "other";
  }

  #track(instance: ProcessInstance, socket: SimSocket): void {
    const ends = this.#ends.get(instance) ?? new Set();
    this.#ends.set(instance, ends.add(socket));
    socket.once("close", () => ends.delete(socket));
  }

  #isOpen(from: ProcessInstance, to: ProcessInstance): boolean {
    const { network } = this.#options;
    const link = { from: from.machine, to: to.machine };
    return network.isOpen(link);
  }

  #delayMs(): number {
    return 1 + this.#options.random.below(DELAY_MAX_MS);
  }
}

function connectError({ address }: TcpDial, reason: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot connect to ${address}: ${reason}`,
  );
}

/** The send buffer size, above which `write` signals back-pressure. */
const BUFFER_BYTES = 64 * 1024;

/**
 * A simulated socket that implements the subset of `net.Socket` that a socket
 * pump uses.
 */
export class SimSocket extends EventEmitter {
  /** Whether the peer's FIN has been delivered. */
  hasEnded = false;
  #out: TcpLane | undefined;
  #isBlocked = false;
  #isPaused = false;
  #isDestroyed = false;
  #buffered: Segment[] = [];

  connect(out: TcpLane): void {
    this.#out = out;
  }

  /** This socket, typed as a `net.Socket`. */
  get asSocket(): Socket {
    return this as unknown as Socket;
  }

  get destroyed(): boolean {
    return this.#isDestroyed;
  }

  get writableLength(): number {
    return this.#out?.queuedBytes ?? 0;
  }

  setNoDelay(): void {}

  write(bytes: Uint8Array): boolean {
    if (this.#isDestroyed) return false;
    this.#out?.send(bytes.slice());
    this.#isBlocked = this.writableLength > BUFFER_BYTES;
    return !this.#isBlocked;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    for (const segment of this.#buffered.splice(0)) this.receive(segment);
  }

  end(): void {
    this.#out?.send("end");
  }

  destroy(): void {
    if (this.#isDestroyed) return;
    this.#isDestroyed = true;
    this.#out?.send("end");
    this.emit("close");
  }

  /** Discards the data that has not arrived, and resets the connection. */
  resetAndDestroy(): void {
    this.#out?.discard();
    this.#out?.send("reset");
    this.destroy();
  }

  /**
   * Ends the socket because its process has crashed. The peer receives a reset
   * unless `mode` is "silent".
   */
  abort(mode: "silent" | "reset"): void {
    this.#isDestroyed = true;
    this.removeAllListeners();
    if (mode === "reset") this.#out?.send("reset");
    else this.#out?.abort();
  }

  /** Emits "drain" if a write was blocked. */
  drained(): void {
    if (!this.#isBlocked || this.#isDestroyed) return;
    this.#isBlocked = false;
    this.emit("drain");
  }

  /** Handles a segment from the peer. */
  receive(segment: Segment): void {
    if (this.#isDestroyed) return;
    if (this.#isPaused) return void this.#buffered.push(segment);
    this.hasEnded ||= segment === "end";
    if (segment === "end") this.emit("end");
    else if (segment === "reset") {
      this.emit("error", new Error("ECONNRESET"));
      this.destroy();
    } else this.emit("data", segment);
  }
}
