/**
 * Tracks the backup files that this node is serving. Its storage report tells the
 * leader, which then delays compaction (packs/packer.ts). The leases are in
 * memory, so a backup needs no write, and a new leader learns of it from a heartbeat.
 */
import type { Clock } from "../../env.ts";
import { HOUR_MS, SECOND_MS } from "../../timing/time.ts";

/** Maximum time for which backups delay compaction. */
export const COMPACTION_DELAY_MAX_MS: number = HOUR_MS;
/** The time for which a backup counts as running between two of its requests. */
const REQUEST_GAP_MAX_MS = 10 * SECOND_MS;

/** The lease of one request of a backup. */
interface Lease {
  readonly isNeeded: () => boolean;
  readonly expiresAtMs: number;
}

/** The requests of backups that have yet to read compacted logs on this node. */
export class BackupLeases {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #onAcquire: () => void;
  readonly #leases = new Set<Lease>();
  /** The backups whose next request is due, and the monotonic time at which they expire. */
  #expected = { count: 0, expiresAtMs: -Infinity };

  /** `onAcquire` is called for each new lease, of which the leader must learn at once. */
  constructor(clock: Pick<Clock, "monotonicMs">, onAcquire: () => void) {
    this.#clock = clock;
    this.#onAcquire = onAcquire;
  }

  /** Whether compaction could overtake a backup that this node serves. */
  get isActive(): boolean {
    const nowMs = this.#clock.monotonicMs();
    return this.#expectedCount > 0 ||
      this.#leases.values().some(({ isNeeded, expiresAtMs }) =>
        nowMs < expiresAtMs && isNeeded()
      );
  }

  /**
   * Acquires a lease for a request, which applies while `isNeeded` returns true. If it
   * is still needed when it is released, it lasts until the backup's next request.
   */
  acquire(request: "first" | "next", isNeeded: () => boolean): Disposable {
    const clock = this.#clock;
    const lease = {
      isNeeded,
      expiresAtMs: clock.monotonicMs() + COMPACTION_DELAY_MAX_MS,
    };
    this.#leases.add(lease);
    this.#onAcquire();
    if (request === "next" && this.#expectedCount > 0) {
      this.#expected.count -= 1;
    }
    return {
      [Symbol.dispose]: () => {
        this.#leases.delete(lease);
        if (!isNeeded()) return;
        const expiresAtMs = clock.monotonicMs() + REQUEST_GAP_MAX_MS;
        this.#expected = { count: this.#expectedCount + 1, expiresAtMs };
      },
    };
  }

  get #expectedCount(): number {
    const { count, expiresAtMs } = this.#expected;
    return this.#clock.monotonicMs() < expiresAtMs ? count : 0;
  }
}
