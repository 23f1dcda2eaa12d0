/** API calls that list, retry and discard the jobs of a work queue. */
import { call, callChange, CallError, isDenied } from "./api.ts";
import type { Job, JobChanges, LogInfo, Queue, Schedule } from "./messages.ts";
import type { Tab } from "./queue_list.ts";

/** Identifies a queue by its log and its name. */
export type QueueName = Pick<Queue, "log" | "name">;

/** A queue to change. The cluster refuses the change if its log no longer has the ID `logId`. */
export interface PinnedQueue extends QueueName {
  readonly logId: LogInfo["id"];
}

/** The number of jobs on one page. */
export const JOBS_PER_PAGE = 50;
/**
 * Maximum number of requests made to fill one page. Several may be needed,
 * because the server can return an empty response before the end of the list.
 */
const REQUESTS_PER_PAGE_MAX = 8;
const JOBS_PER_REQUEST = 500;
/** The method that makes open jobs due, and dead jobs open. */
export const RETRY_METHOD = "proglog.v1.Queues/RetryJobs";
/** The method that makes open jobs dead, and resolves dead jobs. */
export const DISCARD_METHOD = "proglog.v1.Queues/DiscardJobs";

const JOB_STATE_BY_TAB: Readonly<Record<Tab, string>> = {
  open: "JOB_STATE_UNSPECIFIED",
  running: "JOB_STATE_RUNNING",
  delayed: "JOB_STATE_DELAYED",
  failed: "JOB_STATE_RETRYING",
  dead: "JOB_STATE_DEAD",
  done: "JOB_STATE_DONE",
};

/**
 * A page of jobs. `nextPage` is the token of the next page, or empty if this is
 * the last.
 */
export interface JobPage {
  readonly jobs: readonly Job[];
  readonly nextPage: string;
}

/** A set of jobs in the same state, to be retried or discarded. */
export interface JobSelection {
  readonly offsets: readonly string[];
  /**
   * Whether the offsets refer to the dead-letter log, which holds permanently
   * failed jobs. It is sent as the request field `is_letter`.
   */
  readonly isLetter: boolean;
  /**
   * The state that the jobs are expected to be in. The server skips jobs whose
   * state has changed since they were listed.
   */
  readonly state: string;
}

/** An operation on selected jobs. */
export type JobAction = "retry" | "discard";

/** Reports whether a string names a tab of the queue page. */
export function isTab(text: string): text is Tab {
  return Object.hasOwn(JOB_STATE_BY_TAB, text);
}

/** Returns a job's state as a lower-case word. */
export function formatJobState({ state }: Job): string {
  return state.replace("JOB_STATE_", "").toLowerCase();
}

/**
 * Fetches one page of the jobs in a tab. `page` is the page token, which is
 * empty for the first page.
 */
export async function listJobs(
  { log, name: queue }: QueueName,
  { tab, page, limit = JOBS_PER_PAGE }: {
    readonly tab: Tab;
    readonly page: string;
    readonly limit?: number;
  },
): Promise<JobPage> {
  const jobs: Job[] = [];
  let nextPage = page;
  for (
    let requestsLeft = REQUESTS_PER_PAGE_MAX;
    requestsLeft > 0;
    requestsLeft--
  ) {
    const response = await call<JobPage>("proglog.v1.Queues/ListJobs", {
      log,
      queue,
      state: JOB_STATE_BY_TAB[tab],
      page: nextPage,
      limit: limit - jobs.length,
    });
    jobs.push(...response.jobs);
    nextPage = response.nextPage;
    if (nextPage === "" || jobs.length >= limit) break;
  }
  return { jobs, nextPage };
}

/**
 * Fetches a job with its complete record. A job that has a dead letter is identified
 * by `letter`, its offset in the dead-letter log.
 */
export function getJob(
  { log, name: queue }: QueueName,
  { offset, letter }: Pick<Job, "offset" | "letter">,
): Promise<Job> {
  return call<Job>("proglog.v1.Queues/GetJob", {
    log,
    queue,
    offset: letter ?? offset,
    isLetter: letter !== undefined,
  });
}

/**
 * Fetches the ID of a queue's log, which changes if its topic is deleted and created again.
 * Returns 0, which matches any log, if the user may not describe the log.
 */
export async function getLogId({ log }: QueueName): Promise<LogInfo["id"]> {
  try {
    return (await call<LogInfo>("proglog.v1.Logs/Describe", { name: log })).id;
  } catch (error) {
    if (isDenied(error)) return 0;
    throw error;
  }
}

/** Fetches the job with an ID, which may be in any partition of the queue's topic. */
export async function findJob(queue: Queue, id: string): Promise<Job> {
  const request = { log: queue.topic, queue: queue.name, id };
  return await call<Job>("proglog.v1.Queues/GetJob", request);
}

/** Fetches the schedules of a topic. A deleted topic has none. */
export async function listSchedules(
  topic: string,
): Promise<readonly Schedule[]> {
  try {
    const { schedules } = await call<{ schedules: Schedule[] }>(
      "proglog.v1.Queues/ListSchedules",
      { topic },
    );
    return schedules;
  } catch (error) {
    if (error instanceof CallError && error.code === "not_found") return [];
    throw error;
  }
}

/** Identifies a schedule by its topic and its ID. */
interface ScheduleName {
  readonly topic: string;
  readonly id: string;
}

/** Adds one job of a schedule now, and returns the job's ID. */
export async function runSchedule(name: ScheduleName): Promise<string> {
  const method = "proglog.v1.Queues/RunSchedule";
  return (await callChange<{ jobId: string }>(method, name)).jobId;
}

/** Removes a schedule. The jobs that it has added stay. */
export async function removeSchedule(name: ScheduleName): Promise<void> {
  await call("proglog.v1.Queues/PutSchedule", { ...name, delete: true });
}

/** Returns a selection that contains a single job. */
export function toJobSelection({ offset, letter, state }: Job): JobSelection {
  return { offsets: [letter ?? offset], isLetter: letter !== undefined, state };
}

/** Fetches the offsets of all jobs in a tab and returns them as a selection. */
export async function selectAllJobs(
  queue: QueueName,
  tab: Tab,
): Promise<JobSelection> {
  const offsets: string[] = [];
  const letters: string[] = [];
  let page = "";
  do {
    const jobPage = await listJobs(queue, {
      tab,
      page,
      limit: JOBS_PER_REQUEST,
    });
    for (const { offset, letter } of jobPage.jobs) {
      offsets.push(offset);
      if (letter !== undefined) letters.push(letter);
    }
    page = jobPage.nextPage;
  } while (page !== "");
  // A letter spares the leader the lookups by offset, but not every dead job has one.
  const isLetter = tab === "dead" && letters.length === offsets.length;
  const state = JOB_STATE_BY_TAB[tab];
  return { offsets: isLetter ? letters : offsets, isLetter, state };
}

/** Returns the log's other queues that would also run the selected dead jobs. */
export async function listOtherQueues(
  { log, name: queue }: QueueName,
  selection: JobSelection,
): Promise<readonly string[]> {
  const offsets = selection.offsets.slice(0, 1);
  const request = { log, queue, ...selection, offsets, dryRun: true };
  return (await call<JobChanges>(RETRY_METHOD, request)).otherQueues;
}

/**
 * Retries or discards jobs. Returns the number of jobs changed and the reason
 * why each other job was skipped. If `drop` is set, discarded jobs are not
 * written to the dead-letter log.
 */
export async function changeJobs(
  { log, logId, name: queue }: PinnedQueue,
  { action, selection, drop }: {
    readonly action: JobAction;
    readonly selection: JobSelection;
    readonly drop: boolean;
  },
): Promise<{ changed: number; skipped: string[] }> {
  const method = action === "retry" ? RETRY_METHOD : DISCARD_METHOD;
  const reason = "discarded in the console";
  const request = { log, logId, queue, drop, reason };
  const { offsets } = selection;
  let changed = 0;
  const skipped: string[] = [];
  for (let start = 0; start < offsets.length; start += JOBS_PER_REQUEST) {
    const response = await callChange<JobChanges>(method, {
      ...request,
      ...selection,
      offsets: offsets.slice(start, start + JOBS_PER_REQUEST),
    });
    changed += response.changed.length;
    skipped.push(...response.skipped.map(({ reason }) => reason));
  }
  return { changed, skipped };
}
