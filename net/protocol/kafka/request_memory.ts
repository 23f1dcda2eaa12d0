/**
 * Shares the memory for requests among connections. Waiting subjects are served
 * round-robin. A reservation covers a whole request, so its holder never waits for
 * more memory, and connections cannot deadlock.
 */
import { FairQueue } from "../../../core/collections/fair_queue.ts";

/** A claim on the memory of one request. */
export interface Reservation {
  readonly bytes: number;
  /** Whether the memory may be used. */
  readonly isGranted: boolean;
  /** Returns the memory, or stops waiting for it. Later calls have no effect. */
  release(): void;
}

interface Claim extends Reservation {
  isGranted: boolean;
  /** Set if the claim has had to wait. */
  waiter?: Waiter;
}

/** The requester of a reservation that may have to wait. */
export interface Waiter {
  readonly subject: string;
  readonly onGranted: () => void;
}

/**
 * A pool of memory. It grants a reservation of any size while it is below its
 * limit, so it exceeds the limit by at most one reservation.
 */
export class RequestMemory {
  readonly #limitBytes: number;
  /** The waiting claims by subject. Each connection has at most one. */
  readonly #waiters = new FairQueue<Claim>();
  #heldBytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The total size of the granted reservations. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Whether more than half of the memory is in use. */
  get isUnderPressure(): boolean {
    return this.#heldBytes > this.#limitBytes / 2;
  }

  /** Whether a new reservation would have to wait. */
  get isExhausted(): boolean {
    return this.#heldBytes >= this.#limitBytes;
  }

  /** Whether a reservation is waiting. */
  get hasWaiters(): boolean {
    return !this.#waiters.isEmpty;
  }

  /** Reserves memory. If the reservation must wait, `onGranted` is called later. */
  reserve(bytes: number, waiter: Waiter): Reservation {
    if (!this.isExhausted) return this.take(bytes);
    const claim = this.#createClaim(bytes);
    claim.waiter = waiter;
    this.#waiters.push(waiter.subject, claim);
    return claim;
  }

  /** Reserves memory immediately, for bytes that have already been read. */
  take(bytes: number): Reservation {
    const claim = this.#createClaim(bytes);
    this.#grant(claim);
    return claim;
  }

  #createClaim(bytes: number): Claim {
    const claim: Claim = {
      bytes,
      isGranted: false,
      release: () => this.#release(claim),
    };
    return claim;
  }

  #grant(claim: Claim): void {
    claim.isGranted = true;
    this.#heldBytes += claim.bytes;
  }

  #release(claim: Claim): void {
    if (!claim.isGranted) {
      if (claim.waiter) this.#waiters.delete(claim.waiter.subject, claim);
      return;
    }
    claim.isGranted = false;
    this.#heldBytes -= claim.bytes;
    while (this.hasWaiters && !this.isExhausted) {
      const next = this.#waiters.shift()!;
      this.#grant(next);
      // The caller may be in the middle of changing its own state.
      queueMicrotask(next.waiter!.onGranted);
    }
  }
}
