/**
 * The workers of a queue at the leader, and their leases. A worker expires when it has
 * made no request for a lease and has no poll open. A job that was handed out by a
 * poll also expires on its own, unless the worker extends it.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { WorkerLink } from "./worker_link.ts";

/** How long a worker whose connection broke has to come back with its jobs. */
const RECLAIM_MS = 200;

export interface WorkerLeasesParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Called when a worker has expired and is removed. */
  readonly onWorkerExpired: (name: string, reason: string) => void;
  /** Called when the leases of polled jobs have ended. */
  readonly onJobsExpired: (
    name: string,
    offsets: number[],
    reason: string,
  ) => void;
}

interface Worker {
  readonly name: string;
  leaseMs: number;
  /** When it expires, on the monotonic clock. */
  expiresMs: number;
  link: WorkerLink | undefined;
  /** When the lease of each polled job ends, by offset. */
  readonly jobs: Map<number, number>;
  cancelTimer: () => void;
}

export class WorkerLeases {
  readonly #parts: WorkerLeasesParts;
  readonly #workers = new Map<string, Worker>();
  #hasHadWorker = false;

  constructor(parts: WorkerLeasesParts) {
    this.#parts = parts;
  }

  get size(): number {
    return this.#workers.size;
  }

  get hasHadWorker(): boolean {
    return this.#hasHadWorker;
  }

  /** Returns a worker's lease; undefined if it is not registered. */
  leaseOf(name: string): number | undefined {
    return this.#workers.get(name)?.leaseMs;
  }

  /** Returns a worker's open call, if it has one. */
  linkOf(name: string): WorkerLink | undefined {
    return this.#workers.get(name)?.link;
  }

  /** Returns all open calls. */
  links(): WorkerLink[] {
    return [...this.#workers.values()].flatMap(({ link }) => link ?? []);
  }

  /** Adds a worker or renews it. A new link ends the worker's previous one. */
  register(
    name: string,
    { leaseMs, link }: Pick<Worker, "leaseMs" | "link">,
  ): void {
    const worker: Worker = this.#workers.get(name) ??
      {
        name,
        leaseMs,
        expiresMs: 0,
        link,
        jobs: new Map(),
        cancelTimer: () => undefined,
      };
    const previous = worker.link;
    worker.link = link ?? previous;
    worker.leaseMs = leaseMs;
    if (link?.kind === "stream") worker.jobs.clear();
    this.#workers.set(name, worker);
    this.#hasHadWorker = true;
    this.heard(name);
    this.#watch(worker);
    if (previous !== worker.link) previous?.end(replaced(name));
  }

  /** Renews the lease of a worker, but not those of its polled jobs. */
  heard(name: string): void {
    const worker = this.#workers.get(name);
    if (worker !== undefined) worker.expiresMs = this.#nowMs + worker.leaseMs;
  }

  /** Starts or extends the leases of jobs, unless the worker has a stream. */
  extend(name: string, offsets: readonly number[]): void {
    const worker = this.#workers.get(name);
    if (worker === undefined || worker.link?.kind === "stream") return;
    const expiresMs = this.#nowMs + worker.leaseMs;
    for (const offset of offsets) worker.jobs.set(offset, expiresMs);
  }

  /** Ends the lease of a job that the worker no longer holds. */
  release(name: string, offset: number): void {
    this.#workers.get(name)?.jobs.delete(offset);
  }

  /** Records the end of a worker's call. After a broken one it expires sooner. */
  unlink(name: string, how: "broken" | "unknown"): void {
    const worker = this.#workers.get(name);
    if (worker === undefined) return;
    if (worker.link?.kind === "poll") this.heard(name);
    worker.link = undefined;
    if (how === "broken") worker.expiresMs = this.#nowMs + RECLAIM_MS;
    this.#watch(worker);
  }

  remove(name: string): void {
    this.#workers.get(name)?.cancelTimer();
    this.#workers.delete(name);
  }

  /** Ends all calls and timers. */
  stop(reason: ProglogError): void {
    const links = this.links();
    for (const name of this.#workers.keys()) this.remove(name);
    for (const link of links) link.end(reason);
  }

  /** Sets the timer. Renewals only move deadlines back, so they need not reset it. */
  #watch(worker: Worker): void {
    const isPolling = worker.link?.kind === "poll";
    let nextMs = isPolling ? this.#nowMs + worker.leaseMs : worker.expiresMs;
    for (const expiresMs of worker.jobs.values()) {
      nextMs = Math.min(nextMs, expiresMs);
    }
    worker.cancelTimer();
    worker.cancelTimer = this.#parts.scheduler.after(
      Math.max(0, nextMs - this.#nowMs),
      () => this.#check(worker),
    );
  }

  #check(worker: Worker): void {
    const { name, leaseMs, link, jobs } = worker;
    const nowMs = this.#nowMs;
    if (link?.kind !== "poll" && worker.expiresMs <= nowMs) {
      this.remove(name);
      const reason = `worker ${name} ended, or was silent for ${leaseMs} ms`;
      this.#parts.onWorkerExpired(name, reason);
      return link?.end(silent(worker));
    }
    const expired = [...jobs].flatMap(([offset, atMs]) =>
      atMs <= nowMs ? offset : []
    );
    for (const offset of expired) jobs.delete(offset);
    this.#watch(worker);
    if (expired.length === 0) return;
    const reason = `worker ${name} did not extend its lease of ${leaseMs} ms`;
    this.#parts.onJobsExpired(name, expired, reason);
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs();
  }
}

function replaced(name: string): ProglogError {
  const message = `Worker ${name} connected again`;
  return new ProglogError("fenced", message, { details: { worker: name } });
}

function silent({ name, leaseMs }: Worker): ProglogError {
  return new ProglogError(
    "unavailable",
    `Worker ${name} sent nothing for ${leaseMs} ms`,
  );
}
