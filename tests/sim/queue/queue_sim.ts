/**
 * Simulated workers of one work queue on a virtual clock: they die, hang, answer late
 * and twice, and leaders change while commands are on their way. The queue, its
 * replicated state and the log are the real ones. Each seed is one history.
 */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { QUEUES } from "../../../core/cluster/queues.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, offset as offsetOf } from "../../../core/ids.ts";
import { DEAD_HEADERS } from "../../../core/log/job_headers.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { toGroup } from "../../../net/agent/group_part.ts";
import type { GroupReplica, ServedLog } from "../../../net/service/replica.ts";
import type { LeaderQueue } from "../../../net/service/queues/leader_queue.ts";
import { LeaderQueues } from "../../../net/service/queues/leader_queues.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { makeLogService } from "../../support/log_service.ts";
import type { VirtualTime } from "../../support/virtual_time.ts";
import { SeededRandom } from "../world/random.ts";
import { SimWorker } from "./sim_worker.ts";

const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const JOBS = 300;
const KEYS = 6;
const WORKERS = 4;
const ATTEMPTS_MAX = 2;
/** How long workers and leaders fail; then all jobs must end. */
const TROUBLE_MS = 15_000;
const PEACE_MS = 120_000;
const EVENTS_MAX = 40;

/** What was seen in a run: a test asks for each of them. */
export type Sights = Record<
  "leaders" | "deaths" | "hangs" | "lostResponses" | "letters",
  number
>;

export async function runQueueSeed(seed: number): Promise<Sights> {
  const { log, time } = await makeLogService();
  const sim = new QueueSim(log, time, new SeededRandom(seed));
  try {
    await sim.run();
    return sim.sights;
  } catch (error) {
    const replay = `TEST_SEED=${seed} replays it`;
    throw new Error(`Queue seed ${seed}, ${replay}: ${error}`, {
      cause: error,
    });
  } finally {
    sim.queues.close();
    await log.stop();
  }
}

export class QueueSim {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  readonly sights: Sights = {
    leaders: 0,
    deaths: 0,
    hangs: 0,
    lostResponses: 0,
    letters: 0,
  };
  readonly #log: Replica;
  /** Which worker runs a job of a key. */
  readonly #running = new Map<number, string>();
  readonly #done = new Set<number>();
  /** How often each job has failed by itself, and how often it was lost. */
  readonly #failures = new Map<number, number>();
  readonly #losses = new Map<number, number>();
  #workers: SimWorker[] = [];
  #workerCount = 0;
  /** Of leaders. */
  #term = 0;
  /** Commands that the log is applying. */
  #applying = 0;
  #failure: string | undefined;
  readonly #events: string[] = [];
  queues: LeaderQueues;
  isPeace = false;

  constructor(log: Replica, time: VirtualTime, random: SeededRandom) {
    this.#log = log;
    this.time = time;
    this.random = random;
    this.queues = this.#newLeader();
  }

  async run(): Promise<void> {
    await this.#addJobs();
    for (let n = 0; n < WORKERS; n++) this.#addWorker();
    while (this.time.monotonicMs() < TROUBLE_MS) {
      await this.time.run(this.random.between({ from: 50, to: 1_500 }));
      this.#checkFailure();
      const fault = this.random.below(6);
      const worker = this.random.pick(this.#workers);
      if (fault === 0) await this.#changeLeader();
      if (fault === 1) this.#replace(worker);
      if (fault === 2) worker.hang();
      if (fault === 3) {
        // The worst case for a new leader: a worker that never comes back.
        this.#replace(worker);
        await this.#changeLeader();
      }
    }
    this.isPeace = true;
    const cursor = () => this.#log.sections.cursors.get(QUEUE)?.offset;
    const isOver = () => cursor() === JOBS || this.#failure !== undefined;
    await this.time.until(isOver, PEACE_MS);
    this.#checkFailure();
    this.#check();
  }

  async #addJobs(): Promise<void> {
    const value = new Uint8Array(1);
    const records = encodeRecords(
      Array.from({ length: JOBS }, (_, n) => ({
        value,
        key: new Uint8Array([this.keyOf(n)]),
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

  keyOf(offset: number): number {
    return 1 + offset * 7 % KEYS;
  }

  #addWorker(): void {
    this.#workers.push(new SimWorker(this, `w${this.#workerCount++}`));
  }

  #replace(worker: SimWorker): void {
    worker.die();
    this.sights.deaths += 1;
    this.#workers = this.#workers.filter((other) => other !== worker);
    this.#addWorker();
  }

  /** At the leader of now. */
  get queue(): LeaderQueue {
    const state = this.#log.sections.queues.get(QUEUE);
    assert.ok(state);
    return this.queues.open(state);
  }

  /** A worker begins with a job: nobody else may have one of its key. */
  begin(worker: string, offset: number): void {
    const key = this.keyOf(offset);
    const other = this.#running.get(key);
    this.note(`${worker} begins ${offset} of key ${key}`);
    if (other !== undefined) {
      this.#failure ??= `${other} and ${worker} run jobs of key ${key}`;
    }
    this.#running.set(key, worker);
  }

  /** What happened last is shown for a failure. */
  note(event: string): void {
    if (this.#failure !== undefined) return;
    this.#events.push(`${this.time.monotonicMs()} ms: ${event}`);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }

  #checkFailure(): void {
    if (this.#failure === undefined) return;
    throw new Error([this.#failure, ...this.#events].join("\n"));
  }

  /** It does nothing for this job any more. */
  end(worker: string, offset: number): void {
    const key = this.keyOf(offset);
    if (this.#running.get(key) === worker) this.#running.delete(key);
  }

  ran(offset: number, outcome: "done" | "retry" | "dead"): void {
    if (outcome === "done") return void this.#done.add(offset);
    const used = outcome === "dead" ? ATTEMPTS_MAX : 1;
    this.#failures.set(offset, (this.#failures.get(offset) ?? 0) + used);
  }

  lost(offset: number): void {
    this.#losses.set(offset, (this.#losses.get(offset) ?? 0) + 1);
  }

  async #changeLeader(): Promise<void> {
    this.#term += 1;
    this.note(`leader ${this.#term}`);
    this.sights.leaders += 1;
    this.queues.close();
    // A new leader has applied all that the last one committed.
    await this.time.until(() => this.#applying === 0);
    this.queues = this.#newLeader();
  }

  #newLeader(): LeaderQueues {
    const term = this.#term;
    const { sections } = this.#log;
    return new LeaderQueues({
      replica: this.#group(term),
      log: (name) => {
        const id = sections.logs.findId(name);
        if (id === undefined) return undefined;
        const log = this.#log.log(id);
        return Object.create(log, {
          lowestOffset: { get: () => log.lowestOffset },
          nextOffset: { get: () => log.nextOffset },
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
    });
  }

  #group(term: number): GroupReplica {
    const limits = { bytesMax: undefined, ageMaxMs: undefined };
    const group = toGroup(this.#log, limits);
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

  /** A leader that is replaced meanwhile loses its entry, or does not hear of it. */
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

  /** Every job is done, or has one dead letter that its own failures explain. */
  #check(): void {
    const letters = this.#letters();
    this.sights.letters = letters.length;
    assert.equal(new Set(letters).size, letters.length, `twice in ${letters}`);
    const ended = new Set([...this.#done, ...letters]);
    const lost = Array.from({ length: JOBS }, (_, n) => n)
      .filter((offset) => !ended.has(offset));
    assert.deepEqual(lost, [], "jobs are lost");
    for (const offset of letters) {
      const blamed = Math.max(0, (this.#losses.get(offset) ?? 0) - 1);
      const used = (this.#failures.get(offset) ?? 0) + blamed;
      assert.ok(
        used >= ATTEMPTS_MAX,
        `job ${offset} is dead after ${used} failures`,
      );
    }
  }

  #letters(): number[] {
    const id = this.#log.sections.logs.findId("default.dead");
    if (id === undefined) return [];
    const log = this.#log.log(id);
    const letters: number[] = [];
    for (let next = 0; next < log.nextOffset;) {
      const batch = log.read({
        ...{ offset: offsetOf(next), endOffset: log.nextOffset },
        ...{ bytesMax: 1_000_000, headroomBytes: 0 },
      });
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
