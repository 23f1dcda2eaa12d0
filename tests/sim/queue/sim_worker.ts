/**
 * A worker of the queue simulator. It follows the client's protocol, and can
 * crash, hang and lose responses.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { LeaderQueue } from "../../../net/service/queues/leader_queue.ts";
import type {
  AssignedJob,
  JobResult,
  WorkerLink,
} from "../../../net/service/queues/worker_link.ts";
import type { QueueSim } from "./queue_sim.ts";

const LEASE_DEFAULT_MS = 1_000;

interface HeldJob {
  readonly attempt: number;
  readonly epoch: number;
  readonly appendTimeMs: number;
  /** The job's result; undefined while it is running. */
  result: JobResult | undefined;
}

/** A simulated worker, which connects as soon as it is created. */
export class SimWorker {
  readonly #sim: QueueSim;
  readonly #name: string;
  readonly #leaseMs: number;
  readonly #jobs = new Map<number, HeldJob>();
  #link: WorkerLink | undefined;
  /** The last link whose join has completed. */
  #joinedLink: WorkerLink | undefined;
  #queue: LeaderQueue | undefined;
  /**
   * The time at which the lease expires and other workers may get this worker's
   * jobs.
   */
  #leaseEndMs = 0;
  #isDead = false;
  #hangsUntilMs = 0;

  constructor(sim: QueueSim, name: string, leaseMs = LEASE_DEFAULT_MS) {
    this.#sim = sim;
    this.#leaseMs = leaseMs;
    this.#name = name;
    this.#connect();
    this.#heartbeat();
  }

  /**
   * Kills the worker, like `kill -9`. Sometimes the leader does not see its
   * connection close.
   */
  crash(): void {
    this.#isDead = true;
    this.#sim.addTrace(`${this.#name} crashes with ${[...this.#jobs.keys()]}`);
    for (const offset of this.#jobs.keys()) {
      this.#sim.end(this.#name, offset);
      this.#sim.lost(offset);
    }
    const { random } = this.#sim;
    const link = this.#link;
    if (link === undefined || random.chance(0.3)) return;
    const reason = random.chance(0.8) ? "broken" : "unknown";
    this.#queue?.callEnded(this.#name, link, reason);
  }

  /** Stops all communication for a random time. Running jobs continue. */
  hang(): void {
    const { time, random, coverage } = this.#sim;
    coverage.hangs += 1;
    const forMs = random.between({ from: 100, to: 3 * LEASE_DEFAULT_MS });
    this.#hangsUntilMs = time.monotonicMs() + forMs;
    this.#sim.addTrace(`${this.#name} hangs for ${forMs} ms`);
  }

  /** The offsets of the jobs that the worker believes it holds. */
  get heldOffsets(): number[] {
    return [...this.#jobs.keys()];
  }

  /** The remaining duration of the current hang, or 0. */
  get #silentMs(): number {
    return Math.max(0, this.#hangsUntilMs - this.#sim.time.monotonicMs());
  }

  /** Whether the leader reads this worker's messages, which it does after the join. */
  get #isJoined(): boolean {
    return this.#link !== undefined && this.#link === this.#joinedLink;
  }

  /** Sends periodic heartbeats, which extend the lease. */
  #heartbeat(): void {
    if (this.#isDead) return;
    const { time } = this.#sim;
    const nowMs = time.monotonicMs();
    if (nowMs >= this.#leaseEndMs) this.#loseAll();
    if (this.#silentMs === 0 && this.#isJoined) {
      this.#queue?.renew(this.#name);
      this.#extendLease(time.monotonicMs());
    }
    time.after(this.#leaseMs / 10, () => this.#heartbeat());
  }

  #extendLease(fromMs: number): void {
    const { time } = this.#sim;
    this.#leaseEndMs = Math.max(this.#leaseEndMs, fromMs + this.#leaseMs);
    time.after(this.#leaseEndMs - time.monotonicMs(), () => {
      if (time.monotonicMs() >= this.#leaseEndMs) this.#loseAll();
    });
  }

  async #connect(): Promise<void> {
    if (this.#isDead) return;
    const { time, random, queue } = this.#sim;
    const sentMs = time.monotonicMs();
    const link: WorkerLink = {
      kind: "stream",
      deliver: (jobs) => {
        this.#sim.checkAssignment(jobs);
        this.#receive(link, jobs);
        return true;
      },
      revoke: (offsets) => offsets.forEach((offset) => this.#revoke(offset)),
      logChanged: () => undefined,
      end: () => this.#reconnect(link),
    };
    [this.#link, this.#queue] = [link, queue];
    const holding = [...this.#jobs].map((
      [offset, { attempt, epoch, appendTimeMs, result }],
    ) => ({
      ...{ offset, attempt, epoch, appendTimeMs, outcome: result?.outcome },
    }));
    try {
      const { lost, settled } = await queue.join(this.#name, {
        leaseMs: this.#leaseMs,
        holding,
        call: { link, capacity: 1 + random.below(3) },
      });
      this.#sim.addTrace(
        `${this.#name} joins with ${holding.map(({ offset }) => offset)}: ` +
          `lost ${lost}, settled ${settled}`,
      );
      if (this.#link !== link) return;
      this.#joinedLink = link;
      for (const offset of lost) this.#sim.lost(offset);
      for (const offset of [...lost, ...settled]) this.#forget(offset);
      this.#extendLease(sentMs);
      for (const { result } of this.#jobs.values()) {
        if (result !== undefined) this.#send(result);
      }
    } catch (error) {
      if (!(error instanceof ProglogError)) throw error;
      this.#reconnect(link);
    }
  }

  #reconnect(link: WorkerLink): void {
    if (this.#link !== link) return;
    this.#link = undefined;
    const { time, random } = this.#sim;
    time.after(this.#silentMs + random.below(300), () => void this.#connect());
  }

  /**
   * Starts the jobs of a response. Sometimes the connection breaks while the
   * response is in flight.
   */
  #receive(link: WorkerLink, jobs: readonly AssignedJob[]): void {
    const { random, time, isLivenessPhase } = this.#sim;
    if (isLivenessPhase || this.#link !== link || !random.chance(0.05)) {
      return jobs.forEach((job) => this.#begin(link, job));
    }
    this.#sim.addTrace(
      `${this.#name} misses ${jobs.map(({ offset }) => offset)}`,
    );
    this.#sim.coverage.lostResponses += 1;
    for (const { offset } of jobs) this.#sim.lost(offset);
    const queue = this.#queue;
    time.after(0, () => queue?.callEnded(this.#name, link, "unknown"));
    this.#reconnect(link);
  }

  #begin(link: WorkerLink, assigned: AssignedJob): void {
    const { offset, attempt, epoch, appendTimeMs } = assigned;
    // A job that is sent to a dead worker or over an old connection is lost.
    if (this.#isDead || this.#link !== link) return this.#sim.lost(offset);
    const { time, random } = this.#sim;
    const job: HeldJob = { attempt, epoch, appendTimeMs, result: undefined };
    const generation = this.#sim.begin(this.#name, offset);
    this.#jobs.set(offset, job);
    const isExpired = this.#isJoined && time.monotonicMs() >= this.#leaseEndMs;
    if (isExpired) this.#loseAll();
    time.after(random.below(random.chance(0.03) ? 3_000 : 300), () => {
      if (this.#isDead) return;
      const result = {
        ...{ offset, attempt, epoch, appendTimeMs, generation },
        ...this.#sim.runHandler(offset, generation),
      };
      if (this.#jobs.get(offset) !== job) {
        // The job was revoked. Sometimes report the late result anyway, unless
        // the job has been assigned to this worker again.
        const isSent = !this.#jobs.has(offset) && random.chance(0.5);
        if (isSent) this.#sendLate(result);
        return;
      }
      this.#sim.end(this.#name, offset);
      this.#sim.addTrace(
        `${this.#name} ends ${offset}: ${result.outcome} ${
          result.retryAfterMs ?? ""
        }`,
      );
      job.result = result;
      this.#send(result);
      if (random.chance(0.1)) this.#send(result);
    });
  }

  /** Reports the result of a job that the worker has lost. */
  #sendLate(result: JobResult): void {
    const queue = this.#queue;
    queue?.recallSucceededJobs([result]).then(() => {
      if (!this.#jobs.has(result.offset)) queue.settle(this.#name, [result]);
    }, (error) => {
      if (!(error instanceof ProglogError)) throw error;
    });
  }

  #send(result: JobResult): void {
    if (this.#isDead || !this.#isJoined) return;
    if (this.#silentMs > 0) {
      this.#sim.time.after(this.#silentMs, () => this.#send(result));
      return;
    }
    const settling = this.#queue?.settle(this.#name, [result]);
    const sentMs = this.#sim.time.wallMs();
    if (settling?.lost.length) this.#sim.lost(result.offset);
    settling?.written.then(
      () => {
        if (settling.lost.length === 0) this.#sim.confirm(result, sentMs);
        const isOpen = this.#jobs.get(result.offset)?.result === result;
        if (isOpen) this.#forget(result.offset);
      },
      () => undefined,
    );
  }

  #revoke(offset: number): void {
    const isRunning = this.#jobs.has(offset) && !this.#jobs.get(offset)!.result;
    if (isRunning && !this.#isDead) this.#sim.checkRevocation(offset);
    this.#forget(offset);
  }

  #forget(offset: number): void {
    this.#sim.end(this.#name, offset);
    this.#jobs.delete(offset);
  }

  /** Abandons all jobs because the lease has expired. */
  #loseAll(): void {
    const hadJobs = this.#jobs.size > 0;
    if (hadJobs) this.#sim.addTrace(`${this.#name} loses its lease`);
    for (const offset of [...this.#jobs.keys()]) {
      this.#forget(offset);
      this.#sim.lost(offset);
    }
    // Reconnect, as the client does. The next join reconciles which jobs the
    // worker holds.
    const [link, queue] = [this.#link, this.#queue];
    if (link === undefined || !hadJobs) return;
    this.#reconnect(link);
    if (this.#silentMs === 0) queue?.callEnded(this.#name, link, "unknown");
  }
}
