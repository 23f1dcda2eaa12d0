/**
 * Simulated TCP for the gRPC connections of clients and forwarding nodes. Bytes
 * arrive in order and are retransmitted during a partition. A restarted machine
 * resets old connections, and a machine that is off does not respond.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { Identity } from "../../../certs/subject.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { Network } from "../world/network.ts";
import type { SeededRandom } from "../world/random.ts";
import { type Segment, TcpLane } from "./tcp_lane.ts";
import type { Life } from "./wire.ts";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";

/** A server's handler for new connections. */
export type Accept = (
  socket: SimSocket,
  peer: { readonly identity: Identity; readonly address: string },
) => void;

/** The dependencies of `Tcp`. */
export interface TcpParts {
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
  readonly life: Life;
  /** The IP address of the server. */
  readonly address: string;
  readonly identity: Identity;
  readonly timeoutMs: number;
}

/** One end of a connection. */
export interface TcpEnd {
  readonly life: Life;
  readonly socket: SimSocket;
}

const DELAY_MAX_MS = 3;
const SYN_RETRY_MS = 1_000;
/**
 * Probability that a crash takes the machine down too, so that no connection is
 * reset.
 */
const SILENT_DEATH = 0.5;

/** The listeners and connections of all simulated machines. */
export class Tcp {
  readonly #parts: TcpParts;
  /** The running process at each address. */
  readonly #powered = new Map<string, Life>();
  readonly #accepting = new Map<Life, Accept>();
  readonly #ends = new Map<Life, Set<SimSocket>>();
  /**
   * The addresses of machines that are on but have no process, and so refuse
   * connections.
   */
  readonly #refusing = new Set<string>();

  constructor(parts: TcpParts) {
    this.#parts = parts;
  }

  /** Registers a process that has started. */
  plugIn(life: Life): void {
    this.#powered.set(life.address, life);
    this.#refusing.delete(life.address);
  }

  /**
   * Unregisters the process at `address` and ends its connections. With mode
   * "reset", peers receive a reset; with "random", they may receive nothing.
   * Returns which of the two happened.
   */
  unplug(address: string, how: "any" | "told"): "silent" | "told" {
    const life = this.#powered.get(address);
    if (life === undefined) return "silent";
    this.#powered.delete(address);
    this.#accepting.delete(life);
    const isSilent = this.#parts.random.chance(SILENT_DEATH) && how === "any";
    if (!isSilent) this.#refusing.add(address);
    const ends = this.#ends.get(life) ?? [];
    this.#ends.delete(life);
    const death = isSilent ? "silent" : "told";
    for (const socket of ends) socket.die(death);
    return death;
  }

  /**
   * Accepts connections for a process. Returns a function that stops listening.
   */
  listen(life: Life, accept: Accept): () => void {
    this.#accepting.set(life, accept);
    return () => this.#accepting.delete(life);
  }

  /**
   * Opens a connection. Rejects with `unavailable` if it is refused or times
   * out.
   */
  dial(dial: TcpDial): Promise<SimSocket> {
    const { promise, resolve, reject } = Promise.withResolvers<SimSocket>();
    const { events } = this.#parts;
    let isOver = false;
    const end = (settle: () => void) => {
      if (isOver) return;
      isOver = true;
      dial.life.run(settle);
    };
    events.after(
      dial.timeoutMs,
      () => end(() => reject(cannot(dial, "connection timed out"))),
    );
    const knock = (): void => {
      if (isOver) return;
      const server = this.#powered.get(dial.address);
      if (server === undefined && this.#refusing.has(dial.address)) {
        return end(() => reject(cannot(dial, "connection refused")));
      }
      if (server === undefined || !this.#isOpen(dial.life, server)) {
        events.after(SYN_RETRY_MS, knock);
        return;
      }
      const accept = this.#accepting.get(server);
      if (accept === undefined) {
        return end(() => reject(cannot(dial, "connection refused")));
      }
      const near = this.#join(dial, { server, accept });
      end(() => resolve(near));
    };
    events.after(this.#delayMs(), knock);
    return promise;
  }

  #join(
    dial: TcpDial,
    { server, accept }: { server: Life; accept: Accept },
  ): SimSocket {
    const near = new SimSocket();
    const far = new SimSocket();
    const there = this.#lane({ life: dial.life, socket: near }, {
      life: server,
      socket: far,
    });
    const back = this.#lane({ life: server, socket: far }, {
      life: dial.life,
      socket: near,
    });
    near.connect(there);
    far.connect(back);
    this.#keep(dial.life, near);
    this.#keep(server, far);
    const { identity, life } = dial;
    server.run(() => accept(far, { identity, address: life.address }));
    return near;
  }

  #lane(from: TcpEnd, to: TcpEnd): TcpLane {
    const { events, random, loss } = this.#parts;
    return new TcpLane({
      events,
      isOpen: () => this.#isOpen(from.life, to.life) && !random.chance(loss()),
      delayMs: () => this.#delayMs(),
      place: () => this.#placeOf(to.life),
      from,
      to,
    });
  }

  /** Reports which process now has the address of `instance`. */
  #placeOf(life: Life): "same" | "other" | "nobody" {
    const now = this.#powered.get(life.address);
    if (now === life) return "same";
    return now === undefined ? "nobody" : "other";
  }

  #keep(life: Life, socket: SimSocket): void {
    const ends = this.#ends.get(life) ?? new Set();
    this.#ends.set(life, ends.add(socket));
    socket.once("close", () => ends.delete(socket));
  }

  #isOpen(from: Life, to: Life): boolean {
    const { network } = this.#parts;
    const link = { from: from.machine, to: to.machine };
    return network.isOpen(link);
  }

  #delayMs(): number {
    return 1 + this.#parts.random.below(DELAY_MAX_MS);
  }
}

function cannot({ address }: TcpDial, reason: string): ProglogError {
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
class SimSocket extends EventEmitter {
  #out: TcpLane | undefined;
  #isBlocked = false;
  #isPaused = false;
  #isDestroyed = false;
  #held: Segment[] = [];

  connect(out: TcpLane): void {
    this.#out = out;
  }

  /** This socket, typed as a `net.Socket`. */
  get asSocket(): Socket {
    return this as unknown as Socket;
  }

  get isDestroyed(): boolean {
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
    for (const segment of this.#held.splice(0)) this.take(segment);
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

  /**
   * Ends the socket because its process has crashed. The peer receives a reset
   * unless `mode` is "silent".
   */
  die(how: "silent" | "told"): void {
    this.#isDestroyed = true;
    this.removeAllListeners();
    if (how === "told") this.#out?.send("reset");
    else this.#out?.die();
  }

  /** Emits "drain" if a write was blocked. */
  drained(): void {
    if (!this.#isBlocked || this.#isDestroyed) return;
    this.#isBlocked = false;
    this.emit("drain");
  }

  /** Handles a segment from the peer. */
  take(segment: Segment): void {
    if (this.#isDestroyed) return;
    if (this.#isPaused) return void this.#held.push(segment);
    if (segment === "end") this.emit("end");
    else if (segment === "reset") {
      this.emit("error", new Error("ECONNRESET"));
      this.destroy();
    } else this.emit("data", segment);
  }
}
