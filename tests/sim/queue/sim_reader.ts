/**
 * A reader of the queue simulator. It looks up, lists and counts jobs while they change, and
 * compares each answer with the model. An answer must have been true at some time between
 * its request and its response.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { JobState } from "../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { JobInspector } from "../../../net/service/queues/jobs/job_inspector.ts";
import { JobListing } from "../../../net/service/queues/jobs/job_listing.ts";
import { countJobs } from "../../../net/service/queues/stats/queue_stats.ts";
import { createTestCall } from "../../support/test_service.ts";
import { formatValue } from "./queue_model.ts";

const SCOPE = { log: "default", queue: "jobs" };
const PAGE_SIZE = 40;
const PAUSE_MAX_MS = 400;
const LOOKUPS_PER_ROUND = 8;
/** The time for which a job that has ended may block its key, because writes can fail. */
const RELEASE_MAX_MS = 10_000;

const decoder = new TextDecoder();

/** Reads the queue in the background until `stop` is called. */
export class SimReader {
  readonly #sim;
  readonly #model;
  readonly #controller = new AbortController();

  constructor(sim, model) {
    this.#sim = sim;
    this.#model = model;
  }

  /** Resolves once the reader has stopped. Rejects if an answer is wrong. */
  async run() {
    const { time, random } = this.#sim;
    const { signal } = this.#controller;
    while (!signal.aborted) {
      await new Promise((wake) => time.after(random.below(PAUSE_MAX_MS), wake));
      const { queues } = this.#sim.leader;
      const round = new Round(this.#sim, this.#model, signal);
      try {
        await round.run();
      } catch (error) {
        // A node that has lost the leadership passes the request to the next leader.
        const isRepeated = queues !== this.#sim.leader.queues;
        const isExpected = isRepeated || isProglogError(error) ||
          signal.aborted;
        if (!isExpected) throw error;
      }
    }
  }

  stop() {
    this.#controller.abort();
  }
}

/** The requests that one leader answers between two pauses of the reader. */
class Round {
  readonly #sim;
  readonly #model;
  readonly #raftGroup;
  readonly #call;

  constructor(sim, model, signal) {
    const { queues } = sim.leader;
    this.#sim = sim;
    this.#model = model;
    this.#raftGroup = {
      ...queues.host,
      consumers: { queues },
      guard: { authorize: () => undefined },
      plan: { generation: 0 },
    };
    this.#call = createTestCall({ signal });
  }

  /** A new inspector. As in an agent, each serves one request. */
  get #inspector() {
    return new JobInspector(this.#raftGroup, SCOPE, this.#call);
  }

  async run() {
    const { random, coverage } = this.#sim;
    this.#checkCounts();
    for (let count = 0; count < LOOKUPS_PER_ROUND; count++) {
      await this.#checkLookup(random.below(this.#model.jobs.length));
      coverage.lookups += 1;
    }
    if (!random.chance(0.15)) return;
    await (random.chance(0.7) ? this.#checkOpenJobs() : this.#checkDeadJobs());
    coverage.listings += 1;
  }

  #checkCounts() {
    const { queue: state, openedLog: { log } } = this.#inspector;
    const { open, deleted } = countJobs({
      ...{ state, log, nowMs: this.#sim.time.wallMs() },
      queue: this.#raftGroup.consumers.queues.get(state),
    });
    const { jobs } = this.#model;
    const isOpen = (job) =>
      !job.mayHaveEnded && !job.isReopening && job.offset < log.stableOffset;
    const openMin = jobs.filter(isOpen).length;
    // A dead job counts as open until its letter is written.
    const openMax = jobs.filter(({ ending }) => !ending).length +
      state.dead.length;
    assert.ok(
      open >= openMin && open <= openMax,
      `${open} jobs are open, not ${openMin} to ${openMax}`,
    );
    assert.equal(deleted, 0, "jobs count as deleted");
  }

  async #checkLookup(offset) {
    const [before] = this.#observe([this.#model.jobs[offset]]);
    if (before === undefined) return;
    try {
      this.#checkAnswer(before, await this.#inspector.getJob(offset));
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
      const { lowestOffset } = this.#inspector.openedLog.log;
      const { job } = before;
      assert.ok(
        offset < lowestOffset && job.mayHaveEnded && job.ending !== "dead",
        `job ${offset} is not found`,
      );
    }
  }

  async #checkOpenJobs() {
    const observations = this.#observe(this.#model.jobs);
    const listed = await this.#list(JobState.UNSPECIFIED);
    for (const before of observations) {
      const { job } = before;
      const answer = listed.get(job.offset);
      if (answer !== undefined) this.#checkAnswer(before, answer);
      else assert.ok(job.mayHaveEnded, `open job ${job.offset} is not listed`);
    }
  }

  async #checkDeadJobs() {
    const observations = this.#observe(this.#model.jobs);
    const { coverage } = this.#sim;
    const countFailures = () => coverage.rejectedWrites + coverage.lateCommits;
    const failureCount = countFailures();
    const listed = await this.#list(JobState.DEAD);
    // The listing of queues counts the jobs whose letters cannot be written.
    const isComplete = countFailures() === failureCount;
    for (const { job, ending } of observations) {
      const { offset } = job;
      if (!listed.has(offset)) {
        assert.ok(
          ending !== "dead" || !isComplete,
          `dead job ${offset} is not listed`,
        );
      } else if (job.generation === 0) {
        // The operator of the simulator resolves no letters.
        assert.ok(job.mayBeDead, `job ${offset} is listed as dead`);
      }
    }
  }

  /** Returns the jobs of all pages of a listing, by offset. */
  async #list(state) {
    const listed = new Map();
    let range;
    do {
      const listing = new JobListing(this.#raftGroup, this.#inspector);
      const request = { state, limit: PAGE_SIZE, range };
      const page = await listing.listPage(request, (job) => job);
      for (const job of page.jobs) listed.set(job.offset, job);
      range = page.next;
    } while (range !== undefined);
    return listed;
  }

  /** Returns what the model knows before a request, except of jobs that are being added. */
  #observe(jobs) {
    const { stableOffset } = this.#inspector.openedLog.log;
    const { time } = this.#sim;
    const moment = {
      wallMs: time.wallMs(),
      startMs: time.monotonicMs(),
      failedJobs: this.#model.jobs.filter(({ hasFailed }) => hasFailed),
    };
    return jobs.filter((job) => job.offset < stableOffset && !job.isReopening)
      .map((job) => ({ ...job, ...moment, job }));
  }

  /** Checks the description of a job, unless the operator has retried it meanwhile. */
  #checkAnswer(before, answer) {
    const { job, ending } = before;
    if (job !== this.#model.jobs[job.offset]) return;
    const state = answer.isCanceled
      ? "canceled"
      : JobState[answer.state].toLowerCase();
    const check = (isTrue, fact) =>
      assert.ok(isTrue, `job ${job.offset} is shown as ${state}, but ${fact}`);
    const isRequested = (...endings) =>
      job.requestedEndings.some((it) => endings.includes(it));
    check([undefined, "unknown", state].includes(ending), `is ${ending}`);
    if (answer.record !== undefined) {
      const value = decoder.decode(answer.record.value);
      check(value === formatValue(job), `has the value ${value}`);
    }
    const attemptsMin = before.confirmedFailures.length;
    check(
      answer.attempts >= attemptsMin,
      `has only ${answer.attempts} attempts`,
    );
    if (state === "done") check(isRequested("done"), "has not succeeded");
    else if (state === "dead") check(job.mayBeDead, "has attempts left");
    else if (state === "canceled") {
      check(isRequested("canceled", "replaced"), "was not canceled");
    } else this.#checkOpenJob(before, { ...answer, state }, check);
  }

  #checkOpenJob(before, { state, attempts, record }, check) {
    const { job } = before;
    check(before.ending === undefined && state !== "resolved", "has ended");
    check(record !== undefined, "has no record");
    if (job.generation === 0) {
      const attemptsMax = job.failureCount + job.lossCount;
      check(attempts <= attemptsMax, `has ${attempts} attempts`);
    }
    if (state === "blocked") {
      check(this.#mayBeBlocked(before), "is first in its key");
    }
    if (state === "ready") {
      check(!mustBeBlocked(before), "follows a failed job");
    }
    const hasDueTime = before.dueMs === job.dueMs && !job.isDueTimeUnknown &&
      !before.isDueTimeUnknown && job.requestedEndings.length === 0;
    if (hasDueTime && (state === "ready" || state === "blocked")) {
      check(job.dueMs <= this.#sim.time.wallMs(), "is not due");
    }
    // The leader adds the delay of a postponement to its own time.
    if (hasDueTime && state === "delayed" && !job.hasRetry) {
      check(job.dueMs > before.wallMs, "is due");
    }
  }

  #mayBeBlocked({ job, startMs }) {
    return job.key !== undefined &&
      this.#model.jobs.some((other) =>
        other !== job && other.key === job.key &&
        other.endedMs > startMs - RELEASE_MAX_MS
      );
  }
}

/** Reports whether another job of a job's key was between two attempts during a request. */
function mustBeBlocked({ job, failedJobs }) {
  // A job that is replaced during a takeover stays first while it may be running.
  return job.awaitsItsTurn && !job.requestedEndings.includes("replaced") &&
    failedJobs.some((other) => other.blocksKey && other.key === job.key);
}
