/**
 * Keeps the workers of a queue in the replicated state, so that the next leader waits for
 * those that may hold jobs (takeover.ts).
 *
 * Invariant: a worker receives a job only while it is registered with its full lease, and
 * no change to its registration is in flight.
 */
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { QUEUE_LEASE_MIN_MS } from "../../../../core/limits.ts";

/** A change of the registered workers. */
export type RegistryCommand =
  | { readonly kind: "join"; readonly worker: string; readonly leaseMs: number }
  | { readonly kind: "leave"; readonly worker: string };

/** The dependencies of a `WorkerRegistry`. */
export interface WorkerRegistryOptions {
  readonly state: QueueState;
  /** Commits a command. */
  readonly execute: (command: RegistryCommand) => Promise<void>;
  /** Called when a call of `markIdle` or `remove` is committed. */
  readonly onChanged: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/** The registered workers of one queue. */
export class WorkerRegistry {
  readonly #options: WorkerRegistryOptions;
  /** The number of calls of `markIdle` and `remove` that are not committed yet, by worker. */
  readonly #pendingCounts = new Map<string, number>();

  constructor(options: WorkerRegistryOptions) {
    this.#options = options;
  }

  /** Reports whether a worker is registered with this lease, and no change is in flight. */
  has(name: string, leaseMs: number): boolean {
    return this.#options.state.workers.get(name) === leaseMs &&
      !this.#pendingCounts.has(name);
  }

  /** Resolves when a worker is registered with a lease. */
  async add(name: string, leaseMs: number): Promise<void> {
    while (!this.has(name, leaseMs)) {
      await this.#options.execute({ kind: "join", worker: name, leaseMs });
    }
  }

  /**
   * Starts to shorten the registered lease of a worker that holds no job, so that the next
   * leader does not wait for it. It stays registered, because that keeps the queue in use.
   */
  markIdle(name: string): void {
    const leaseMs = QUEUE_LEASE_MIN_MS;
    if ((this.#options.state.workers.get(name) ?? 0) <= leaseMs) return;
    this.#change({ kind: "join", worker: name, leaseMs });
  }

  /** Starts to remove a worker. */
  remove(name: string): void {
    this.#change({ kind: "leave", worker: name });
  }

  #change(command: RegistryCommand): void {
    const { execute, onChanged, onFailure } = this.#options;
    this.#countPending(command.worker, 1);
    execute(command)
      .finally(() => this.#countPending(command.worker, -1))
      .then(onChanged)
      .catch(onFailure);
  }

  #countPending(name: string, change: number): void {
    const count = (this.#pendingCounts.get(name) ?? 0) + change;
    if (count === 0) this.#pendingCounts.delete(name);
    else this.#pendingCounts.set(name, count);
  }
}
