/** The operations with which an operator inspects and repairs jobs. */
import { JOB_PREVIEW_BYTES } from "../../../../core/limits.ts";
import { isCold } from "../../../../core/cold_read.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../../core/errors.ts";
import {
  type NewRecord,
  type RecordHeader,
  toTimeFields,
} from "../../../../core/log/record/record.ts";
import { quoteName } from "../../../../core/names.ts";
import type { Call } from "../../types.ts";
import { authorizeRead } from "../../cursors/open_cursor.ts";
import { checkLogId } from "../../read_access.ts";
import {
  type ChangeJobsRequest,
  type ChangeJobsResponse,
  type GetJobRequest,
  type JobInfo,
  JobState,
  type ListJobsRequest,
  type ListJobsResponse,
  Queues,
  type RequeueLettersRequest,
  type RequeueLettersResponse,
} from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Fields, Plain } from "../../../rpc/types.ts";
import {
  always,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../../requests/dispatcher.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { JobChange, type JobChangeOptions } from "./job_changes.ts";
import { changeJobsById, waitForJob } from "./job_ids.ts";
import type { InspectedJob } from "./inspected_job.ts";
import { JobInspector } from "./job_inspector.ts";
import { JobListing } from "./job_listing.ts";
import type { PageRange } from "../../record_scan.ts";
import {
  DeadLetterLocks,
  requeueLetters,
} from "../dead_letters/dead_letter_requeue.ts";
import {
  checkConfirmed,
  getScope,
} from "../../../../core/cluster/retention/plan_scope.ts";
import { planJobChange } from "./job_plan.ts";

const PAGE_SIZE_DEFAULT = 100;
const PAGE_SIZE_MAX = 1_000;

/** The operations with which an operator inspects and repairs jobs. */
export interface JobOperations {
  readonly listJobs: UnaryOperation<
    Plain<ListJobsRequest>,
    Fields<ListJobsResponse>
  >;
  readonly getJob: UnaryOperation<Plain<GetJobRequest>, Fields<JobInfo>>;
  readonly retryJobs: ChangeJobsOperation;
  readonly discardJobs: ChangeJobsOperation;
  readonly requeueLetters: UnaryOperation<
    Plain<RequeueLettersRequest>,
    Fields<RequeueLettersResponse>
  >;
}

type ChangeJobsOperation = UnaryOperation<
  Plain<ChangeJobsRequest>,
  Fields<ChangeJobsResponse>
>;

/** Maximum number of headers in a listed record, and the maximum size of each. */
const PREVIEW_HEADERS_MAX = 8;
const PREVIEW_HEADER_BYTES_MAX = 64;

/** Returns the operations on jobs. All of them run on the leader. */
export function jobOperations(dispatcher: Dispatcher): JobOperations {
  const { method } = Queues;
  const locks = new DeadLetterLocks();
  const authorize = (call: Call, { log }: { readonly log: string }) =>
    authorizeRead(dispatcher.node, log, call);
  const changeJobs = (action: "retry" | "discard"): ChangeJobsOperation =>
    dispatcher.onLeader<Plain<ChangeJobsRequest>, Fields<ChangeJobsResponse>>({
      method: action === "retry" ? method.retryJobs : method.discardJobs,
      isAudited: unlessDryRun,
      authorize,
      execute: (raftGroup, call, request: Plain<ChangeJobsRequest>) =>
        executeJobChange(raftGroup, { action, request, call, locks }),
    });
  return {
    listJobs: dispatcher.onLeader({
      method: method.listJobs,
      isRepeatable: "yes",
      authorize,
      execute: listJobs,
    }),
    getJob: dispatcher.onLeader({
      method: method.getJob,
      isRepeatable: "yes",
      responseBytes: ({ valueBytes = 0, result }) =>
        Number(valueBytes) + (result?.length ?? 0),
      authorize,
      execute: getJob,
    }),
    retryJobs: changeJobs("retry"),
    discardJobs: changeJobs("discard"),
    requeueLetters: dispatcher.onLeader({
      method: method.requeueLetters,
      isAudited: always,
      authorize,
      execute: async (
        raftGroup,
        call,
        { log, page }: Plain<RequeueLettersRequest>,
      ) => {
        const options = { log, range: parsePageToken(page), call, locks };
        const result = await requeueLetters(raftGroup, options);
        if (isCold(result)) return result;
        const { next, ...counts } = result;
        return { ...counts, nextPage: formatPageToken(next) };
      },
    }),
  };
}

/**
 * Retries or discards jobs. After a write, every error has the outcome "unknown". Callers
 * repeat a request after `not_leader`, and a repetition would change its jobs again, so
 * that code must not follow a write either.
 */
async function executeJobChange(
  raftGroup: RaftGroup,
  change: Omit<JobChangeOptions, "onWrite">,
): Promise<Fields<ChangeJobsResponse>> {
  const { request, call } = change;
  const name = authorizeRead(raftGroup, request.log, call);
  checkLogId(raftGroup, { name, id: request.logId || undefined }, call.peer);
  let mayHaveWritten = false;
  const onWrite = (): void => void (mayHaveWritten = true);
  const run = async (request: JobChangeOptions["request"]) => {
    const options = { ...change, request, onWrite };
    return request.ids.length > 0
      ? await changeJobsById(raftGroup, options)
      : await new JobChange(raftGroup, options).run();
  };
  try {
    if (!request.dryRun && !request.confirmed) return await run(request);
    const preview = await run({ ...request, dryRun: true });
    const plan = planJobChange(raftGroup.replica, preview.changed, {
      action: change.action,
      log: name,
    });
    checkConfirmed(plan, request);
    const response = request.dryRun ? preview : await run(request);
    return { ...response, scope: getScope(plan) };
  } catch (cause) {
    if (!mayHaveWritten || !isProglogError(cause)) throw cause;
    if (cause.code !== "not_leader") {
      if (outcomeOf(cause) === "unknown") throw cause;
      throw new ProglogError(
        cause.code,
        `${cause.message}; some of the jobs may have changed`,
        { details: cause.details, outcome: "unknown", cause },
      );
    }
    throw new ProglogError(
      "outcome_unknown",
      `The leader changed during the request to ${change.action} jobs, so some or all of them may have changed`,
      { cause },
    );
  }
}

async function getJob(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<GetJobRequest>,
): Promise<Fields<JobInfo>> {
  const job = await waitForJob(raftGroup, call, request);
  const record = job.record && { ...job.record, ...toTimeFields(job.record) };
  return { ...job, record, valueBytes: record?.value.length };
}

async function listJobs(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ListJobsRequest>,
): Promise<Fields<ListJobsResponse>> {
  const { state } = request;
  if (state === JobState.RESOLVED || !(state in JobState)) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot list jobs in this state: only open, dead and done jobs can be listed",
    );
  }
  const limit = Math.min(request.limit || PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX);
  const range = parsePageToken(request.page);
  const listing = new JobListing(
    raftGroup,
    new JobInspector(raftGroup, request, call),
  );
  if (state === JobState.DONE) {
    if (range !== undefined) throw invalidPageError(request.page);
    return { jobs: await listing.listDone(limit, summarize) };
  }
  const { jobs, next } = await listing
    .listPage({ state, limit, range }, summarize);
  return { jobs, nextPage: formatPageToken(next) };
}

function summarize(job: InspectedJob) {
  const { record, reason, result, stack } = job;
  return {
    ...job,
    reason: reason.slice(0, JOB_PREVIEW_BYTES).toWellFormed(),
    stack: stack?.slice(0, JOB_PREVIEW_BYTES).toWellFormed(),
    result: result && copyStart(result),
    valueBytes: record?.value.length,
    // After a restore, only the timestamp shows when the job was added.
    record: record && { ...toPreview(record), timestampMs: record.timestampMs },
  };
}

/** Returns the start of the key and value of a record, and the headers needed to read them. */
export function toPreview({ key, value, headers = [] }: NewRecord) {
  return {
    key: key && copyStart(key),
    value: copyStart(value),
    headers: headers.filter(isEncodingHeader).slice(-PREVIEW_HEADERS_MAX)
      .map(({ name, value }) => ({ name, value: copyStart(value) })),
  };
}

/** Reports whether a header is small, and has the prefix that serializers use for theirs. */
function isEncodingHeader({ name, value }: RecordHeader): boolean {
  return name.startsWith("__") &&
    name.length + value.length <= PREVIEW_HEADER_BYTES_MAX;
}

/** Copies the start of some bytes, so that the read buffer can be freed. */
function copyStart(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.subarray(0, JOB_PREVIEW_BYTES));
}

function formatPageToken(range: PageRange | undefined): string {
  return range === undefined ? "" : `${range.from}-${range.end}`;
}

/** Parses a page token. Throws `invalid_argument`. */
function parsePageToken(page: string): PageRange | undefined {
  if (page === "") return undefined;
  const match = /^(\d{1,15})-(\d{1,15})$/.exec(page);
  if (match !== null) return { from: Number(match[1]), end: Number(match[2]) };
  throw invalidPageError(page);
}

function invalidPageError(page: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Invalid page ${quoteName(page)}: pass the next_page of a response`,
  );
}
