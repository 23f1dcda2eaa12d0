/**
 * One direction of a simulated TCP connection. Segments arrive in order, and
 * are retransmitted with exponential backoff while the peer is unreachable.
 */
import type { EventQueue } from "../world/event_queue.ts";
import type { TcpEnd } from "./tcp.ts";

/** Data, a FIN ("end") or an RST ("reset"). */
export type Segment = Uint8Array | "end" | "reset";

interface LaneOptions {
  readonly events: EventQueue;
  /** Reports whether a segment that is sent now would arrive. */
  readonly isOpen: () => boolean;
  readonly delayMs: () => number;
  /** Reports which process now has the receiver's address. */
  readonly findOwner: () => "same" | "other" | "none";
  readonly from: TcpEnd;
  readonly to: TcpEnd;
}

const RETRY_FIRST_MS = 200;
const RETRY_MAX_MS = 2_000;

/** The send queue of one end of a connection. */
export class TcpLane {
  readonly #options: LaneOptions;
  #queue: { readonly atMs: number; readonly segment: Segment }[] = [];
  #lastMs = 0;
  #retryMs = 0;
  #isArmed = false;
  #isDead = false;
  #queuedBytes = 0;

  constructor(options: LaneOptions) {
    this.#options = options;
  }

  /** The number of bytes that are sent but not yet delivered. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Queues a segment for delivery after a random delay. */
  send(segment: Segment): void {
    if (this.#isDead) return;
    const { events, delayMs } = this.#options;
    this.#lastMs = Math.max(this.#lastMs, events.nowMs + delayMs());
    this.#queue.push({ atMs: this.#lastMs, segment });
    if (segment instanceof Uint8Array) this.#queuedBytes += segment.length;
    this.#arm();
  }

  /** Discards all queued segments. */
  discard(): void {
    this.#queue = [];
    this.#queuedBytes = 0;
  }

  /** Discards all queued and future segments. */
  abort(): void {
    this.#isDead = true;
    this.discard();
  }

  /** Schedules the next delivery attempt, unless one is already scheduled. */
  #arm(): void {
    const [first] = this.#queue;
    if (this.#isArmed || first === undefined) return;
    const { events } = this.#options;
    this.#isArmed = true;
    const delayMs = Math.max(this.#retryMs, first.atMs - events.nowMs);
    events.after(delayMs, () => {
      this.#isArmed = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    if (this.#isDead) return;
    const { isOpen, events, findOwner, from } = this.#options;
    const owner = findOwner();
    if (owner === "none" && from.socket.destroyed) return this.abort();
    if (owner === "none" || !isOpen()) {
      this.#retryMs = this.#retryMs === 0
        ? RETRY_FIRST_MS
        : Math.min(RETRY_MAX_MS, 2 * this.#retryMs);
      return this.#arm();
    }
    if (owner === "other") return this.#reset();
    this.#retryMs = 0;
    while ((this.#queue[0]?.atMs ?? Infinity) <= events.nowMs) {
      const next = this.#queue.shift();
      if (next !== undefined) this.#arrive(next.segment);
    }
    this.#arm();
  }

  #arrive(segment: Segment): void {
    const { events, from, to } = this.#options;
    if (segment instanceof Uint8Array) {
      this.#queuedBytes -= segment.length;
      if (this.#queuedBytes === 0) {
        from.instance.run(() => from.socket.drained());
      }
    }
    const receive = () => to.instance.run(() => to.socket.receive(segment));
    if (segment instanceof Uint8Array) receive();
    // The runtime reports the end of a connection in a later turn than its data.
    else events.after(0, receive);
  }

  /**
   * Resets the connection because a different process now has the receiver's
   * address.
   */
  #reset(): void {
    const { from } = this.#options;
    this.abort();
    from.instance.run(() => from.socket.receive("reset"));
  }
}
