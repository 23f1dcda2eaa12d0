/**
 * A deterministic simulator for one work queue and its store. Jobs are delayed, fail and are
 * postponed for up to weeks, and the wall clock skips those waits. Workers crash, hang, and
 * report results late or twice. An operator pauses the queue, turns on order by key, changes
 * or replaces any job, and corrects dead ones. Retention deletes the records that the cursor
 * has passed, sim_leader.ts injects its faults, and sim_reader.ts checks its answers. The
 * queue, its replicated state and the logs are production code.
 *
 * A run has three phases: faults, a calm in which the queue becomes idle with its waiting
 * jobs in the store, and a liveness phase in which all jobs must end.
 */
import assert from "node:assert/strict";
import { storeName } from "../../../core/cluster/logs/ledger_names.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import { encodePauseCommand } from "../../../core/cluster/queues/queue_pauses.ts";
import { countOpenJobs } from "../../../core/cluster/queues/queues.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import {
  DEAD_HEADERS,
  withNotBefore,
} from "../../../core/log/record/job_headers.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { retryLetters } from "../../../net/service/queues/dead_letters/dead_job_retry.ts";
import { listLiveKeys, readAllRecords } from "../../support/log_contents.ts";
import { makeLogService } from "../../support/log_service.ts";
import { SeededRandom } from "../world/random.ts";
import { ATTEMPTS_MAX, formatValue, QueueModel } from "./queue_model.ts";
import { SimLeader } from "./sim_leader.ts";
import { SimReader } from "./sim_reader.ts";
import { SimWorker } from "./sim_worker.ts";

const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const WORKERS = 4;
/** The last digits of the seeds in which new jobs race with stored ones that become due. */
const RACING_SEED_DIGITS = [3, 4, 6, 8, 9];
const LONG_LEASE_MS = 12_000;
/** The lengths of long waits and of the steps of the wall clock. */
const WAIT_HOURS = [1, 1, 2, 3, 8, 24, 7 * 24, 21 * 24];
const SHORT_WAIT_MAX_MS = 5_000;
/** Duration of the phase in which workers, leaders and writes fail. */
const SAFETY_MS = 25_000;
/** The time without an assignment after which no lease or short wait can be pending. */
const IDLE_MS = LONG_LEASE_MS + 5_000;
/** Maximum duration of each later phase. */
const LIVENESS_MS = 600_000;
/** The number of trace lines that a failure shows. */
const EVENTS_MAX = Number(Deno.env.get("QUEUE_SIM_EVENTS") ?? 40);

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/**
 * Runs the simulator with one seed and returns its coverage. Throws if an
 * invariant is violated. The reader changes the timing of a seed.
 */
export async function runQueueSeed(seed, { hasReader = true } = {}) {
  const { log, time } = await makeLogService();
  const sim = new QueueSim(log, time, new SeededRandom(seed));
  try {
    await sim.run({
      isRacing: RACING_SEED_DIGITS.includes(seed % 10),
      hasReader,
    });
    return sim.coverage;
  } catch (cause) {
    const title = `Queue seed ${seed}, replay with TEST_SEED=${seed}: ${cause}`;
    throw new Error([title, ...sim.events].join("\n"), { cause });
  } finally {
    sim.leader.queues.close();
    await log.stop();
  }
}

/** The nemesis of one run, and the world of its workers. */
export class QueueSim {
  readonly time;
  readonly random;
  readonly leader;
  /** The number of times that each kind of event has occurred. */
  readonly coverage = {
    leaders: 0,
    crashes: 0,
    hangs: 0,
    lostResponses: 0,
    letters: 0,
    coldReads: 0,
    pauses: 0,
    rejectedWrites: 0,
    lateCommits: 0,
    cancellations: 0,
    replacements: 0,
    correctedRuns: 0,
    storedJobs: 0,
    blockedJobs: 0,
    runsAfterRetention: 0,
    lookups: 0,
    listings: 0,
  };
  /** The last lines of the trace. */
  readonly events = [];
  readonly #log;
  readonly #model;
  #isByKey;
  readonly #keyCount;
  /** The probability that a handler succeeds during the faults. */
  readonly #successRate;
  #phase = "faults";
  #workers = [];
  #workerCount = 0;
  #lastAssignmentMs = 0;
  /** The number of the operator's requests that have no response yet. */
  #requestCount = 0;
  /** Whether the operator is retrying dead jobs, and so changes no others. */
  #isRetrying = false;
  /** Whether a pause was confirmed, and no resumption has been requested since. */
  #isPaused = false;
  /** The queue of the leader that the model last heard of. */
  #modelQueue;
  #violation;

  constructor(log, time, random) {
    this.#log = log;
    this.time = time;
    this.random = random;
    this.#model = new QueueModel(time);
    this.#isByKey = random.chance(0.65);
    if (this.#isByKey) this.#model.startKeyOrder();
    this.#keyCount = random.pick([2, 6, 40]);
    this.#successRate = random.pick([0.4, 0.7, 0.9]);
    this.leader = new SimLeader(log, this);
  }

  /** Whether the faults have ended. */
  get isLivenessPhase() {
    return this.#phase !== "faults";
  }

  /** The queue on the current leader. */
  get queue() {
    return this.leader.queues.open(this.#state);
  }

  get #state() {
    return this.#log.sections.queues.get(QUEUE);
  }

  /** Runs all phases and checks the result. */
  async run({ isRacing, hasReader }) {
    await this.#addJobs(100);
    const bytes = encodeQueueCommand({
      ...{ kind: "open", ...QUEUE, offset: 0, createdBy: "", retryMs: 50 },
      ...{ attemptsMax: ATTEMPTS_MAX, isByKey: this.#isByKey },
    });
    await this.#execute({ section: QUEUES, bytes });
    for (let n = 0; n < WORKERS; n++) this.#addWorker();
    const reader = new SimReader(this, this.#model);
    if (hasReader) reader.run().catch((error) => this.#violation ??= error);
    await this.#injectFaults({ isRacing });
    await this.#checkIdleQueue();
    reader.stop();
    await this.#finishJobs();
    this.#checkLetters();
    this.#checkNothingRemains();
  }

  async #injectFaults({ isRacing }) {
    const { time, random, leader } = this;
    const faults = [
      () => this.#addJobs(1 + random.below(40)),
      () => this.#addJobs(1 + random.below(10)),
      () => this.#stepClock(random.pick(WAIT_HOURS)),
      () => this.#stepClock(random.pick(WAIT_HOURS)),
      () => this.#changeRandomJobs(),
      () => this.#changeRandomJobs(),
      () => this.#replaceJobs(),
      () => this.#correctDeadJobs(),
      () => this.#applyRetention(),
      () => random.chance(0.2) && this.#startKeyOrder(),
      () => leader.change(),
      () => leader.writeFailureRate = random.pick([0, 0, 0.1, 0.4]),
      () => this.#replaceWorker(),
      () => random.pick(this.#workers).hang(),
      () => this.#setPause(!this.#isPaused && random.chance(0.5)),
      () => {
        // The new leader cannot know whether the worker will come back.
        if (random.chance(0.5)) this.#replaceWorker();
        else random.pick(this.#workers).hang();
        return leader.change();
      },
    ];
    if (isRacing) faults.push(...Array(4).fill(() => this.#raceStoredJobs()));
    while (time.monotonicMs() < SAFETY_MS) {
      await time.run(random.below(random.pick([50, 1_000])));
      if (this.#violation) throw this.#violation;
      await random.pick(faults)();
    }
    leader.writeFailureRate = 0;
    await this.#setPause(false);
  }

  /** Lets the queue become idle, and compares its store with the model. */
  async #checkIdleQueue() {
    this.#phase = "calm";
    for (;;) {
      this.#lastAssignmentMs = this.time.monotonicMs();
      await this.#until(() =>
        this.#requestCount === 0 &&
        this.time.monotonicMs() > this.#lastAssignmentMs + IDLE_MS
      );
      const offsets = this.#model.listUncertainJobs().map((job) => job.offset);
      if (offsets.length === 0) break;
      this.#changeJobs(offsets, "canceled");
    }
    const { summary } = this.#state.store;
    this.coverage.storedJobs = this.#model.checkIdleStore(summary);
    this.coverage.blockedJobs = summary.blocked;
  }

  async #finishJobs() {
    this.#phase = "liveness";
    await this.#applyRetention();
    if (this.random.chance(0.5)) await this.leader.change();
    this.#stepClock(Math.max(...WAIT_HOURS) + 1);
    await this.#until(() => {
      const { finished } = this.#state;
      const recordCount = this.#model.jobs.length - finished.floor;
      return countOpenJobs(this.#state, recordCount) === 0;
    });
    // The queue deletes the entries of ended jobs in the background.
    await this.time.run(5_000);
  }

  async #until(isDone) {
    await this.time.until(() => this.#violation || isDone(), LIVENESS_MS);
    if (this.#violation) throw this.#violation;
  }

  async #execute(command) {
    assert.ok((await this.time.settled(this.#log.execute(command))).ok);
  }

  async #startKeyOrder() {
    if (this.#isByKey) return;
    this.addTrace("the queue begins to order by key");
    const open = { kind: "open", ...QUEUE, offset: 0, createdBy: "" };
    const bytes = encodeQueueCommand({ ...open, isByKey: true });
    await this.#execute({ section: QUEUES, bytes });
    this.leader.queues.restart(QUEUE);
    this.#isByKey = true;
    this.#model.startKeyOrder();
  }

  /** Appends jobs. Half of those with a key have the same one. */
  async #addJobs(count) {
    this.#noteTakeover();
    const { random, time } = this;
    const records = Array.from({ length: count }, () => {
      const number = random.chance(0.5) ? 0 : random.below(this.#keyCount);
      const key = random.chance(0.85) ? `k${number}` : undefined;
      const dueMs = random.chance(0.4) ? time.wallMs() + this.#drawWaitMs() : 0;
      const offset = this.#model.jobs.length;
      this.#model.add({ key, dueMs });
      return {
        value: encoder.encode(formatValue(this.#model.jobs[offset])),
        key: key && encoder.encode(key),
        headers: dueMs ? withNotBefore([], dueMs) : [],
      };
    });
    this.addTrace(`the log grows to ${this.#model.jobs.length} jobs`);
    await time.settled(
      this.#log.propose({ records: encodeRecords(records), count }),
    );
  }

  /** Adds jobs at the moment at which stored ones become due. */
  async #raceStoredJobs() {
    this.#stepClock(this.random.pick(WAIT_HOURS));
    await this.#addJobs(30);
  }

  /**
   * Returns a delay or a backoff. A long one and a step of the clock are whole hours, so
   * that no job in the store becomes due while the queue is idle.
   */
  #drawWaitMs() {
    const { random } = this;
    return random.chance(0.3)
      ? random.below(SHORT_WAIT_MAX_MS)
      : random.pick(WAIT_HOURS) * HOUR_MS;
  }

  #stepClock(hours) {
    this.addTrace(`${hours} hours pass`);
    this.time.stepWallClock(hours * HOUR_MS);
    // The queue would notice the step within a minute.
    this.leader.queues.get(QUEUE)?.pump.wake();
  }

  /** Deletes the records that the cursor has passed, as retention by age does. */
  async #applyRetention() {
    const { offset } = this.#log.sections.cursors.get(QUEUE);
    this.addTrace(`retention deletes the records before ${offset}`);
    if (offset <= this.#log.lowestOffset) return;
    await this.time.settled(this.#log.trim(offset));
  }

  #addWorker() {
    const leaseMs = this.random.chance(0.15) ? LONG_LEASE_MS : undefined;
    this.#workers.push(new SimWorker(this, `w${this.#workerCount++}`, leaseMs));
  }

  #replaceWorker() {
    const index = this.random.below(this.#workers.length);
    this.#workers.splice(index, 1)[0].crash();
    this.coverage.crashes += 1;
    this.#addWorker();
  }

  async #setPause(isPaused) {
    const kind = isPaused ? "pause" : "resume";
    this.addTrace(kind);
    this.#isPaused = false;
    await this.#execute(encodePauseCommand({ kind, scope: "log", ...QUEUE }));
    this.leader.queues.get(QUEUE)?.pauseChanged();
    this.#isPaused = isPaused;
    if (isPaused) this.coverage.pauses += 1;
  }

  /** Retries some dead jobs with new values, in the background, until that succeeds. */
  #correctDeadJobs() {
    if (this.#requestCount > 0) return;
    this.#noteTakeover();
    const { jobs } = this.#model;
    const letters = this.#readLetters()
      .filter(({ offset, value }) => value === formatValue(jobs[offset]))
      .slice(-4).map(({ job, ...letter }) => {
        this.#model.reopen(letter.offset);
        const value = encoder.encode(formatValue(jobs[letter.offset]));
        const record = encodeRecords([{ key: job.key, value }]);
        return { letter, job, record };
      });
    if (letters.length === 0) return;
    const offsets = letters.map(({ letter }) => letter.offset);
    const attempt = () =>
      retryLetters(this.leader.queues.host, this.queue, { letters }).then(
        () => {
          this.addTrace(`${offsets} are corrected`);
          for (const offset of offsets) jobs[offset].isReopening = false;
          this.#requestCount -= 1;
          this.#isRetrying = false;
        },
        (error) => {
          if (isProglogError(error)) this.time.after(100, attempt);
          else this.#violation ??= error;
        },
      );
    this.addTrace(`the operator corrects ${offsets}`);
    this.#requestCount += 1;
    this.#isRetrying = true;
    attempt();
  }

  #changeRandomJobs() {
    if (this.#isRetrying) return;
    const { random } = this;
    const offsets = Array.from(
      { length: 1 + random.below(8) },
      () => random.below(this.#model.jobs.length),
    );
    const decision = random.pick(["canceled", "canceled", "dead", "released"]);
    this.#changeJobs([...new Set(offsets)], decision);
  }

  /** Replaces random jobs and some that are running, in the background. */
  #replaceJobs() {
    if (this.#isRetrying) return;
    const [{ random }, { jobs }] = [this, this.#model];
    const offsets = new Set([
      ...Array.from({ length: 12 }, () => random.below(jobs.length)),
      ...this.#workers.flatMap((worker) => worker.heldOffsets).filter(() =>
        random.chance(0.5)
      ),
    ]);
    for (const offset of offsets) this.#model.request(offset, "replaced");
    this.addTrace(`the operator replaces ${[...offsets]}`);
    this.#requestCount += 1;
    this.queue.superseded.replace(offsets).then(() => {
      this.addTrace(`${[...offsets]} are replaced`);
      for (const offset of offsets) jobs[offset].isReplaced = true;
      this.coverage.replacements += 1;
    }).catch((error) => {
      if (!isProglogError(error)) this.#violation ??= error;
    }).finally(() => this.#requestCount -= 1);
  }

  /** Cancels or discards jobs, or makes them due, in the background. */
  #changeJobs(offsets, decision) {
    const model = this.#model;
    const isCanceled = decision === "canceled";
    const outcome = isCanceled ? "done" : decision;
    for (const offset of offsets) model.request(offset, decision);
    this.addTrace(`the operator requests that ${offsets} be ${decision}`);
    this.#requestCount += 1;
    this.queue.applyOperatorResults(
      offsets.map((offset) => (
        { offset, attempt: 0, epoch: 0, outcome, isCanceled }
      )),
    ).then((ended) => {
      this.addTrace(`${offsets} are ${decision}, except for [${ended}]`);
      for (const offset of offsets) {
        if (ended.includes(offset)) model.refuse(offset, decision);
        else model.confirm(offset, decision);
      }
      if (isCanceled) {
        this.coverage.cancellations += offsets.length - ended.length;
      }
    }).catch((error) => {
      if (!isProglogError(error)) this.#violation ??= error;
    }).finally(() => this.#requestCount -= 1);
  }

  /** Adds a line to the trace, whose last lines are shown on failure. */
  addTrace(event) {
    if (this.#violation) return;
    this.events.push(`${this.time.monotonicMs()} ms: ${event}`);
    if (this.events.length > EVENTS_MAX) this.events.shift();
  }

  /** Runs a check inside a call of the queue, which must not see its failure. */
  #check(check) {
    try {
      check();
    } catch (error) {
      this.#violation ??= error;
    }
  }

  /** Tells the model if an election or a failed write has restarted the queue. */
  #noteTakeover() {
    const queue = this.leader.queues.get(QUEUE);
    if (queue !== this.#modelQueue) this.#model.takeOver();
    this.#modelQueue = queue;
  }

  /** Checks that the leader may send these jobs to a worker now. */
  checkAssignment(jobs) {
    this.#noteTakeover();
    this.#lastAssignmentMs = this.time.monotonicMs();
    this.#check(() => {
      assert.ok(!this.#isPaused, "a paused queue assigned a job");
      for (const { offset, record } of jobs) {
        const [{ value }] = decodeRecords(record);
        const job = this.#model.jobs[offset];
        assert.equal(decoder.decode(value), formatValue(job));
        if (job.generation > 0) this.coverage.correctedRuns++;
        this.#model.checkAssignment(offset);
        if (offset < this.#log.lowestOffset) this.coverage.runsAfterRetention++;
      }
    });
  }

  /** Checks that the leader may take a job from a worker that is running it. */
  checkRevocation(offset) {
    this.#check(() => this.#model.checkRevocation(offset));
  }

  /** Records that a worker starts a job, and returns the job's generation. */
  begin(worker, offset) {
    const { key, generation } = this.#model.jobs[offset];
    this.addTrace(`${worker} begins ${offset} of key ${key}`);
    this.#check(() => this.#model.begin(worker, offset));
    return generation;
  }

  /** Records that a worker has stopped running a job. */
  end(worker, offset) {
    this.#model.end(worker, offset);
  }

  /** Records that a worker has lost a job. */
  lost(offset) {
    this.#model.jobs[offset].lossCount += 1;
  }

  /** Returns the result of an attempt. One job in 20 always fails. */
  runHandler(offset, generation) {
    const result = offset % 20 === 3
      ? { outcome: "retry" }
      : this.#drawResult();
    // A run from before a retry must have no effect.
    const isCurrent = generation === this.#model.jobs[offset].generation;
    if (isCurrent) this.#model.request(offset, result.outcome);
    return result;
  }

  #drawResult() {
    const { random } = this;
    if (this.#phase === "liveness" || random.chance(this.#successRate)) {
      return { outcome: "done" };
    }
    if (random.chance(0.1)) return { outcome: "dead" };
    const outcome = random.chance(0.3) ? "postponed" : "retry";
    return { outcome, retryAfterMs: this.#drawWaitMs() };
  }

  /** Records that the queue has committed a result that a worker sent at `sentMs`. */
  confirm(result, sentMs) {
    const { offset, generation, outcome, retryAfterMs = 0 } = result;
    if (generation !== this.#model.jobs[offset].generation) return;
    if (outcome === "retry") this.#model.confirmFailure(result);
    this.addTrace(`${offset} is confirmed as ${outcome}`);
    this.#check(() =>
      this.#model.confirm(offset, outcome, sentMs + retryAfterMs)
    );
  }

  #readLetters() {
    const log = this.#log.findLog("default.dead");
    return readAllRecords(log).map((job, letterOffset) => {
      const read = (header) =>
        decoder.decode(job.headers.find(({ name }) => name === header).value);
      const offset = Number(read(DEAD_HEADERS.offset));
      const attempts = Number(read(DEAD_HEADERS.attempts));
      const value = decoder.decode(job.value);
      assert.equal(parseInt(value), offset);
      const position = { letterLogId: log.id, letterOffset };
      return { offset, ...position, attempts, reason: "", value, job };
    });
  }

  #checkLetters() {
    const letters = this.#readLetters().map(({ offset }) => offset);
    this.coverage.letters = letters.length;
    this.#model.checkEndings(letters);
  }

  /** Checks that ended jobs take no space in the store or in the replicated state. */
  #checkNothingRemains() {
    const { epoch, finished, failed, dead, deletedCount, store } = this.#state;
    const log = this.#log.findLog(storeName(QUEUE.logId, epoch));
    assert.deepEqual(listLiveKeys(log), []);
    assert.equal(finished.floor, this.#model.jobs.length);
    const { runs, chainCount } = store.summary;
    const counts = {
      ...{ failed: failed.size, dead: dead.length, deletedCount, chainCount },
      ...{ returned: store.returned.size, ended: store.endedCount },
      runs: runs.length,
    };
    assert.deepEqual(Object.entries(counts).filter(([, n]) => n !== 0), []);
  }
}
