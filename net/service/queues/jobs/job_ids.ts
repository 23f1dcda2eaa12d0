/** Serves the requests that select jobs by their IDs. It runs on the leader. */
import { isJobActive } from "../../../../core/cluster/queues/queues.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { quoteName } from "../../../../core/names.ts";
import {
  type GetJobRequest,
  JobState,
} from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import { leaderBarrier } from "../../barriers.ts";
import { requireTopic } from "../../logs/live_topics.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { cancelledError } from "../../records/produce.ts";
import { waitForPublication } from "../../records/publication.ts";
import type { Call } from "../../types.ts";
import {
  checkJobCount,
  isCancellation,
  JobChange,
  type JobChangeOptions,
} from "./job_changes.ts";
import {
  findLastJob,
  findLiveJob,
  readIdHeader,
  type RegisteredJob,
} from "../outcomes/job_entries.ts";
import { listSupersededJobs } from "../outcomes/superseded_jobs.ts";
import type { InspectedJob } from "./inspected_job.ts";
import { JobInspector } from "./job_inspector.ts";

/** Maximum time that a request waits for a job. */
const WAIT_MAX_MS = 60_000;

/** Returns the job that a request selects, once it has finished or the wait is over. */
export async function waitForJob(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<GetJobRequest>,
): Promise<InspectedJob> {
  const { clock, consumers: { queues } } = raftGroup;
  const endMs = clock.monotonicMs() + Math.min(request.waitMs, WAIT_MAX_MS);
  for (let hasWaited = false;; request = { ...request, isResumed: true }) {
    const { inspector, job } = await findJob(raftGroup, call, request);
    const state = inspector.currentQueue();
    const mayRun = job.state < JobState.DEAD && job.state !== JobState.RUNNING;
    if (mayRun && !hasWaited) {
      hasWaited = await queues.waitForWorkers(state, call.signal);
      if (hasWaited) continue;
    }
    const waitMs = endMs - clock.monotonicMs();
    // The wait includes the writing of a dead letter, so that the caller can retry it.
    const isUnwritten = state.deadOffsets.has(job.offset);
    const isFinal = job.state >= JobState.DEAD && !isUnwritten;
    if (isFinal || waitMs <= 0) return job;
    // The job may have ended during its lookup.
    const isOpen = isUnwritten || isJobActive(state, job.offset) ||
      (job.isStored && !inspector.hasStoreChanged);
    if (!isOpen) continue;
    await queues.open(state)
      .waitForFinish(job.offset, { waitMs, signal: call.signal });
    if (call.signal.aborted) throw cancelledError();
    await leaderBarrier(raftGroup, call);
  }
}

async function findJob(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<GetJobRequest>,
): Promise<{ inspector: JobInspector; job: InspectedJob }> {
  const { id, offset, isLetter } = request;
  if (id === "") {
    const inspector = new JobInspector(raftGroup, request, call);
    const job = isLetter
      ? await inspector.getJobByLetter(offset)
      : await inspector.getJob(offset);
    return { inspector, job };
  }
  if (offset !== 0 || isLetter) throw mixedSelectorsError();
  const find = request.isResumed ? findLastJob : findLiveJob;
  const lookUp = openIds(raftGroup, call, { ...request, find });
  for (let found = await lookUp(id); found !== undefined;) {
    const scope = toScope(raftGroup, request, [found]);
    const inspector = new JobInspector(raftGroup, scope, call);
    const job = await getRegisteredJob(inspector, found);
    // A requeue or a replacement may have moved the ID since the lookup.
    const { logId } = found;
    if (job.state === JobState.RESOLVED || job.isCanceled) {
      found = await lookUp(id);
    }
    if (found?.offset === job.offset && found.logId === logId) {
      return { inspector, job: { ...job, log: scope.log } };
    }
  }
  throw new ProglogError(
    "not_found",
    `There is no job ${quoteName(id)} in topic "${request.log}"`,
    { details: { kind: "unknown_job" } },
  );
}

/** Returns the job that has an ID. Throws `not_found` if its ending is not known. */
async function getRegisteredJob(
  inspector: JobInspector,
  { id, offset, isRecent }: RegisteredJob,
): Promise<InspectedJob> {
  try {
    return await inspector.getJob(offset);
  } catch (error) {
    const isDeleted = offset < inspector.openedLog.log.lowestOffset;
    if (!isProglogError(error, "not_found") || !isDeleted) throw error;
    if (error.details.kind !== "unknown_job") throw error;
    const note = isRecent
      ? ". Its ID is still in use, so only a job with `replace` (--replace) can take it"
      : "";
    throw new ProglogError(
      "not_found",
      `Cannot tell whether job ${
        quoteName(id)
      } has run: its record was deleted, and no result is stored${note}`,
      { details: error.details },
    );
  }
}

/**
 * Retries or discards the jobs with the IDs of a request, one partition at a time. A
 * cancellation includes the running jobs that had those IDs before they were replaced.
 */
export async function changeJobsById(
  raftGroup: RaftGroup,
  options: JobChangeOptions,
) {
  const { request, call } = options;
  if (request.offsets.length > 0 || request.isLetter) {
    throw mixedSelectorsError();
  }
  const ids = new Set(request.ids);
  checkJobCount(options, ids.size);
  const lookUp = openIds(raftGroup, call, request);
  const found: RegisteredJob[] = [];
  const changed = [];
  const skipped = [];
  const otherQueues = new Set<string>();
  for (const id of ids) {
    await raftGroup.timeSlicer.yieldIfDue();
    const job = await lookUp(id);
    if (job !== undefined) found.push(job);
    else skipped.push({ id, reason: "there is no job with this ID" });
  }
  const owners = new Set(found);
  if (isCancellation(options)) {
    found.unshift(...await findSupersededJobs(raftGroup, options, ids));
  }
  for (const jobs of Map.groupBy(found, ({ logId }) => logId).values()) {
    const scope = toScope(raftGroup, request, jobs);
    const { log, registered } = scope;
    const response = await new JobChange(raftGroup, {
      ...options,
      request: { ...request, ...scope, offsets: [...registered.keys()] },
    }).run();
    for (const job of response.changed) {
      changed.push({ ...job, log, id: registered.get(job.offset)!.id });
    }
    // An ID is reported as skipped if its current job was skipped. Replaced jobs do not count.
    for (const job of response.skipped) {
      const owner = registered.get(job.offset)!;
      if (owners.has(owner)) skipped.push({ ...job, id: owner.id });
    }
    for (const name of response.otherQueues) otherQueues.add(name);
  }
  const acceptsValue = request.value !== undefined;
  return {
    changed,
    skipped,
    otherQueues: [...otherQueues].sort(),
    acceptsValue,
  };
}

/** Returns the superseded jobs that had one of some IDs, in all partitions of a queue. */
async function findSupersededJobs(
  raftGroup: RaftGroup,
  { request, call }: JobChangeOptions,
  ids: ReadonlySet<string>,
): Promise<RegisteredJob[]> {
  const { replica, consumers } = raftGroup;
  const { openedLog, queue: { name } } = new JobInspector(
    raftGroup,
    request,
    call,
  );
  const { logIds } = requireTopic(raftGroup, openedLog.name);
  const jobs: RegisteredJob[] = [];
  for (const [partition, logId] of logIds.entries()) {
    const state = replica.queues.get({ logId, name });
    const log = replica.logs.name(logId);
    if (state === undefined || log === undefined) continue;
    const offsets = consumers.queues.get(state)?.superseded.offsets ??
      listSupersededJobs(state);
    for (const offset of [...offsets]) {
      const inspector = new JobInspector(raftGroup, { log, queue: name }, call);
      const scanned = await inspector.read(offset);
      const id = scanned && readIdHeader(scanned.record);
      if (id === undefined || !ids.has(id)) continue;
      const position = { partition, logId, offset, queues: [] };
      jobs.push({ ...position, id, history: undefined, isRecent: true });
    }
  }
  return jobs;
}

/** The names of a topic or log, and of its queue. */
type QueueName = Pick<Plain<GetJobRequest>, "log" | "queue">;

/** Returns the lookup of a topic's job IDs. Throws unless the caller may read the queue. */
function openIds(
  raftGroup: RaftGroup,
  call: Call,
  { find = findLiveJob, ...name }: QueueName & {
    readonly find?: typeof findLiveJob;
  },
): (id: string) => Promise<RegisteredJob | undefined> {
  const { openedLog } = new JobInspector(raftGroup, name, call);
  const ownerId = requireTopic(raftGroup, openedLog.name).logIds[0]!;
  return async (id) => {
    const job = await find(raftGroup, { ownerId, id }, call.signal);
    if (job === undefined) return undefined;
    // The ID can become visible before the record of the same write.
    const endOffset = raftGroup.replica.logs.nextOffset(job.logId) ?? Infinity;
    if (job.offset >= endOffset) {
      await waitForPublication(raftGroup, [job.logId], call);
    }
    return job;
  };
}

/** Returns the scope of an inspector for jobs of one partition. */
function toScope(
  { replica }: RaftGroup,
  { log, queue }: QueueName,
  jobs: readonly RegisteredJob[],
) {
  const registered = new Map(jobs.map((job) => [job.offset, job]));
  const name = replica.logs.name(jobs[0]!.logId);
  if (name !== undefined) return { log: name, queue, registered };
  throw new ProglogError("not_found", `Topic "${log}" was deleted`);
}

function mixedSelectorsError(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot select jobs both by ID and by offset",
  );
}
