/**
 * A deterministic simulator for one work queue. Workers crash, hang, and report
 * results late or twice, reads are cold at random, and the leader changes while
 * commands are in flight. An operator pauses and resumes the queue. Some jobs are
 * delayed, and some leaders have memory for only a few.
 * The queue, its replicated state and the log are production code.
 */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import { encodePauseCommand } from "../../../core/cluster/queues/queue_pauses.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, offset as offsetOf } from "../../../core/ids.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import {
  DEAD_HEADERS,
  withNotBefore,
} from "../../../core/log/record/job_headers.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import type { GroupReplica, ServedLog } from "../../../net/service/replica.ts";
import type { LeaderQueue } from "../../../net/service/queues/leader_queue.ts";
import { LeaderQueues } from "../../../net/service/queues/leader_queues.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { assertWarm, withColdReads } from "../../support/cold_reads.ts";
import { makeLogService } from "../../support/log_service.ts";
import type { VirtualTime } from "../../support/virtual_time.ts";
import { SeededRandom } from "../world/random.ts";
import { SimWorker } from "./sim_worker.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";

const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const JOBS = 300;
const KEYS = 6;
const WORKERS = 4;
const ATTEMPTS_MAX = 2;
/** The sizes from which each leader takes its memory for jobs. */
const JOB_MEMORY_BYTES = [8_000, 30_000, 1e9];
/** Duration of the safety phase, in which workers and leaders fail. */
const SAFETY_MS = 15_000;
/** Maximum duration of the liveness phase, in which all jobs must finish. */
const LIVENESS_MS = 120_000;
/** The number of trace lines that a failure shows. */
const EVENTS_MAX = 40;

/** The number of times that each kind of event occurred in a run. */
export type Coverage = Record<
  | "leaders"
  | "crashes"
  | "hangs"
  | "lostResponses"
  | "letters"
  | "coldReads"
  | "pauses",
  number
>;

/**
 * Runs the simulator with one seed and returns its coverage. Throws if an
 * invariant is violated.
 */
export async function runQueueSeed(seed: number): Promise<Coverage> {
  const { log, time } = await makeLogService();
  const sim = new QueueSim(log, time, new SeededRandom(seed));
  try {
    await sim.run();
    return sim.coverage;
  } catch (error) {
    const replay = `replay with TEST_SEED=${seed}`;
    throw new Error(`Queue seed ${seed}, ${replay}: ${error}`, {
      cause: error,
    });
  } finally {
    sim.queues.close();
    await log.stop();
  }
}

/** The nemesis and the checker of one run. */
export class QueueSim {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  readonly coverage: Coverage = {
    leaders: 0,
    crashes: 0,
    hangs: 0,
    lostResponses: 0,
    letters: 0,
    coldReads: 0,
    pauses: 0,
  };
  readonly #log: Replica;
  /** The worker that is running a job, by job key. */
  readonly #running = new Map<number, string>();
  /** The due time of each job, or 0 if it has no delay. */
  readonly #dueTimes: number[] = [];
  readonly #done = new Set<number>();
  /** The number of attempts that each job has used by failing, by offset. */
  readonly #failures = new Map<number, number>();
  /** The number of times that a worker has lost each job, by offset. */
  readonly #losses = new Map<number, number>();
  #workers: SimWorker[] = [];
  #workerCount = 0;
  /** Incremented on every leader change. */
  #term = 0;
  /** The number of commands that the log is applying. */
  #applying = 0;
  /** Whether a pause was confirmed, and no resumption has been requested since. */
  #isPaused = false;
  #failure: string | undefined;
  readonly #events: string[] = [];
  queues: LeaderQueues;
  /** Whether the faults have ended. */
  isLivenessPhase = false;

  constructor(log: Replica, time: VirtualTime, random: SeededRandom) {
    this.#log = log;
    this.time = time;
    this.random = random;
    this.queues = this.#newLeader();
  }

  /** Runs both phases and checks the result. */
  async run(): Promise<void> {
    await this.#addJobs();
    for (let n = 0; n < WORKERS; n++) this.#addWorker();
    while (this.time.monotonicMs() < SAFETY_MS) {
      await this.time.run(this.random.between({ from: 50, to: 1_500 }));
      this.#checkFailure();
      const fault = this.random.below(6);
      const worker = this.random.pick(this.#workers);
      if (fault === 0) await this.#changeLeader();
      if (fault === 1) this.#replace(worker);
      if (fault === 2) worker.hang();
      if (fault === 4) {
        await this.#setPause(this.#isPaused ? "resume" : "pause");
      }
      if (fault === 3) {
        // The worst case for a new leader: a worker that never comes back.
        this.#replace(worker);
        await this.#changeLeader();
      }
    }
    await this.#setPause("resume");
    this.isLivenessPhase = true;
    const cursor = () => this.#log.sections.cursors.get(QUEUE)?.offset;
    const isFinished = () => cursor() === JOBS || this.#failure !== undefined;
    await this.time.until(isFinished, LIVENESS_MS);
    this.#checkFailure();
    this.#check();
  }

  async #addJobs(): Promise<void> {
    for (let n = 0; n < JOBS; n++) {
      const dueMs = this.time.wallMs() + this.random.below(SAFETY_MS);
      this.#dueTimes.push(this.random.chance(0.3) ? dueMs : 0);
    }
    const value = new Uint8Array(1);
    const records = encodeRecords(
      Array.from({ length: JOBS }, (_, n) => ({
        value,
        key: new Uint8Array([this.getKey(n)]),
        headers: this.#dueTimes[n] ? withNotBefore([], this.#dueTimes[n]) : [],
      })),
    );
    await this.time.settled(this.#log.propose({ records, count: JOBS }));
    const open = encodeQueueCommand({
      ...{ kind: "open", ...QUEUE, offset: 0, createdBy: "" },
      ...{ attemptsMax: ATTEMPTS_MAX, retryMs: 50, isByKey: true },
    });
    const opened = this.#log.execute({ section: QUEUES, bytes: open });
    assert.ok((await this.time.settled(opened)).ok);
  }

  /** Returns the key of the job at `offset`. */
  getKey(offset: number): number {
    return 1 + offset * 7 % KEYS;
  }

  #addWorker(): void {
    this.#workers.push(new SimWorker(this, `w${this.#workerCount++}`));
  }

  #replace(worker: SimWorker): void {
    worker.crash();
    this.coverage.crashes += 1;
    this.#workers = this.#workers.filter((other) => other !== worker);
    this.#addWorker();
  }

  /** The queue on the current leader. */
  get queue(): LeaderQueue {
    const state = this.#log.sections.queues.get(QUEUE);
    assert.ok(state);
    return this.queues.open(state);
  }

  /**
   * Records that a worker starts a job, and checks that no other job with its
   * key is running.
   */
  begin(worker: string, offset: number): void {
    const key = this.getKey(offset);
    const other = this.#running.get(key);
    this.addTrace(`${worker} begins ${offset} of key ${key}`);
    if (other !== undefined) {
      this.#failure ??= `${other} and ${worker} run jobs of key ${key}`;
    }
    if (this.time.wallMs() < this.#dueTimes[offset]) {
      this.#failure ??= `job ${offset} runs before it is due`;
    }
    this.#running.set(key, worker);
  }

  /** Adds a line to the trace, whose last lines are shown on failure. */
  addTrace(event: string): void {
    if (this.#failure !== undefined) return;
    this.#events.push(`${this.time.monotonicMs()} ms: ${event}`);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }

  #checkFailure(): void {
    if (this.#failure === undefined) return;
    throw new Error([this.#failure, ...this.#events].join("\n"));
  }

  /** Records that a worker has stopped running a job. */
  end(worker: string, offset: number): void {
    const key = this.getKey(offset);
    if (this.#running.get(key) === worker) this.#running.delete(key);
  }

  /** Records the outcome of one attempt. */
  recordOutcome(offset: number, outcome: "done" | "retry" | "dead"): void {
    if (outcome === "done") return void this.#done.add(offset);
    const used = outcome === "dead" ? ATTEMPTS_MAX : 1;
    this.#failures.set(offset, (this.#failures.get(offset) ?? 0) + used);
  }

  /** Records that a worker lost a job. */
  lost(offset: number): void {
    this.#losses.set(offset, (this.#losses.get(offset) ?? 0) + 1);
  }

  async #setPause(kind: "pause" | "resume"): Promise<void> {
    this.addTrace(kind);
    this.#isPaused = false;
    const command = encodePauseCommand({ kind, scope: "log", ...QUEUE });
    assert.ok((await this.time.settled(this.#log.execute(command))).ok);
    this.queues.get(QUEUE)?.pauseChanged();
    this.#isPaused = kind === "pause";
    if (this.#isPaused) this.coverage.pauses += 1;
  }

  /** Checks that the leader may assign jobs to a worker now. */
  checkAssignment(): void {
    if (this.#isPaused) this.#failure ??= "a paused queue assigned a job";
  }

  async #changeLeader(): Promise<void> {
    this.#term += 1;
    this.addTrace(`leader ${this.#term}`);
    this.coverage.leaders += 1;
    this.queues.close();
    // A new leader has applied everything that the previous one committed.
    await this.time.until(() => this.#applying === 0);
    this.queues = this.#newLeader();
  }

  #newLeader(): LeaderQueues {
    const term = this.#term;
    const { sections } = this.#log;
    return new LeaderQueues({
      replica: this.#group(term),
      ledgers: { has: () => false },
      nodeBudget: new NodeBudget(undefined, {
        jobs: this.random.pick(JOB_MEMORY_BYTES),
      }),
      log: (name) => {
        const id = sections.logs.findId(name);
        if (id === undefined) return undefined;
        const log = withColdReads(this.#log.log(id), () => this.#missCache());
        return Object.create(log, {
          lowestOffset: { get: () => log.lowestOffset },
          stableOffset: { get: () => log.stableOffset },
          mayHaveGaps: { get: () => log.mayHaveGaps },
          read: { value: log.read.bind(log) },
          whenReadable: { value: log.whenReadable.bind(log) },
          propose: {
            value: (proposal: Parameters<ServedLog["propose"]>[0]) =>
              this.#commit(term, () => log.propose(proposal)),
          },
        });
      },
      clock: this.time,
      scheduler: this.time,
      timeSlicer: new TimeSlicer({ clock: this.time, scheduler: this.time }),
    });
  }

  /** Makes one read in five cold. A few wait long enough for a leader change. */
  #missCache(): Promise<void> | undefined {
    if (this.random.below(5) > 0) return undefined;
    this.coverage.coldReads += 1;
    const delayMs = this.random.below(this.random.below(20) === 0 ? 500 : 10);
    return new Promise((resolve) => this.time.after(delayMs, resolve));
  }

  #group(term: number): GroupReplica {
    const limits = { bytesMax: undefined, ageMaxMs: undefined };
    const group = toGroupReplica(this.#log, limits);
    return {
      ...group,
      isLeader: true,
      featureGate: {
        ...group.featureGate,
        require: (feature) =>
          this.#commit(term, () => group.featureGate.require(feature)),
      },
      execute: (command) => this.#commit(term, () => group.execute(command)),
    };
  }

  /**
   * Runs `apply` with random delays before and after it. If the leader changes
   * before, the entry is lost. If it changes after, the outcome is unknown.
   */
  async #commit<T>(term: number, apply: () => Promise<T>): Promise<T> {
    await this.#pause();
    if (term !== this.#term) throw new ProglogError("not_leader", "Replaced");
    this.#applying += 1;
    const result = await apply().finally(() => this.#applying -= 1);
    await this.#pause();
    if (term === this.#term) return result;
    throw new ProglogError("unavailable", "Replaced");
  }

  #pause(): Promise<void> {
    const delayMs = this.random.below(20);
    return new Promise((resolve) => this.time.after(delayMs, resolve));
  }

  /**
   * Checks that every job is done, or has exactly one dead letter and has used
   * all its attempts.
   */
  #check(): void {
    const letters = this.#letters();
    this.coverage.letters = letters.length;
    assert.equal(
      new Set(letters).size,
      letters.length,
      `duplicate dead letter in ${letters}`,
    );
    const ended = new Set([...this.#done, ...letters]);
    const lost = Array.from({ length: JOBS }, (_, n) => n)
      .filter((offset) => !ended.has(offset));
    assert.deepEqual(lost, [], "jobs are lost");
    for (const offset of letters) {
      // A job's first loss uses no attempt (see core/cluster/queues/job_dispatcher.ts).
      const countedLosses = Math.max(0, (this.#losses.get(offset) ?? 0) - 1);
      const used = (this.#failures.get(offset) ?? 0) + countedLosses;
      assert.ok(
        used >= ATTEMPTS_MAX,
        `job ${offset} is dead after ${used} failures`,
      );
    }
  }

  /** Returns the job offsets of all dead letters. */
  #letters(): number[] {
    const id = this.#log.sections.logs.findId("default.dead");
    if (id === undefined) return [];
    const log = this.#log.log(id);
    const letters: number[] = [];
    for (let next = 0; next < log.stableOffset;) {
      const batch = assertWarm(log.read({
        ...{ offset: offsetOf(next), endOffset: log.stableOffset },
        ...{ bytesMax: 1_000_000, headroomBytes: 0 },
      }));
      assert.ok(batch);
      const bytes = batch.buffer.subarray(batch.recordsStart);
      for (const { headers } of decodeRecords(bytes)) {
        const header = headers.find(({ name }) => name === DEAD_HEADERS.offset);
        letters.push(Number(new TextDecoder().decode(header?.value)));
      }
      next = batch.baseOffset + batch.count;
    }
    return letters;
  }
}
