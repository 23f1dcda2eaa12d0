/**
 * The model of the queue simulator. It knows only what producers, workers and the operator
 * have sent and were told. Each check throws if the queue contradicts that.
 */
import assert from "node:assert/strict";

/** The number of failed attempts after which a job is dead. */
export const ATTEMPTS_MAX = 3;

/** Returns the value of a job's record. Each retry of a dead job corrects it. */
export function formatValue({ offset, generation }) {
  return `${offset}/${generation}`;
}

/** The state of one job, as the clients have observed it. */
class ModelJob {
  /** The ending that the queue has confirmed: "done", "dead", "canceled" or "unknown". */
  ending;
  /** The monotonic time of that confirmation. */
  endedMs = Infinity;
  /** The endings that a client has requested, with or without a confirmation. */
  requestedEndings = [];
  /** The number of failures that handlers have reported. */
  failureCount = 0;
  /** The number of times that a worker has lost the job. */
  lossCount = 0;
  /** Whether the queue has confirmed a failure or a postponement. */
  hasRetry = false;
  /** The results of the failed attempts that the queue has confirmed. */
  confirmedFailures = [];
  /** Whether a client has requested a due time that the queue has not confirmed. */
  isDueTimeUnknown = false;
  /** Whether the operator has asked to make it due. */
  isReleased = false;
  /** The key by which the queue orders it, if any. */
  key;
  /** Whether it was added before the queue ordered by key, so that it may pass other jobs. */
  isUnordered = false;
  /** Whether the queue has confirmed that a newer job replaces it. */
  isReplaced = false;
  /** Whether it was replaced before the queue became idle. */
  mustHaveEnded = false;
  /** The number of times that the operator has retried it after its death. */
  generation = 0;
  /** Whether its last retry has no confirmation yet. */
  isReopening = false;
  /** The jobs of its key that were due when it was added or retried, and so precede it. */
  predecessors = [];

  constructor({ offset, recordKey, dueMs }) {
    Object.assign(this, { offset, recordKey, firstDueMs: dueMs, dueMs });
  }

  get hasFailed() {
    return this.confirmedFailures.length > 0;
  }

  get mayBeDead() {
    // A job's first loss uses no attempt (see core/cluster/queues/job_dispatcher.ts).
    const usedCount = this.failureCount + Math.max(0, this.lossCount - 1);
    return usedCount >= ATTEMPTS_MAX || this.requestedEndings.includes("dead");
  }

  get mayHaveEnded() {
    return this.requestedEndings.length > 0 || this.mayBeDead;
  }

  /** Whether it is between two attempts, so that the other jobs of its key must wait. */
  get blocksKey() {
    return this.hasFailed && !this.isUnordered && !this.mayHaveEnded;
  }

  /** Whether it must wait for a job that blocks its key, because it has no place of its own. */
  get awaitsItsTurn() {
    return this.key !== undefined && !this.isUnordered && !this.hasRetry &&
      !this.isDueTimeUnknown;
  }
}

/** The jobs of one queue. */
export class QueueModel {
  /** The jobs by offset. */
  readonly jobs = [];
  readonly #clock;
  /** The jobs that workers are running, by "worker offset". */
  readonly #running = new Map();
  #isByKey = false;
  /** The offset below which the current leader must have read the log. */
  #readEnd = 0;

  constructor(clock) {
    this.#clock = clock;
  }

  /** Adds a job. `dueMs` is 0 without a delay. */
  add({ key, dueMs }) {
    const offset = this.jobs.length;
    this.jobs.push(new ModelJob({ offset, recordKey: key, dueMs }));
    if (!this.#isByKey || key === undefined) return;
    const nowMs = this.#clock.wallMs();
    const predecessors = this.#listOpenJobs(key)
      .filter(({ firstDueMs }) => firstDueMs <= nowMs);
    Object.assign(this.jobs[offset], { key, predecessors });
  }

  /** Records a takeover, after which jobs keep only the order of their offsets. */
  takeOver() {
    this.#readEnd = 0;
    for (const job of this.jobs) job.predecessors = [];
  }

  /** Returns the jobs of a key that have a place in its order, and cannot have ended. */
  #listOpenJobs(key) {
    return this.jobs.filter((job) =>
      job.key === key && !job.mayHaveEnded && !job.isReleased
    );
  }

  /** Records that the queue orders by key from now on. */
  startKeyOrder() {
    this.#isByKey = true;
    for (const job of this.jobs) {
      job.key = job.recordKey;
      job.isUnordered = true;
    }
  }

  /** Records that the operator retries a dead job. What was said about it no longer counts. */
  reopen(offset) {
    const previous = this.jobs[offset];
    assert.ok(
      previous.mayBeDead,
      `job ${offset} is dead, but has attempts left`,
    );
    const { recordKey, key, generation } = previous;
    const job = new ModelJob({ offset, recordKey, dueMs: 0 });
    // It follows the jobs of its key that are due, whatever their offsets.
    const predecessors = key === undefined ? [] : this.#listOpenJobs(key)
      .filter((other) =>
        other.firstDueMs === 0 && other.offset < this.#readEnd
      );
    const state = {
      key,
      predecessors,
      isReleased: true,
      isReopening: true,
      generation: generation + 1,
    };
    this.jobs[offset] = Object.assign(job, state);
  }

  /** Checks that the queue may assign a job now. */
  checkAssignment(offset) {
    const job = this.jobs[offset];
    assert.ok(!job.ending, `job ${offset} runs after it was ${job.ending}`);
    assert.ok(!job.isReplaced, `job ${offset} runs after it was replaced`);
    // A worker that reports a success takes the job, whatever it waits for.
    if (job.requestedEndings.includes("done")) return;
    const first = job.predecessors.find((other) => !other.mayHaveEnded);
    if (first) {
      assert.fail(
        `job ${offset} overtakes ${first.offset}, which was due before it`,
      );
    }
    this.#checkKeyIsFree(job);
    if (job.isReleased) return;
    if (job.firstDueMs === 0 && job.key === undefined && job.dueMs === 0) {
      this.#readEnd = Math.max(this.#readEnd, offset);
    }
    const earlyMs = job.dueMs - this.#clock.wallMs();
    assert.ok(earlyMs <= 0, `job ${offset} runs ${earlyMs} ms early`);
    if (job.key === undefined || job.isUnordered) return;
    const passed = this.jobs.slice(0, offset).find((other) =>
      other.key === job.key && other.firstDueMs <= job.firstDueMs &&
      !other.mayHaveEnded && !other.isReleased
    );
    if (passed) {
      assert.fail(
        `job ${offset} overtakes ${passed.offset}, which precedes it`,
      );
    }
  }

  /** Checks that a job does not start between the attempts of another job of its key. */
  #checkKeyIsFree(job) {
    if (!job.awaitsItsTurn) return;
    const failed = this.jobs
      .find((other) => other.blocksKey && other.key === job.key);
    if (failed) {
      assert.fail(`job ${job.offset} passes the failed job ${failed.offset}`);
    }
  }

  /** Checks that the queue may take a running job from its worker. A replacement may not. */
  checkRevocation(offset) {
    const job = this.jobs[offset];
    const { requestedEndings: endings } = job;
    const isOnlyReplaced = endings.length > 0 &&
      endings.every((it) => it === "replaced");
    // The worker may hold an attempt that has already ended, or that it has lost.
    const hasOtherCause = job.isReleased || job.isDueTimeUnknown ||
      job.lossCount > 0;
    assert.ok(
      !isOnlyReplaced || hasOtherCause,
      `a replacement aborts job ${offset}`,
    );
  }

  /** Records that a worker starts a job, and checks that no other job of its key runs. */
  begin(worker, offset) {
    const job = this.jobs[offset];
    for (const [name, other] of this.#running) {
      // The queue cannot tell a disconnected worker that it has lost its job.
      const mayBeRevoked = other.requestedEndings.length > 0 ||
        other.isReleased;
      const conflicts = other === job ||
        (job.key !== undefined && other.key === job.key && !other.isUnordered);
      assert.ok(
        !conflicts || mayBeRevoked,
        `"${name}" and "${worker} ${offset}" run at the same time`,
      );
    }
    this.#running.set(`${worker} ${offset}`, job);
  }

  /** Records that a worker has stopped running a job. */
  end(worker, offset) {
    this.#running.delete(`${worker} ${offset}`);
  }

  /** Records the result of a handler, or the decision of the operator, before it is sent. */
  request(offset, outcome) {
    const job = this.jobs[offset];
    if (outcome === "retry") job.failureCount += 1;
    if (outcome === "released") job.isReleased = true;
    if (["retry", "postponed", "released"].includes(outcome)) {
      job.isDueTimeUnknown = true;
    } else job.requestedEndings.push(outcome);
  }

  /** Records that the queue has committed a request. `dueMs` is the time of a retry. */
  confirm(offset, outcome, dueMs = 0) {
    const job = this.jobs[offset];
    assert.ok(!job.mustHaveEnded, `job ${offset} is replaced, but still open`);
    if (["retry", "postponed", "released"].includes(outcome)) {
      job.isDueTimeUnknown = job.isReleased;
      job.hasRetry = true;
      job.dueMs = dueMs;
      return;
    }
    assert.ok(
      [undefined, "unknown", outcome].includes(job.ending),
      `job ${offset} was ${job.ending}, and is ${outcome}`,
    );
    // The death of a replaced job is committed as a cancellation.
    const isAmended = outcome === "dead" &&
      job.requestedEndings.includes("replaced");
    job.ending = isAmended ? "unknown" : outcome;
    job.endedMs = this.#clock.monotonicMs();
  }

  /** Records that the queue has counted a failure. A worker may send a result twice. */
  confirmFailure(result) {
    const job = this.jobs[result.offset];
    job.confirmedFailures = [...new Set([...job.confirmedFailures, result])];
  }

  /** Records that the queue has refused a decision of the operator, because the job has ended. */
  refuse(offset, decision) {
    const job = this.jobs[offset];
    const index = job.requestedEndings.indexOf(decision);
    if (index !== -1) job.requestedEndings.splice(index, 1);
    assert.ok(job.mayHaveEnded, `job ${offset} is open, but cannot be changed`);
    job.ending ??= "unknown";
    job.endedMs = Math.min(job.endedMs, this.#clock.monotonicMs());
  }

  /** Returns the jobs of an idle queue whose state depends on a request that was not confirmed. */
  listUncertainJobs() {
    for (const job of this.jobs) job.mustHaveEnded = job.isReplaced;
    return this.jobs.filter((job) =>
      !job.ending && (job.mayHaveEnded || job.isDueTimeUnknown)
    );
  }

  /**
   * Checks the totals of the store. The queue must be idle, every wait must be long, and
   * no job may be uncertain. Returns the number of open jobs.
   */
  checkIdleStore({ delayed, retrying, blocked }) {
    const nowMs = this.#clock.wallMs();
    const open = this.jobs.filter((job) => !job.ending);
    const { due = [], later = [] } = Object.groupBy(
      open,
      ({ dueMs }) => dueMs <= nowMs ? "due" : "later",
    );
    for (const { offset, key } of due) {
      const isBlocked = key !== undefined &&
        later.some((other) => other.key === key && other.hasRetry);
      assert.ok(isBlocked, `job ${offset} is due, but does not run`);
    }
    // A job that has started can be blocked too, and counts as retrying if it has failed.
    const started = later.filter((job) =>
      job.hasRetry && job.key !== undefined
    );
    const keyCount = new Set(started.map(({ key }) => key)).size;
    const blockedMax = due.length + started.length - keyCount;
    const blockedMin = due
      .filter((job) => job.failureCount === 0 && job.lossCount < 2).length;
    // A job that was running when the order began can keep its key in memory.
    if (started.some((job) => job.isUnordered)) {
      assert.ok(delayed + retrying + blocked <= open.length);
      return open.length;
    }
    assert.equal(delayed + retrying + blocked, open.length);
    assert.ok(
      blocked >= blockedMin && blocked <= blockedMax,
      `${blocked} jobs are blocked, not ${blockedMin} to ${blockedMax}`,
    );
    return open.length;
  }

  /** Checks the end of every job, given the job offsets of all dead letters. */
  checkEndings(letters) {
    for (const job of this.jobs) {
      const { offset, ending, requestedEndings } = job;
      const count = letters.filter((letter) => letter === offset).length -
        job.generation;
      assert.ok(count <= 1, `job ${offset} has ${count} dead letters`);
      if (count === 1) {
        assert.ok(
          job.mayBeDead,
          `job ${offset} is dead, but has attempts left`,
        );
        assert.ok(
          ending !== "done" && ending !== "canceled",
          `job ${offset} was ${ending}, and has a dead letter`,
        );
        continue;
      }
      assert.ok(ending !== "dead", `job ${offset} has no dead letter`);
      assert.ok(
        requestedEndings.some((it) => it !== "dead"),
        `job ${offset} is lost`,
      );
    }
  }
}
