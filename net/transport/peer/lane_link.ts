/**
 * The outgoing connection to one peer for one lane (class of traffic). It
 * dials, exchanges the hello and welcome frames that identify both nodes, and
 * sends messages. It reconnects with exponential backoff. Sending never blocks,
 * and the queue is bounded.
 */
import type { Socket } from "node:net";
import { assert } from "../../../core/assert.ts";
import { backoffMs } from "../../../core/timing/backoff.ts";
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type { Clock, Random, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { SocketPump } from "../socket_pump.ts";
import {
  decodeWelcome,
  encodeHello,
  type Hello,
  type LocalNode,
  validateWelcome,
} from "./hello.ts";
import { HELLO_MAX_BYTES, type Lane, type LinkLimits } from "./link_limits.ts";
import { FrameQueue, type SendOutcome } from "./frame_queue.ts";
import {
  encodeFrame,
  type Frame,
  FrameReader,
  SHUTDOWN_PAYLOAD,
} from "./peer_frame.ts";
import type { OutputState, WireProtocol } from "../types.ts";

/** The frame that announces this node's shutdown. */
const SHUTDOWN_FRAME = encodeFrame("ping", Uint8Array.of(SHUTDOWN_PAYLOAD));

/** The dependencies that all lanes of a node share. */
export interface LaneEnvironment {
  readonly self: LocalNode;
  /**
   * Called when a peer reports that another live process uses this node's ID.
   */
  readonly onDuplicateId: (reason: string) => void;
  /**
   * Connects to "host:port", including the TLS handshake. Rejects with a
   * `ProglogError`.
   */
  readonly dial: (address: string) => Promise<Socket>;
  /** Returns a text that identifies the certificates of both ends of a dialled socket. */
  readonly identifyCertificates?: (socket: Socket) => string | undefined;
  /**
   * Bytes to send before the hello, by which a listener without TLS detects the
   * protocol.
   */
  readonly preamble: Uint8Array;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly limits: LinkLimits;
}

/** The peer, lane and callbacks of one `LaneLink`. */
export interface LaneOptions {
  readonly peerId: string;
  readonly lane: Lane;
  /**
   * The candidate addresses of the peer, most likely first. Must not be empty.
   */
  readonly addresses: readonly string[];
  /** Called when the handshake has completed. */
  readonly onUp: () => void;
  /** Called when the connection, or an attempt to connect, has failed. */
  readonly onDown: (reason: ProglogError) => void;
  /**
   * Called when the peer's address refuses connections after a connection was
   * lost, which suggests that its process has exited.
   */
  readonly onPeerExited: () => void;
}

/**
 * The state of a lane. While "waiting" for the next attempt, messages are
 * dropped.
 */
export type LaneState = "connecting" | "open" | "waiting" | "stopped";

/** Maintains one outgoing connection. It starts to dial when it is created. */
export class LaneLink {
  readonly #env: LaneEnvironment;
  readonly #options: LaneOptions;
  readonly #queue: FrameQueue;
  #addresses: readonly string[];
  /** The index of the current address. */
  #addressIndex = 0;
  #state: LaneState = "waiting";
  /**
   * A counter of connection attempts, used to ignore callbacks from earlier
   * ones.
   */
  #attempt = 0;
  #consecutiveFailures = 0;
  #openedAtMs = 0;
  /**
   * Whether a connection was lost, and neither a reconnect nor `onPeerExited`
   * has followed yet.
   */
  #hasLostConnection = false;
  #pump: SocketPump | undefined;
  #certificates: string | undefined;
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

  /** Notifies the peer that this node is shutting down, if the lane is open. */
  leave(): void {
    if (this.#state !== "open") return;
    this.#queue.pushUrgent(SHUTDOWN_FRAME);
    this.#pump?.wake();
  }

  /** The address that is in use or is dialled next. */
  get address(): string {
    const address =
      this.#addresses[this.#addressIndex % this.#addresses.length];
    assert(address !== undefined, "A peer must have at least one address");
    return address;
  }

  get state(): LaneState {
    return this.#state;
  }

  /** Identifies the certificates of the latest connection; undefined without TLS. */
  get certificates(): string | undefined {
    return this.#certificates;
  }

  /** The number of bytes that wait to be written. */
  get queuedBytes(): number {
    return this.#queue.queuedBytes;
  }

  /**
   * Queues a message. It is dropped if the lane is down or the queue is full.
   */
  send(pieces: readonly Uint8Array[]): SendOutcome {
    if (this.#state === "waiting" || this.#state === "stopped") {
      return "dropped";
    }
    const outcome = this.#queue.push(pieces);
    if (this.#state === "open") this.#pump?.wake();
    return outcome;
  }

  /**
   * Replaces the candidate addresses. An open connection is kept if its address
   * is still among them.
   */
  setAddresses(addresses: readonly string[]): void {
    const { address } = this;
    this.#addresses = addresses;
    const index = addresses.indexOf(address);
    this.#addressIndex = Math.max(0, index);
    if (this.#state !== "open" || index < 0) this.#redial();
  }

  /**
   * Replaces the candidate addresses and switches to the first, which the peer
   * itself has announced.
   */
  moveTo(addresses: readonly string[]): void {
    const { address } = this;
    this.#addresses = addresses;
    this.#addressIndex = 0;
    if (this.#state !== "open" || address !== this.address) this.#redial();
  }

  #redial(): void {
    this.#addressIndex = 0;
    this.#consecutiveFailures = 0;
    const reason = new ProglogError(
      "unavailable",
      `The peer has moved to ${this.address}`,
    );
    if (this.#state !== "waiting") this.#drop(reason);
    this.retryNow();
  }

  /**
   * Skips the remaining backoff. Call it when the peer is known to be reachable
   * again.
   */
  retryNow(): void {
    if (this.#state !== "waiting") return;
    this.#cancelTimer();
    this.#connect();
  }

  /** Drops a connection that is known to be dead, and schedules a reconnect. */
  disconnect(reason: ProglogError): void {
    if (this.#state === "open" || this.#state === "connecting") {
      this.#onFailed(reason);
    }
  }

  /**
   * Replaces the connection with a new one, and queues messages meanwhile. Those that
   * are in flight may be lost. `onDown` is called only if the new connection fails.
   */
  renew(): void {
    if (this.#state === "stopped") return;
    this.#hasLostConnection ||= this.#state === "open";
    this.#drop(
      new ProglogError("unavailable", "The certificates have changed"),
    );
    this.#connect();
  }

  /** Closes the connection and stops reconnecting. */
  stop(): void {
    this.#drop(
      new ProglogError("unavailable", "The link is no longer needed"),
    );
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
      () => this.#onFailed(this.#timeoutError()),
    );
    dial(this.address).then(
      (socket) => this.#onDialled(socket, attempt),
      (error) => {
        if (attempt !== this.#attempt) return;
        this.#onFailed(asProglogError(error));
      },
    );
  }

  #onDialled(socket: Socket, attempt: number): void {
    if (attempt !== this.#attempt) {
      socket.on("error", () => undefined);
      socket.destroy();
      return;
    }
    const { clock, scheduler, limits, identifyCertificates } = this.#env;
    this.#certificates = identifyCertificates?.(socket);
    this.#pump = new SocketPump({
      socket,
      open: () => this.#createProtocol(attempt),
      clock,
      scheduler,
      limits: limits.pump[this.#options.lane],
      onClosed: (reason) => {
        if (attempt === this.#attempt) this.#onFailed(reason);
      },
    });
  }

  #createProtocol(attempt: number): OutgoingProtocol {
    const { self, preamble, onDuplicateId } = this.#env;
    const { lane, peerId } = this.#options;
    const clusterId = self.clusterId();
    return new OutgoingProtocol({
      self,
      hello: {
        lane,
        clusterId,
        from: self.id,
        to: peerId,
        processId: self.processId,
        address: self.address(),
      },
      preamble,
      queue: this.#queue,
      onDuplicateId,
      onWelcome: () => {
        if (attempt === this.#attempt) this.#onOpened();
      },
      onRejected: (reason) => {
        if (attempt === this.#attempt) {
          this.#onFailed(this.#rejectedError(reason));
        }
      },
    });
  }

  #onOpened(): void {
    this.#cancelTimer();
    this.#state = "open";
    this.#consecutiveFailures = 0;
    this.#openedAtMs = this.#env.clock.monotonicMs();
    this.#hasLostConnection = false;
    this.#pump?.wake();
    this.#options.onUp();
  }

  #onFailed(reason: ProglogError): void {
    // A peer that was connected is most likely to return at the same address.
    const wasOpen = this.#state === "open";
    const waitMs = wasOpen
      ? this.#computeRedialDelayMs()
      : this.#computeBackoffMs();
    const hasExited = this.#hasLostConnection &&
      reason.details["kind"] === "refused";
    this.#hasLostConnection = wasOpen ||
      (this.#hasLostConnection && !hasExited);
    this.#drop(reason);
    if (!wasOpen) {
      this.#addressIndex = (this.#addressIndex + 1) % this.#addresses.length;
    }
    this.#state = "waiting";
    this.#cancelTimer = this.#env.scheduler.after(
      waitMs,
      () => this.#connect(),
    );
    this.#consecutiveFailures += 1;
    this.#options.onDown(reason);
    if (hasExited) this.#options.onPeerExited();
  }

  /**
   * Ends the current connection or attempt, and discards the queued messages.
   */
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
   * Returns the delay before reconnecting after a lost connection. It is
   * normally 0, so that a peer's exit is detected quickly. After a short-lived
   * connection, the usual backoff applies.
   */
  #computeRedialDelayMs(): number {
    const openDurationMs = this.#env.clock.monotonicMs() - this.#openedAtMs;
    return openDurationMs < this.#env.limits.backoffMaxMs
      ? this.#computeBackoffMs()
      : 0;
  }

  /**
   * Returns the backoff, which doubles after each pass through the addresses.
   * Jitter keeps peers from reconnecting all at once.
   */
  #computeBackoffMs(): number {
    const { backoffInitialMs, backoffMaxMs } = this.#env.limits;
    const rounds = Math.floor(
      this.#consecutiveFailures / this.#addresses.length,
    );
    return backoffMs(rounds, this.#env.random, {
      initialMs: backoffInitialMs,
      maxMs: backoffMaxMs,
      jitterFraction: 0.5,
    });
  }

  #timeoutError(): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot reach the peer at ${this.address}: no response within ${this.#env.limits.connectTimeoutMs} ms`,
    );
  }

  #rejectedError(reason: string): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot connect to the peer at ${this.address}: ${reason}`,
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

interface OutgoingProtocolOptions {
  readonly self: LocalNode;
  readonly hello: Hello;
  /** Bytes to send before the hello. */
  readonly preamble: Uint8Array;
  readonly queue: FrameQueue;
  readonly onWelcome: () => void;
  /** Called when either side rejects the other. */
  readonly onRejected: (reason: string) => void;
  /**
   * Called when the peer reports another live process with this node's ID. The
   * peer rejects whichever process connected later.
   */
  readonly onDuplicateId: (reason: string) => void;
}

/**
 * The dialling side of the peer protocol, without I/O. It sends the hello and,
 * after the welcome, the queued messages. It receives only handshake and
 * keepalive frames, because the peer sends its messages on connections that it
 * dials itself.
 */
class OutgoingProtocol implements WireProtocol {
  readonly session: OutputState = this;
  readonly #options: OutgoingProtocolOptions;
  readonly #reader = new FrameReader({ payloadMaxBytes: HELLO_MAX_BYTES });
  #state: "initial" | "awaiting_welcome" | "open" | "done" = "initial";

  constructor(options: OutgoingProtocolOptions) {
    this.#options = options;
  }

  get queuedBytes(): number {
    return this.#state === "open" ? this.#options.queue.queuedBytes : 0;
  }

  /**
   * Whether keepalive pings are in use, which is only after the welcome. Until
   * then, the lane's connect timeout detects a dead peer.
   */
  get supportsPings(): boolean {
    return this.#state === "open";
  }

  get isDone(): boolean {
    return this.#state === "done";
  }

  receive(chunk: Uint8Array): void {
    try {
      this.#reader.push(chunk, (frame) => this.#handleFrame(frame));
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#reject(error.message);
    }
  }

  takeOutput(): readonly Uint8Array[] {
    if (this.#state === "open") return this.#options.queue.take();
    if (this.#state !== "initial") return [];
    this.#state = "awaiting_welcome";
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

  #handleFrame(frame: Frame): void {
    switch (frame.kind) {
      case "welcome":
        return this.#handleWelcome(frame.payload);
      case "refused":
        return this.#reject(decodeText(frame));
      case "doubled": {
        const reason = decodeText(frame);
        this.#options.onDuplicateId(reason);
        return this.#reject(reason);
      }
      case "ping":
        return this.#options.queue.pushUrgent(PONG);
      case "pong":
        if (frame.payload.length === 0) return;
        return this.#options.onDuplicateId(decodeText(frame));
      default:
        throw new ProglogError(
          "corrupt",
          `Unexpected ${frame.kind} frame from the peer`,
        );
    }
  }

  #handleWelcome(payload: Uint8Array): void {
    if (this.#state !== "awaiting_welcome") return;
    const { self, hello } = this.#options;
    const reason = validateWelcome(decodeWelcome(payload), {
      self,
      to: hello.to,
    });
    if (reason !== undefined) return this.#reject(reason);
    this.#state = "open";
    this.#options.onWelcome();
  }

  #reject(reason: string): void {
    if (this.#state === "done") return;
    this.#state = "done";
    this.#options.onRejected(reason);
  }
}

function decodeText({ payload }: Frame): string {
  return new TextDecoder().decode(payload);
}
