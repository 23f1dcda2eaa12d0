/**
 * Applies exponential backoff to pack jobs that fail after they have uploaded
 * packs, because each such attempt costs a full job. A job that fails earlier,
 * as in an outage, is cheap to retry, and has only the backoff of any failed
 * task. Each kind of job has its own delay, so that the other kinds continue.
 */
import { backoffMs } from "../../timing/backoff.ts";
import type { ProglogError } from "../../errors.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { ReplicaOptions } from "../types.ts";
import type { PackJobReason } from "./types.ts";

/** The longest delay, in election timeouts. */
const DELAY_ELECTION_TIMEOUTS_MAX = 600;
/** The longest delay while a disk is short of space. */
const URGENT_DELAY_ELECTION_TIMEOUTS_MAX = 60;

/** The consecutive costly failures of one kind of job. */
interface Failures {
  readonly count: number;
  readonly error: ProglogError;
  /** The monotonic time of the last failure, and the delay after it. */
  readonly atMs: number;
  readonly delayMs: number;
}

/** The backoff of a leader's jobs. */
export class PackJobBackoff {
  readonly #options: ReplicaOptions;
  readonly #failures = new Map<PackJobReason, Failures>();

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  /** Records that a job has failed after it uploaded packs. */
  recordFailure(reason: PackJobReason, error: ProglogError): void {
    const { clock, random } = this.#options;
    const timeoutMs = getElectionTimeoutMs(this.#options);
    const count = this.#failures.get(reason)?.count ?? 0;
    const delayMs = backoffMs(count, random, {
      initialMs: timeoutMs / 4,
      maxMs: DELAY_ELECTION_TIMEOUTS_MAX * timeoutMs,
      jitterFraction: 0,
    });
    const atMs = clock.monotonicMs();
    this.#failures.set(reason, { count: count + 1, error, atMs, delayMs });
  }

  /** Records that a job has succeeded. */
  recordSuccess(reason: PackJobReason): void {
    this.#failures.delete(reason);
  }

  /** Ends all delays. */
  clear(): void {
    this.#failures.clear();
  }

  /** Returns the last error of a kind of job, if that kind must still wait. */
  findError(
    reason: PackJobReason,
    { isSpaceShort }: { readonly isSpaceShort: boolean },
  ): ProglogError | undefined {
    const failures = this.#failures.get(reason);
    if (failures === undefined) return undefined;
    const urgentMs = URGENT_DELAY_ELECTION_TIMEOUTS_MAX *
      getElectionTimeoutMs(this.#options);
    const delayMs = Math.min(
      failures.delayMs,
      isSpaceShort ? urgentMs : Infinity,
    );
    const elapsedMs = this.#options.clock.monotonicMs() - failures.atMs;
    return elapsedMs < delayMs ? failures.error : undefined;
  }
}
