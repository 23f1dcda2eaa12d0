/** The model of jobs that several clients enqueue with idempotency keys. */
import { fail } from "../../world/fail.ts";

/** Checks that all requests for a job get one offset, and that at most one is applied. */
export class EnqueueModel {
  readonly #offsets = new Map<string, number>();
  readonly #applied = new Set<string>();

  /** The number of jobs that have been acknowledged. */
  get jobCount(): number {
    return this.#offsets.size;
  }

  /** Adds an acknowledged request. */
  record(id: string, offset: number, duplicate: boolean): void {
    if (
      (this.#offsets.get(id) ?? offset) !== offset ||
      (!duplicate && this.#applied.has(id))
    ) {
      fail(
        `Job ${id} was enqueued at offsets ${
          this.#offsets.get(id)
        } and ${offset}`,
      );
    }
    this.#offsets.set(id, offset);
    if (!duplicate) this.#applied.add(id);
  }

  /** Checks the IDs of all records in the log, including that of an acknowledged job. */
  checkLog(ids: readonly string[], acknowledgedId: string): void {
    if (new Set(ids).size < ids.length) fail(`A job is stored twice: ${ids}`);
    if (!ids.includes(acknowledgedId)) {
      fail(`Job ${acknowledgedId} was acknowledged but is not stored`);
    }
  }
}
