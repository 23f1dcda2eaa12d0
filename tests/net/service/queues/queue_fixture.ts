/** A work queue on its leader, in virtual time. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { createLeaderQueues } from "../../../support/leader_queues.ts";
import { computeQueueStats } from "../../../../net/service/queues/stats/queue_stats.ts";
import type { AssignedJob } from "../../../../net/service/queues/worker_link.ts";
import { makeLogService } from "../../../support/log_service.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";

export const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const LIMITS = { bytesMax: undefined, ageMaxMs: undefined };
export const LEASE_MS = 1_000;
export const DAY_MS = 86_400_000;
const utf8 = new TextEncoder();

/** Records what the queue has sent to a worker. */
interface TestWorker {
  readonly name: string;
  readonly jobs: AssignedJob[];
  readonly revoked: number[];
  isSilent: boolean;
  claims?: unknown;
  ended?: ProglogError;
  leave?: (how: string) => Promise<void>;
}

/** A test fixture with one queue. `lead` simulates a leader change. */
export class Fixture {
  readonly log;
  readonly time;
  readonly group;
  /** The log and the name of the queue. */
  ref = QUEUE;
  queues;
  queue;

  constructor({ log, time }) {
    this.log = log;
    this.time = time;
    this.group = toGroupReplica(log, LIMITS);
  }

  get state() {
    const state = this.group.queues.get(this.ref);
    assert.ok(state);
    return state;
  }

  get stats() {
    const { state, log, queue, time } = this;
    return computeQueueStats({
      replica: this.group,
      state,
      log,
      queue,
      nowMs: time.wallMs(),
    });
  }

  lead(nodeBudget = undefined) {
    const { group, time, log } = this;
    this.queues?.close();
    this.queues = createLeaderQueues({
      replica: group,
      nodeBudget,
      time,
      log: (name) => log.findLog(name),
    });
    this.queue = this.queues.open(this.state);
  }

  /** Appends jobs with the same key and delay. */
  async add(count, { key = "", delayMs = 0 } = {}) {
    const value = utf8.encode(`${this.time.wallMs() + delayMs}`);
    const headers = delayMs ? [{ name: "proglog-not-before", value }] : [];
    const record = { value: new Uint8Array(1), key: utf8.encode(key), headers };
    for (let left = count; left > 0; left -= 10_000) {
      const batch = Array(Math.min(left, 10_000)).fill(record);
      const records = encodeRecords(batch);
      await this.time.settled(
        this.log.propose({ records, count: batch.length }),
      );
    }
  }

  /** Joins a worker. A stream sends heartbeats until `isSilent`. */
  async join(
    name,
    { kind = "stream", capacity = 1, holding = [], leaseMs = LEASE_MS } = {},
  ) {
    const { queue, time } = this;
    const worker: TestWorker = {
      name,
      jobs: [],
      revoked: [],
      isSilent: kind === "poll",
    };
    const leave = (how) => queue.callEnded(name, link, how);
    const link = {
      kind,
      deliver: (jobs) => {
        worker.jobs.push(...jobs);
        if (kind === "poll") leave("unknown");
        return true;
      },
      revoke: (offsets) => worker.revoked.push(...offsets),
      logChanged: () => undefined,
      end: (reason) => worker.ended = reason,
    };
    const call = { link, capacity };
    worker.claims = await time.settled(
      queue.join(name, { leaseMs, holding, call }),
    );
    const heartbeat = () => {
      if (worker.isSilent || worker.ended) return;
      queue.renew(name);
      time.after(LEASE_MS / 3, heartbeat);
    };
    heartbeat();
    worker.leave = async (how) => {
      worker.isSilent = true;
      leave(how);
      await time.run(300);
    };
    await time.run(10);
    return worker;
  }

  /** Reports results, and returns the offsets that were rejected. */
  async settle(name, jobs, outcome, more = {}) {
    const results = jobs.map((job) => ({ ...job, outcome, ...more }));
    const { lost, written } = this.queue.settle(name, results);
    await this.time.settled(written);
    await this.time.run(10);
    return lost;
  }
}

/** Tests a queue with some settings. */
export function testQueue(name, test, settings = {}) {
  Deno.test(name, async () => {
    const fixture = new Fixture(await makeLogService());
    const bytes = encodeQueueCommand({
      kind: "open",
      ...QUEUE,
      offset: 0,
      createdBy: "",
      ...settings,
    });
    await fixture.time.settled(
      fixture.group.execute({ section: QUEUES, bytes }),
    );
    fixture.lead();
    try {
      await test(fixture);
    } finally {
      fixture.queues.close();
      await fixture.log.stop();
    }
  });
}

/** Formats jobs as "offset/attempt". */
export const formatJobs = ({ jobs }) =>
  jobs.map((job) => `${job.offset}/${job.attempt}`);
