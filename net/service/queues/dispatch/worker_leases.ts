/**
 * Tracks the workers of a queue and their leases on the leader. A worker
 * expires when it has sent no request for the lease duration and has no poll
 * open. A job delivered by a poll also has its own lease, which the worker must
 * extend. A worker is idle when it has had no call and no such lease for a moment.
 */
import type { Clock, Scheduler } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { WorkerLink } from "../worker_link.ts";

/**
 * Grace period in which a worker with a broken connection can reconnect and
 * keep its jobs.
 */
const RECONNECT_GRACE_MS = 200;
/** The time after which a worker is idle. One that polls in a loop never is. */
const IDLE_MS = 1_000;

/** The dependencies of `WorkerLeases`. */
export interface WorkerLeasesOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Called when a worker has expired and is removed. */
  readonly onWorkerExpired: (name: string, reason: string) => void;
  /** Called once when a worker has become idle. It keeps its lease. */
  readonly onWorkerIdle: (name: string) => void;
  /** Called when the leases of polled jobs have ended. */
  readonly onJobsExpired: (
    name: string,
    offsets: number[],
    reason: string,
  ) => void;
}

/** A registered worker and its leases. */
interface Worker {
  readonly name: string;
  leaseMs: number;
  /** When the worker expires, on the monotonic clock. */
  expiresAtMs: number;
  /** When it becomes idle unless it has a call or a job, or Infinity if it has been reported. */
  idleAtMs: number;
  link: WorkerLink | undefined;
  /** When the lease of each polled job ends, by offset. */
  readonly jobExpiries: Map<number, number>;
  cancelTimer: () => void;
}

/** The registered workers of one queue. */
export class WorkerLeases {
  readonly #options: WorkerLeasesOptions;
  readonly #workers = new Map<string, Worker>();
  /** The order in which the streams of workers were opened. */
  readonly #streamNumbers = new WeakMap<WorkerLink, number>();
  #streamCount = 0;
  #hasHadWorker = false;

  constructor(options: WorkerLeasesOptions) {
    this.#options = options;
  }

  /** The number of workers. */
  get size(): number {
    return this.#workers.size;
  }

  /** Whether any worker has registered since the queue was opened. */
  get hasHadWorker(): boolean {
    return this.#hasHadWorker;
  }

  /**
   * Returns a worker's lease duration, or undefined if it is not registered.
   */
  getLeaseMs(name: string): number | undefined {
    return this.#workers.get(name)?.leaseMs;
  }

  /** Returns a worker's open call, if it has one. */
  getLink(name: string): WorkerLink | undefined {
    return this.#workers.get(name)?.link;
  }

  /** Returns all open calls. */
  links(): WorkerLink[] {
    return [...this.#workers.values()].flatMap(({ link }) => link ?? []);
  }

  /** Records that a stream is newer than all earlier ones. Call it before its join waits. */
  streamOpened(link: WorkerLink): void {
    this.#streamNumbers.set(link, ++this.#streamCount);
  }

  /**
   * Throws `unavailable` if the worker has reconnected while the join of `link`
   * was waiting for a scan.
   */
  checkNotSuperseded(name: string, link: WorkerLink): void {
    const current = this.getLink(name);
    const currentNumber = (current && this.#streamNumbers.get(current)) ?? 0;
    if (currentNumber <= (this.#streamNumbers.get(link) ?? Infinity)) return;
    throw new ProglogError("unavailable", `Worker "${name}" has reconnected`);
  }

  /**
   * Adds a worker or renews its lease. A new call replaces and ends the
   * worker's previous one.
   */
  register(
    name: string,
    { leaseMs, link }: Pick<Worker, "leaseMs" | "link">,
  ): void {
    const worker: Worker = this.#workers.get(name) ??
      {
        name,
        leaseMs,
        expiresAtMs: 0,
        idleAtMs: 0,
        link,
        jobExpiries: new Map(),
        cancelTimer: () => undefined,
      };
    const previous = worker.link;
    worker.link = link ?? previous;
    worker.leaseMs = leaseMs;
    if (link?.kind === "stream") worker.jobExpiries.clear();
    this.#workers.set(name, worker);
    this.#hasHadWorker = true;
    this.renew(name);
    this.restartIdleTimer(name);
    if (previous !== worker.link) previous?.end(replacedError(name));
  }

  /** Renews the lease of a worker, but not those of its polled jobs. */
  renew(name: string): void {
    const worker = this.#workers.get(name);
    if (worker !== undefined) worker.expiresAtMs = this.#nowMs + worker.leaseMs;
  }

  /** Starts or extends the leases of jobs, unless the worker has a stream. */
  extend(name: string, offsets: readonly number[]): void {
    const worker = this.#workers.get(name);
    if (worker === undefined || worker.link?.kind === "stream") return;
    const expiresAtMs = this.#nowMs + worker.leaseMs;
    for (const offset of offsets) worker.jobExpiries.set(offset, expiresAtMs);
  }

  /** Ends the lease of a job that the worker no longer holds. */
  release(name: string, offset: number): void {
    const worker = this.#workers.get(name);
    if (worker?.jobExpiries.delete(offset) && worker.jobExpiries.size === 0) {
      this.restartIdleTimer(name);
    }
  }

  /** Starts the time after which a worker is idle. Call it when its last job has ended. */
  restartIdleTimer(name: string): void {
    const worker = this.#workers.get(name);
    if (worker === undefined) return;
    worker.idleAtMs = this.#nowMs + IDLE_MS;
    this.#scheduleExpiryCheck(worker);
  }

  /**
   * Records the end of a worker's call. After a broken connection the worker
   * expires sooner.
   */
  unlink(name: string, endReason: "broken" | "unknown"): void {
    const worker = this.#workers.get(name);
    if (worker === undefined) return;
    if (worker.link?.kind === "poll") this.renew(name);
    worker.link = undefined;
    worker.idleAtMs = this.#nowMs + IDLE_MS;
    if (endReason === "broken") {
      worker.expiresAtMs = this.#nowMs + RECONNECT_GRACE_MS;
    }
    this.#scheduleExpiryCheck(worker);
  }

  /** Removes a worker without notifying it. */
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

  /**
   * Sets the timer for the earliest deadline. Renewals only postpone deadlines,
   * so they need not reset it.
   */
  #scheduleExpiryCheck(worker: Worker): void {
    const isPolling = worker.link?.kind === "poll";
    let nextDeadlineMs = isPolling
      ? this.#nowMs + worker.leaseMs
      : Math.min(worker.expiresAtMs, getIdleTimeMs(worker));
    for (const expiresAtMs of worker.jobExpiries.values()) {
      nextDeadlineMs = Math.min(nextDeadlineMs, expiresAtMs);
    }
    worker.cancelTimer();
    worker.cancelTimer = this.#options.scheduler.after(
      Math.max(0, nextDeadlineMs - this.#nowMs),
      () => this.#checkExpiry(worker),
    );
  }

  #checkExpiry(worker: Worker): void {
    const { name, leaseMs, link, jobExpiries } = worker;
    const nowMs = this.#nowMs;
    if (link?.kind !== "poll" && worker.expiresAtMs <= nowMs) {
      this.remove(name);
      const reason = `worker ${name} ended, or was silent for ${leaseMs} ms`;
      this.#options.onWorkerExpired(name, reason);
      return link?.end(expiredError(worker));
    }
    const expired = [...jobExpiries].flatMap(([offset, atMs]) =>
      atMs <= nowMs ? offset : []
    );
    for (const offset of expired) jobExpiries.delete(offset);
    const isIdle = getIdleTimeMs(worker) <= nowMs;
    if (isIdle) worker.idleAtMs = Infinity;
    this.#scheduleExpiryCheck(worker);
    if (expired.length > 0) {
      const reason = `worker ${name} did not extend its lease of ${leaseMs} ms`;
      this.#options.onJobsExpired(name, expired, reason);
    }
    if (isIdle) this.#options.onWorkerIdle(name);
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

function getIdleTimeMs({ link, jobExpiries, idleAtMs }: Worker): number {
  return link === undefined && jobExpiries.size === 0 ? idleAtMs : Infinity;
}

function replacedError(name: string): ProglogError {
  const message = `Worker ${name} connected again`;
  return new ProglogError("fenced", message, { details: { worker: name } });
}

function expiredError({ name, leaseMs }: Worker): ProglogError {
  return new ProglogError(
    "unavailable",
    `Worker ${name} sent nothing for ${leaseMs} ms`,
  );
}
