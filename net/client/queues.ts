/** Work queues as an operator sees them. Part of ProglogClient. */
import {
  type Checks,
  flag,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  JobResult_Outcome as Outcome,
  type PutQueueRequestSchema,
  type Queue,
  Queues as QueueService,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import type { MessageInitShape } from "../rpc/protobuf.ts";
import type { Ask } from "./ask.ts";

/** A work queue as the leader sees it. */
export interface QueueInfo {
  /** Name of its log. */
  readonly log: string;
  /** Its own name, which is that of its cursor. */
  readonly queue: string;
  /** A job that has failed this often is dead. */
  readonly attemptsMax: number;
  /** Delay before the second attempt. */
  readonly retryMs: number;
  /** Jobs with the same record key run one after another. */
  readonly byKey: boolean;
  /** Connected now. */
  readonly workers: number;
  /** Jobs that are neither done nor dead. */
  readonly open: number;
  /** Open jobs that workers have now. */
  readonly running: number;
  /** Open jobs that failed and wait for another attempt. */
  readonly failed: number;
  /** Dead letters since the queue was created. */
  readonly dead: number;
  /** The first open job; undefined if there is none. */
  readonly oldest: OldestJob | undefined;
}

/** The job that has waited for the longest time. */
export interface OldestJob {
  /** Of its record. */
  readonly offset: number;
  /** How often it has failed. */
  readonly attempts: number;
  /** Since it was appended, or since its time came; 0 for a time to come. */
  readonly ageMs: number;
  /** Name of its worker; undefined if no worker has it. */
  readonly worker: string | undefined;
}

/** Names a job of a queue that no worker has now. */
export interface JobName {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** Of its record. */
  readonly offset: WholeNumber;
}

/** Names a queue and its settings, as in `WorkOptions`. Missing ones stay as they are. */
export interface QueueSettings {
  /** Log name; default "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** Number of failed attempts after which a job is dead. */
  readonly attemptsMax?: WholeNumber;
  /** Delay before the second attempt. */
  readonly retryMs?: WholeNumber;
  /** Whether jobs with the same key run one after another. */
  readonly byKey?: boolean;
}

const SETTINGS = {
  log: optional(text),
  queue: text,
  attemptsMax: optional(wholeNumber),
  retryMs: optional(wholeNumber),
  byKey: optional(flag),
} satisfies Checks<QueueSettings>;
const LISTING = { log: optional(text) };
const JOB = {
  log: optional(text),
  queue: text,
  offset: wholeNumber,
} satisfies Checks<JobName>;

/** The work queues of a cluster; `ProglogClient.queues`. */
export class Queues {
  readonly #ask: Ask;

  /** @internal */
  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /** Of one log, or of all that the caller may read; by log and name. */
  async *list(
    options: { log?: string } = {},
  ): AsyncGenerator<QueueInfo, void, undefined> {
    const { log } = readOptions(options, LISTING, { call: "queues.list()" });
    const { method } = QueueService;
    const request = log === undefined ? {} : { log };
    const { queues } = await this.#ask(method.listQueues, request);
    yield* queues.map(infoOf);
  }

  /** Creates a queue or changes its settings. Retention by age then keeps its jobs. */
  async put(options: QueueSettings): Promise<void> {
    const { log = "", queue, attemptsMax, retryMs, byKey } = readOptions(
      options,
      SETTINGS,
      {
        call: "queues.put()",
        critical: ["log", "byKey"],
      },
    );
    await this.import({
      options: {
        ...{ log, queue },
        ...(attemptsMax !== undefined && { attemptsMax }),
        ...(retryMs !== undefined && { retryMs }),
        ...(byKey !== undefined && { byKey }),
      },
    });
  }

  /** @internal Sends PutQueue, with the progress of a backup. */
  async import(
    request: MessageInitShape<typeof PutQueueRequestSchema>,
  ): Promise<void> {
    await this.#ask(QueueService.method.putQueue, request);
  }

  /** The next free worker gets it, also before its time. Throws `conflict`. */
  async retry(job: JobName): Promise<void> {
    await this.#settle(job, { outcome: Outcome.RELEASED });
  }

  /** It goes into the log of dead letters, with this reason. Throws `conflict`. */
  async discard(job: JobName, reason: string): Promise<void> {
    const result = { outcome: Outcome.DEAD, reason: text(reason, "reason") };
    await this.#settle(job, result);
  }

  async #settle(
    job: JobName,
    result: { readonly outcome: Outcome; readonly reason?: string },
  ): Promise<void> {
    const isDiscard = result.outcome === Outcome.DEAD;
    const { log = "", queue, offset } = readOptions(job, JOB, {
      call: isDiscard ? "queues.discard()" : "queues.retry()",
      extras: "all",
      critical: ["log"],
      isDestructive: true,
    });
    const { lost } = await this.#ask(QueueService.method.settleJobs, {
      ...{ log, queue },
      results: [{ ...result, offset: BigInt(offset) }],
    });
    if (lost.length === 0) return;
    const message =
      `Cannot change job ${offset}: it is finished, or a worker has it`;
    throw new ProglogError("conflict", message, { details: { offset } });
  }
}

function infoOf(queue: Queue): QueueInfo {
  const { log, name, attemptsMax, retryMs, byKey } = queue;
  const { workers, running, failed, oldestOffset } = queue;
  return {
    ...{ log, queue: name, attemptsMax, retryMs, byKey },
    ...{ workers, running, failed },
    open: Number(queue.open),
    dead: Number(queue.dead),
    oldest: oldestOffset === undefined ? undefined : {
      offset: Number(oldestOffset),
      attempts: queue.oldestAttempts,
      ageMs: Number(queue.oldestMs),
      worker: queue.oldestWorker || undefined,
    },
  };
}
