/**
 * A deterministic simulator for the limits of a queue with several partitions. Workers
 * crash and hang, the leader changes, queues restart, and the limits change. The model
 * knows only when workers start and stop jobs, and the limits that the operator has set.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import { TopicFixture } from "../../net/service/queues/topic_fixture.ts";
import { SeededRandom } from "../world/random.ts";
import { interceptWrites } from "./sim_leader.ts";
import { SimWorker } from "./sim_worker.ts";

const PARTITIONS = 3;
const WORKERS_PER_PARTITION = 2;
/** Duration of the safety phase, in which workers and leaders fail. */
const SAFETY_MS = 30_000;
/** Maximum duration of the liveness phase, in which all jobs must finish. */
const LIVENESS_MS = 600_000;
/** The documented time by which a start may deviate from an even spacing. */
const TOLERANCE_MS = 10;
const RATES = [3, 8, 40];
const RUNNING_LIMITS = [1, 2, 4];

/** Runs the simulator with one seed and returns its coverage. Throws if a limit is exceeded. */
export async function runLimitsSeed(seed) {
  await using topic = await TopicFixture.create(PARTITIONS);
  const sim = new LimitsSim(topic, new SeededRandom(seed));
  try {
    await sim.run();
    return sim.coverage;
  } catch (cause) {
    const replay = `replay with TEST_SEED=${seed}`;
    throw new Error(`Limits seed ${seed}, ${replay}: ${cause}`, { cause });
  }
}

class LimitsSim {
  coverage = {
    leaders: 0,
    restarts: 0,
    changes: 0,
    hangs: 0,
    lostResponses: 0,
    startsAtRate: 0,
    startsAtRunningMax: 0,
  };
  #topic;
  #random;
  /** The limits that the model enforces. During a change, they are the looser ones. */
  #limits = { rateMax: Infinity, runningMax: Infinity };
  /** The jobs that workers are running, as "worker offset". */
  #running = new Set();
  /** The time of the last start, or a later one if it was ahead of an even spacing. */
  #lastStartMs = -Infinity;
  #workers = [];
  #workerCount = 0;
  #jobCounts = Array(PARTITIONS).fill(0);
  #term = 0;
  #applying = 0;
  #isLivenessPhase = false;
  #events = [];
  #failure;

  constructor(topic, random) {
    this.#topic = topic;
    this.#random = random;
  }

  async run() {
    const [random, { time }] = [this.#random, this.#topic];
    await this.#changeLeader();
    // A third of the runs have only one of the limits, so that it is the bottleneck.
    const names = random.pick([
      ["rateMax"],
      ["runningMax"],
      ["rateMax", "runningMax"],
    ]);
    await this.#changeLimits(names);
    for (let n = 0; n < PARTITIONS * WORKERS_PER_PARTITION; n++) {
      this.#addWorker(n % PARTITIONS);
    }
    const faults = [
      () => this.#addJobs(),
      () => this.#addJobs(),
      () => this.#changeLeader(),
      () => this.#changeLimits(names),
      () => this.#restartQueue(),
      () => this.#replaceWorker(),
      () => random.pick(this.#workers).worker.hang(),
      () => {
        // The worker goes on with its jobs, unknown to the new leader.
        random.pick(this.#workers).worker.hang();
        return this.#changeLeader();
      },
    ];
    const endMs = time.monotonicMs() + SAFETY_MS;
    while (time.monotonicMs() < endMs && this.#failure === undefined) {
      await random.pick(faults)();
      await time.run(random.between({ from: 20, to: 1_200 }));
    }
    this.#isLivenessPhase = true;
    const isFinished = () =>
      this.#failure !== undefined ||
      this.#jobCounts.every((count, partition) =>
        this.#topic.getState(partition).finished.floor === count
      );
    await time.until(isFinished, LIVENESS_MS);
    assert.ok(!this.#failure, [this.#failure, ...this.#events].join("\n"));
  }

  async #addJobs() {
    const partition = this.#random.below(PARTITIONS);
    const count = 1 + this.#random.below(20);
    this.#jobCounts[partition] += count;
    await this.#topic.add(partition, count);
  }

  async #changeLimits(names) {
    const choices = { rateMax: RATES, runningMax: RUNNING_LIMITS };
    const limits = {};
    for (const name of names) {
      limits[name] = this.#random.pick(choices[name]);
      this.#limits[name] = Math.max(this.#limits[name], limits[name]);
    }
    this.#trace(`limits ${JSON.stringify(limits)}`);
    await this.#topic.setLimits(limits);
    Object.assign(this.#limits, limits);
    this.coverage.changes += 1;
  }

  #restartQueue() {
    const partition = this.#random.below(PARTITIONS);
    this.#trace(`restart of partition ${partition}`);
    this.coverage.restarts += 1;
    this.#topic.queues.restart(this.#topic.getState(partition));
  }

  #addWorker(partition) {
    const name = `p${partition}w${this.#workerCount++}`;
    const worker = new SimWorker(this.#createWorld(partition), name);
    this.#workers.push({ partition, worker });
  }

  #replaceWorker() {
    const index = this.#random.below(this.#workers.length);
    const [{ partition, worker }] = this.#workers.splice(index, 1);
    worker.crash();
    this.#addWorker(partition);
  }

  /** Returns the simulator as the workers of one partition see it. */
  #createWorld(partition) {
    const world = {
      time: this.#topic.time,
      random: this.#random,
      coverage: this.coverage,
      begin: (worker, offset) => this.#begin(`${worker} ${offset}`),
      end: (worker, offset) => this.#running.delete(`${worker} ${offset}`),
      addTrace: (event) => this.#trace(event),
      lost: () => undefined,
      runHandler: (offset) => ({ outcome: this.#chooseOutcome(offset) }),
      confirm: () => undefined,
      checkAssignment: () => undefined,
      checkRevocation: () => undefined,
    };
    return Object.defineProperties(world, {
      queue: { get: () => this.#topic.open(partition) },
      isLivenessPhase: { get: () => this.#isLivenessPhase },
    });
  }

  #chooseOutcome(offset) {
    if (offset % 20 === 3) return "retry";
    if (this.#isLivenessPhase || this.#random.chance(0.7)) return "done";
    return this.#random.chance(0.9) ? "retry" : "dead";
  }

  /** Checks the start of a job against both limits. */
  #begin(job) {
    this.#trace(`${job} begins`);
    const { rateMax, runningMax } = this.#limits;
    this.#running.add(job);
    if (this.#running.size > runningMax) {
      this.#failure ??= `more than ${runningMax} run: ${[...this.#running]}`;
    }
    const nowMs = this.#topic.time.monotonicMs();
    const dueMs = this.#lastStartMs + 1_000 / rateMax;
    if (nowMs < dueMs - TOLERANCE_MS) {
      this.#failure ??= `a job starts ${dueMs - nowMs} ms too early`;
    }
    this.#lastStartMs = Math.max(dueMs, nowMs);
    if (this.#running.size === runningMax) this.coverage.startsAtRunningMax++;
    if (rateMax < Infinity && nowMs < dueMs + TOLERANCE_MS) {
      this.coverage.startsAtRate++;
    }
  }

  #trace(event) {
    if (this.#failure !== undefined) return;
    this.#events.push(`${this.#topic.time.monotonicMs()} ms: ${event}`);
    if (this.#events.length > 40) this.#events.shift();
  }

  async #changeLeader() {
    const term = ++this.#term;
    const { log, time, queues } = this.#topic;
    this.#trace(`leader ${term}`);
    this.coverage.leaders += 1;
    queues.close();
    // A new leader has applied everything that the previous one committed.
    await time.until(() => this.#applying === 0);
    const group = toGroupReplica(log, {});
    this.#topic.lead(
      interceptWrites(group, (write) => this.#commit(term, write)),
    );
  }

  /** Runs `apply` after a random delay, unless the leader has changed. */
  async #commit(term, apply) {
    const { time } = this.#topic;
    await new Promise((resolve) => time.after(this.#random.below(20), resolve));
    if (term !== this.#term) throw new ProglogError("not_leader", "Replaced");
    this.#applying += 1;
    const result = await apply().finally(() => this.#applying -= 1);
    if (term === this.#term) return result;
    throw new ProglogError("unavailable", "Replaced");
  }
}
