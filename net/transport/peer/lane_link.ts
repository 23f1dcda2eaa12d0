/**
 * One lane to one peer: dials, introduces itself, sends; after a break dials
 * again, with waits that grow. Never blocks and never holds more than its bound.
 */
import type { Socket } from "node:net";
import { assert } from "../../../core/assert.ts";
import { backoffMs } from "../../../core/backoff.ts";
import { EMPTY_BYTES } from "../../../core/bytes.ts";
import type { Clock, Random, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { SocketPump } from "../socket_pump.ts";
import {
  decodeWelcome,
  encodeHello,
  type Hello,
  type Self,
  welcomeRefusal,
} from "./hello.ts";
import { HELLO_MAX_BYTES, type Lane, type LinkLimits } from "./link_limits.ts";
import { FrameQueue, type SendOutcome } from "./frame_queue.ts";
import { encodeFrame, type Frame, FrameReader, LEAVING } from "./peer_frame.ts";
import type { Backlog, Wire } from "../types.ts";

const LEAVE = encodeFrame("ping", Uint8Array.of(LEAVING));

export interface LaneEnvironment {
  readonly self: Self;
  /** Another process lives under our id. */
  readonly onDoubled: (reason: string) => void;
  /** Connects to "host:port", past the handshake; rejects with ProglogError. */
  readonly dial: (address: string) => Promise<Socket>;
  /** See OutgoingWireOptions. */
  readonly preamble: Uint8Array;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly limits: LinkLimits;
}

export interface LaneOptions {
  readonly peerId: string;
  readonly lane: Lane;
  /** Where the peer may be, the likeliest first; never empty. */
  readonly addresses: readonly string[];
  readonly onUp: () => void;
  /** The connection, or the attempt to have one, has failed. */
  readonly onDown: (reason: ProglogError) => void;
  /** The connection broke, and then nobody listened at its address. */
  readonly onEnded: () => void;
}

/** "waiting": for the next attempt; what is sent meanwhile is dropped. */
export type LaneState = "connecting" | "open" | "waiting" | "stopped";

export class LaneLink {
  readonly #env: LaneEnvironment;
  readonly #options: LaneOptions;
  readonly #queue: FrameQueue;
  #addresses: readonly string[];
  /** Which of them is tried, or in use. */
  #turn = 0;
  #state: LaneState = "waiting";
  /** Counts connections: answers to earlier ones are not for us any more. */
  #attempt = 0;
  #failuresInRow = 0;
  #openedMs = 0;
  /** A connection broke, and none could be made since. */
  #isBroken = false;
  #pump: SocketPump | undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(env: LaneEnvironment, options: LaneOptions) {
    this.#env = env;
    this.#options = options;
    this.#addresses = options.addresses;
    this.#queue = new FrameQueue({
      queuedMaxBytes: env.limits.queuedMaxBytes[options.lane],
    });
    this.#connect();
  }

  /** Tells the peer that this node is about to stop; one without a link is not told. */
  leave(): void {
    if (this.#state !== "open") return;
    this.#queue.pushUrgent(LEAVE);
    this.#pump?.wake();
  }

  /** Where it is tried now, or in use. */
  get address(): string {
    const address = this.#addresses[this.#turn % this.#addresses.length];
    assert(address !== undefined, "A peer has an address");
    return address;
  }

  get state(): LaneState {
    return this.#state;
  }

  get queuedBytes(): number {
    return this.#queue.queuedBytes;
  }

  send(pieces: readonly Uint8Array[]): SendOutcome {
    if (this.#state === "waiting" || this.#state === "stopped") {
      return "dropped";
    }
    const outcome = this.#queue.push(pieces);
    if (this.#state === "open") this.#pump?.wake();
    return outcome;
  }

  /** A connection that works stays, where its address is one of them. */
  follow(addresses: readonly string[]): void {
    const { address } = this;
    this.#addresses = addresses;
    const place = addresses.indexOf(address);
    this.#turn = Math.max(0, place);
    if (this.#state !== "open" || place < 0) this.#startOver();
  }

  /** The peer itself has said so: it is at the first of these now. */
  move(addresses: readonly string[]): void {
    const { address } = this;
    this.#addresses = addresses;
    this.#turn = 0;
    if (this.#state !== "open" || address !== this.address) this.#startOver();
  }

  #startOver(): void {
    this.#turn = 0;
    this.#failuresInRow = 0;
    const reason = new ProglogError(
      "unavailable",
      `The peer has moved to ${this.address}`,
    );
    if (this.#state !== "waiting") this.#drop(reason);
    this.retryNow();
  }

  /** There is reason to think that the peer is back. */
  retryNow(): void {
    if (this.#state !== "waiting") return;
    this.#cancelTimer();
    this.#connect();
  }

  /** Breaks a connection that others know to be dead. */
  break(reason: ProglogError): void {
    if (this.#state === "open" || this.#state === "connecting") {
      this.#failed(reason);
    }
  }

  stop(): void {
    this.#drop(new ProglogError("unavailable", "The link is not needed"));
    this.#cancelTimer();
    this.#state = "stopped";
  }

  #connect(): void {
    this.#state = "connecting";
    this.#attempt += 1;
    const attempt = this.#attempt;
    const { limits, scheduler, dial } = this.#env;
    this.#cancelTimer = scheduler.after(
      limits.connectTimeoutMs,
      () => this.#failed(this.#noAnswer()),
    );
    dial(this.address).then(
      (socket) => this.#dialled(socket, attempt),
      (error) => {
        if (attempt !== this.#attempt) return;
        this.#failed(asProglogError(error));
      },
    );
  }

  #dialled(socket: Socket, attempt: number): void {
    if (attempt !== this.#attempt) {
      socket.on("error", () => undefined);
      socket.destroy();
      return;
    }
    const { clock, scheduler, limits } = this.#env;
    this.#pump = new SocketPump({
      socket,
      open: () => this.#wire(attempt),
      clock,
      scheduler,
      limits: limits.pump[this.#options.lane],
      onClosed: (reason) => {
        if (attempt === this.#attempt) this.#failed(reason);
      },
    });
  }

  #wire(attempt: number): OutgoingWire {
    const { self, preamble, onDoubled } = this.#env;
    const { lane, peerId } = this.#options;
    const clusterId = self.clusterId();
    return new OutgoingWire({
      self,
      hello: {
        lane,
        clusterId,
        from: self.id,
        to: peerId,
        start: self.start,
        address: self.address(),
      },
      preamble,
      queue: this.#queue,
      onDoubled,
      onWelcome: () => {
        if (attempt === this.#attempt) this.#opened();
      },
      onRefused: (reason) => {
        if (attempt === this.#attempt) this.#failed(this.#refused(reason));
      },
    });
  }

  #opened(): void {
    this.#cancelTimer();
    this.#state = "open";
    this.#failuresInRow = 0;
    this.#openedMs = this.#env.clock.monotonicMs();
    this.#isBroken = false;
    this.#pump?.wake();
    this.#options.onUp();
  }

  #failed(reason: ProglogError): void {
    // A peer that was there is most likely back at the same address.
    const wasThere = this.#state === "open";
    const waitMs = wasThere ? this.#lookMs() : this.#backoffMs();
    const hasEnded = this.#isBroken && reason.details["kind"] === "refused";
    this.#isBroken = wasThere || (this.#isBroken && !hasEnded);
    this.#drop(reason);
    if (!wasThere) this.#turn = (this.#turn + 1) % this.#addresses.length;
    this.#state = "waiting";
    this.#cancelTimer = this.#env.scheduler.after(
      waitMs,
      () => this.#connect(),
    );
    this.#failuresInRow += 1;
    this.#options.onDown(reason);
    if (hasEnded) this.#options.onEnded();
  }

  /** Ends the connection or the attempt; what was queued for it is lost. */
  #drop(reason: ProglogError): void {
    this.#cancelTimer();
    this.#attempt += 1;
    this.#state = "waiting";
    const pump = this.#pump;
    this.#pump = undefined;
    this.#queue.clear();
    pump?.destroy(reason);
  }

  /**
   * At once, to see whether the process has ended; not where connections break as
   * soon as they are made.
   */
  #lookMs(): number {
    const openMs = this.#env.clock.monotonicMs() - this.#openedMs;
    return openMs < this.#env.limits.backoffMaxMs ? this.#backoffMs() : 0;
  }

  /**
   * Grows once a round of the addresses. Half of it is chance, so that peers do
   * not come back all at once.
   */
  #backoffMs(): number {
    const { backoffFirstMs, backoffMaxMs } = this.#env.limits;
    const rounds = Math.floor(this.#failuresInRow / this.#addresses.length);
    return backoffMs(rounds, this.#env.random, {
      firstMs: backoffFirstMs,
      maxMs: backoffMaxMs,
      jitterFraction: 0.5,
    });
  }

  #noAnswer(): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot reach the peer at ${this.address}: no answer within ${this.#env.limits.connectTimeoutMs} ms`,
    );
  }

  #refused(reason: string): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot talk to the peer at ${this.address}: ${reason}`,
      { details: { refused: reason } },
    );
  }
}

function asProglogError(error: unknown): ProglogError {
  if (isProglogError(error)) return error;
  throw error;
}

const PING = encodeFrame("ping", EMPTY_BYTES);
const PONG = encodeFrame("pong", EMPTY_BYTES);

interface OutgoingWireOptions {
  readonly self: Self;
  readonly hello: Hello;
  /** Written before everything, where the listener tells protocols apart by it. */
  readonly preamble: Uint8Array;
  readonly queue: FrameQueue;
  readonly onWelcome: () => void;
  /** Either side does not want the other. */
  readonly onRefused: (reason: string) => void;
  /**
   * The peer knows of another living process under our id, and refuses whichever
   * came later.
   */
  readonly onDoubled: (reason: string) => void;
}

/**
 * The dialling end of a peer connection, without sockets: says hello, and once
 * welcome sends messages. Nothing but welcome, pings and pongs comes back: what
 * the peer has to say, it says on connections that it dials itself.
 */
class OutgoingWire implements Wire {
  readonly machine: Backlog = this;
  readonly #options: OutgoingWireOptions;
  readonly #reader = new FrameReader({ payloadMaxBytes: HELLO_MAX_BYTES });
  #state: "fresh" | "waiting" | "open" | "done" = "fresh";

  constructor(options: OutgoingWireOptions) {
    this.#options = options;
  }

  get queuedBytes(): number {
    return this.#state === "open" ? this.#options.queue.queuedBytes : 0;
  }

  /** Until the welcome, the lane has its own patience. */
  get answersPings(): boolean {
    return this.#state === "open";
  }

  get isDone(): boolean {
    return this.#state === "done";
  }

  receive(chunk: Uint8Array): void {
    try {
      this.#reader.push(chunk, (frame) => this.#take(frame));
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#refuse(error.message);
    }
  }

  takeOutput(): readonly Uint8Array[] {
    if (this.#state === "open") return this.#options.queue.take();
    if (this.#state !== "fresh") return [];
    this.#state = "waiting";
    const hello = encodeFrame("hello", encodeHello(this.#options.hello));
    return [this.#options.preamble, hello];
  }

  ping(): void {
    if (this.#state === "open") this.#options.queue.pushUrgent(PING);
  }

  drain(): void {
    this.#state = "done";
  }

  close(_reason: ProglogError): void {
    this.#state = "done";
  }

  #take(frame: Frame): void {
    switch (frame.kind) {
      case "welcome":
        return this.#welcome(frame.payload);
      case "refused":
        return this.#refuse(textOf(frame));
      case "doubled": {
        const reason = textOf(frame);
        this.#options.onDoubled(reason);
        return this.#refuse(reason);
      }
      case "ping":
        return this.#options.queue.pushUrgent(PONG);
      case "pong":
        if (frame.payload.length === 0) return;
        return this.#options.onDoubled(textOf(frame));
      default:
        throw new ProglogError(
          "corrupt",
          `Cannot continue: the peer sent a frame of kind ${frame.kind}`,
        );
    }
  }

  #welcome(payload: Uint8Array): void {
    if (this.#state !== "waiting") return;
    const { self, hello } = this.#options;
    const refusal = welcomeRefusal(decodeWelcome(payload), {
      self,
      to: hello.to,
    });
    if (refusal !== undefined) return this.#refuse(refusal);
    this.#state = "open";
    this.#options.onWelcome();
  }

  #refuse(reason: string): void {
    if (this.#state === "done") return;
    this.#state = "done";
    this.#options.onRefused(reason);
  }
}

function textOf({ payload }: Frame): string {
  return new TextDecoder().decode(payload);
}
