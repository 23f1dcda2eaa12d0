/**
 * The session of a worker on a topic. It runs one `WorkSession` for each partition,
 * adds sessions when the topic grows, and shares one concurrency limit among them.
 * The failure of one session fails the worker.
 */
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { QUEUE_JOBS_PER_WORKER_MAX } from "../../core/limits.ts";
import { sleep } from "../../core/timing/time.ts";
import {
  type Job as WireJob,
  JobResult_Outcome as Outcome,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import {
  abandonOnAbort,
  isHandledByStreams,
  outageWarning,
  retryDuringOutage,
  throttleWarnings,
  waitsAtStartup,
} from "./outages.ts";
import type { Queues } from "./queues.ts";
import { SharedCapacity } from "./shared_capacity.ts";
import { createTopicQueues } from "./topic_queues.ts";
import type { PartitionInfo, TopicInfo, Topics } from "./topics.ts";
import {
  type HeldJob,
  type JobOutput,
  type JobSource,
  type WorkDependencies,
  WorkSession,
  type WorkSessionOptions,
} from "./work_session.ts";

/** The interval at which a worker checks for new partitions. */
const GROWTH_CHECK_INTERVAL_MS = 2_000;
/** The kinds of warning that concern all partitions alike. */
const CLUSTER_WARNINGS: readonly unknown[] = [
  "queue_outage",
  "queue_reconnected",
];

/**
 * A topic, and the APIs with which a worker manages its queues.
 * @internal
 */
export interface WorkTopic {
  readonly name: string;
  readonly topics: Pick<Topics, "describe">;
  readonly queues: Pick<Queues, "list" | "import" | "getCountMax">;
  /** Creates the topic before the worker starts. */
  readonly open?: () => Promise<void>;
}

/** A worker's connections to the queues of all partitions of a topic. */
export class TopicWorkSession implements JobSource {
  readonly #deps: WorkDependencies;
  readonly #topic: WorkTopic;
  readonly #options: WorkSessionOptions;
  readonly #capacity: SharedCapacity;
  /** The sessions by partition. */
  readonly #sessions: WorkSession[] = [];
  /** The runs of the sessions. They do not reject. */
  readonly #runs: Promise<void>[] = [];
  /** Aborted when the worker accepts no further jobs. */
  readonly #stopped = new AbortController();
  readonly #errors: unknown[] = [];
  #hasStarted = false;
  #topicId: number | undefined;

  constructor(
    deps: WorkDependencies,
    topic: WorkTopic,
    options: WorkSessionOptions,
  ) {
    this.#deps = deps;
    this.#topic = topic;
    this.#options = options;
    this.#capacity = new SharedCapacity({
      limit: Math.min(options.capacity, QUEUE_JOBS_PER_WORKER_MAX),
      scheduler: deps.scheduler,
      countPartitions: () => this.#sessions.length,
      setCapacity: (partition, capacity) =>
        this.#sessions[partition]!.setCapacity(capacity),
    });
  }

  /** After a failure, the other partitions finish their jobs before it rejects. */
  async run(): Promise<void> {
    await this.#followGrowth().catch((error) => this.#fail(error));
    await Promise.all(this.#runs);
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  sendResult(job: HeldJob): void {
    this.#sessions[job.partition!]!.sendResult(job);
  }

  transact(job: HeldJob, output: JobOutput): Promise<void> {
    return this.#sessions[job.partition!]!.transact(job, output);
  }

  onJobEnded(job: HeldJob): void {
    this.#capacity.release(job.partition!);
  }

  stopAcceptingJobs(): void {
    if (this.#stopped.signal.aborted) return;
    this.#stopped.abort();
    this.#capacity.stop();
    for (const session of this.#sessions) session.stopAcceptingJobs();
  }

  close(): void {
    this.stopAcceptingJobs();
    for (const session of this.#sessions) session.close();
  }

  #fail(error: unknown): void {
    if (this.#errors.push(error) === 1) this.close();
  }

  async #followGrowth(): Promise<void> {
    const { signal } = this.#stopped;
    const { mayWaitAtStartup, onWarning } = this.#options;
    const { clock, pool } = this.#deps;
    const warn = throttleWarnings(clock, onWarning);
    const startup = retryDuringOutage(() => this.#addPartitions(), {
      ...this.#deps,
      reconnectTimeoutMs: Infinity,
      signal,
      shouldRetry: (error) => waitsAtStartup(error, { pool, mayWaitAtStartup }),
      onWait: (error) => warn(outageWarning(error)),
    });
    await abandonOnAbort(startup, signal);
    this.#hasStarted = true;
    for (;;) {
      await sleep(this.#deps.scheduler, GROWTH_CHECK_INTERVAL_MS, signal);
      if (signal.aborted) return;
      try {
        await abandonOnAbort(this.#checkGrowth(), signal);
      } catch (error) {
        // The session of partition 0 warns about an outage.
        if (!isHandledByStreams(error)) throw error;
      }
    }
  }

  async #checkGrowth(): Promise<void> {
    const { partitionCount } = await this.#describe({ partitions: false });
    if (partitionCount > this.#sessions.length) await this.#addPartitions();
  }

  /** Starts a session for each partition that has none. */
  async #addPartitions(): Promise<void> {
    if (!this.#hasStarted) await this.#topic.open?.();
    const info = await this.#describe({ partitions: true });
    await createTopicQueues(this.#topic.queues, info, this.#options.queue);
    if (this.#stopped.signal.aborted) return;
    for (const partition of info.partitions.slice(this.#sessions.length)) {
      const session = this.#newSession(partition);
      this.#sessions.push(session);
      this.#runs.push(session.run().catch((error) => this.#fail(error)));
    }
  }

  /** Describes the topic. Throws `not_found` if it is no longer the same one. */
  async #describe(options: { partitions: boolean }): Promise<TopicInfo> {
    const { name, topics } = this.#topic;
    const id = this.#topicId;
    const info = await topics.describe(name, options).catch((error) => {
      if (id === undefined || !isProglogError(error, "not_found")) throw error;
    });
    if (info === undefined || (id !== undefined && info.id !== id)) {
      throw new ProglogError(
        "not_found",
        `Cannot continue to work on topic "${name}": it was deleted or renamed`,
      );
    }
    this.#topicId = info.id;
    return info;
  }

  #newSession({ partition, log, logId }: PartitionInfo): WorkSession {
    const { queue, onWarning } = this.#options;
    return new WorkSession(this.#deps, {
      ...this.#options,
      queue: { ...queue, log },
      logId,
      capacity: 1,
      // A new partition must not end a running worker.
      mayWaitAtStartup: this.#options.mayWaitAtStartup || this.#hasStarted,
      onJob: (job) => this.#receive(job, partition),
      onWarning: (warning) => {
        const isRepeated = partition > 0 &&
          CLUSTER_WARNINGS.includes(warning.details["kind"]);
        if (!isRepeated) onWarning(warning);
      },
    });
  }

  /** Passes a job to the worker, or releases it if the worker has no free slot. */
  #receive(job: WireJob, partition: number): HeldJob {
    const isAccepted = !this.#stopped.signal.aborted &&
      this.#capacity.tryAcquire(partition);
    if (isAccepted) return this.#options.onJob(job, partition);
    const surplusJob: HeldJob = {
      partition,
      offset: Number(job.offset),
      attempt: job.attempt,
      epoch: job.epoch,
      result: { outcome: Outcome.RELEASED },
      isAborted: false,
      onConfirmed: () => undefined,
      onLost: () => undefined,
      onLeaseExpired: () => true,
    };
    this.sendResult(surplusJob);
    return surplusJob;
  }
}
