/**
 * Connections of clients and forwarders in the simulator: bytes in order, sent
 * again while a link is cut, refused by machines that no longer know of them,
 * and swallowed by machines that are off. Real gRPC machines run over it.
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

/** What a server does with a new connection. */
export type Accept = (
  socket: SimSocket,
  peer: { readonly identity: Identity; readonly address: string },
) => void;

export interface TcpParts {
  readonly events: EventQueue;
  readonly network: Pick<Network<() => void>, "isOpen">;
  readonly random: SeededRandom;
  /** Chance of a segment to be lost, and then sent again. */
  readonly loss: () => number;
}

export interface TcpDial {
  readonly life: Life;
  /** Host of the server. */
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
/** Chance that a machine dies with its process and tells nobody. */
const SILENT_DEATH = 0.5;

export class Tcp {
  readonly #parts: TcpParts;
  /** Who is switched on, by address. */
  readonly #powered = new Map<string, Life>();
  readonly #accepting = new Map<Life, Accept>();
  readonly #ends = new Map<Life, Set<SimSocket>>();
  /** Addresses of machines that are on, with no process. */
  readonly #refusing = new Set<string>();

  constructor(parts: TcpParts) {
    this.#parts = parts;
  }

  plugIn(life: Life): void {
    this.#powered.set(life.address, life);
    this.#refusing.delete(life.address);
  }

  /**
   * The life is over: its connections are, and the others may not notice, unless
   * the process ended in order. Says whether they do.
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

  listen(life: Life, accept: Accept): () => void {
    this.#accepting.set(life, accept);
    return () => this.#accepting.delete(life);
  }

  /** Rejects with `unavailable` when nobody answers in time. */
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
      () => end(() => reject(cannot(dial, "no answer in time"))),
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

  /** What is at the address that a life had. */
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

/** More than this is not taken without a "drain". */
const BUFFER_BYTES = 64 * 1024;

/**
 * A socket without a system under it: as much of node:net's as a socket pump
 * uses, over two lanes of simulated TCP.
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

  /** For those who want one of node:net. */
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

  /** The process is gone; "silent": its machine is, too. */
  die(how: "silent" | "told"): void {
    this.#isDestroyed = true;
    this.removeAllListeners();
    if (how === "told") this.#out?.send("reset");
    else this.#out?.die();
  }

  drained(): void {
    if (!this.#isBlocked || this.#isDestroyed) return;
    this.#isBlocked = false;
    this.emit("drain");
  }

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
