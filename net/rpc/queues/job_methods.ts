/** The methods of proglog.v1.Queues with which an operator inspects and repairs jobs. */
import { ProglogError } from "../../../core/errors.ts";
import type { NewRecord } from "../../../core/log/record.ts";
import { quoteName } from "../../../core/names.ts";
import type { Methods, ServerCall } from "../../protocol/grpc/types.ts";
import { authorizeRead } from "../../service/consumers/open_cursor.ts";
import {
  JobState,
  type ListJobsRequest,
  Queues,
} from "../gen/proglog/v1/queues_pb.ts";
import { unaryAtLeader } from "../method.ts";
import type { Node } from "../../service/node.ts";
import { JobChange } from "../../service/queues/job_changes.ts";
import {
  type InspectedJob,
  JobInspector,
  type PageRange,
} from "../../service/queues/job_inspector.ts";
import {
  LetterLocks,
  requeueLetters,
} from "../../service/queues/letter_requeue.ts";

const PAGE_DEFAULT = 100;
const PAGE_MAX = 1_000;
/** How much of a key, a value or a reason a list shows. */
const PREVIEW_BYTES = 256;

export function jobMethods(node: Node): Methods {
  const { method } = Queues;
  const locks = new LetterLocks();
  const admit = ({ log }: { readonly log: string }, call: ServerCall) =>
    authorizeRead(node, log, call);
  return new Map([
    unaryAtLeader(method.listJobs, node, {
      admit,
      isRepeatable: "yes",
      doHere: (request, call) => listJobs(node, request, call),
    }),
    unaryAtLeader(method.getJob, node, {
      admit,
      isRepeatable: "yes",
      doHere: async (request, call) => {
        const inspector = new JobInspector(node, request, call);
        const offset = Number(request.offset);
        const job = request.isLetter
          ? await inspector.jobOfLetter(offset)
          : await inspector.job(offset);
        return { ...job, valueBytes: job.record?.value.length };
      },
    }),
    unaryAtLeader(method.retryJobs, node, {
      admit,
      doHere: (request, call) =>
        new JobChange(node, { action: "retry", request, call, locks }).run(),
    }),
    unaryAtLeader(method.discardJobs, node, {
      admit,
      doHere: (request, call) =>
        new JobChange(node, { action: "discard", request, call, locks }).run(),
    }),
    unaryAtLeader(method.requeueLetters, node, {
      admit,
      doHere: async ({ log, page }, call) => {
        const options = { log, range: parsePage(page), call, locks };
        const { next, ...counts } = await requeueLetters(node, options);
        return { ...counts, nextPage: formatPage(next) };
      },
    }),
  ]);
}

async function listJobs(
  node: Node,
  request: ListJobsRequest,
  call: ServerCall,
) {
  const { state } = request;
  if (state > JobState.DEAD || state < JobState.UNSPECIFIED) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot list jobs in this state: only open and dead jobs can be listed",
    );
  }
  const limit = Math.min(request.limit || PAGE_DEFAULT, PAGE_MAX);
  const range = parsePage(request.page);
  const { jobs, next } = await new JobInspector(node, request, call)
    .page({ state, limit, range }, summarize);
  return { jobs, nextPage: formatPage(next) };
}

function summarize(job: InspectedJob) {
  const { record, reason } = job;
  return {
    ...job,
    reason: reason.slice(0, PREVIEW_BYTES).toWellFormed(),
    valueBytes: record?.value.length,
    record: record && previewOf(record),
  };
}

/** Copies the start of the key and value, so that the read buffer can be freed. */
function previewOf({ key, value }: NewRecord) {
  const copy = (bytes: Uint8Array) =>
    new Uint8Array(bytes.subarray(0, PREVIEW_BYTES));
  return { key: key && copy(key), value: copy(value) };
}

function formatPage(range: PageRange | undefined): string {
  return range === undefined ? "" : `${range.from}-${range.end}`;
}

/** Throws `invalid_argument`. */
function parsePage(page: string): PageRange | undefined {
  if (page === "") return undefined;
  const match = /^(\d{1,15})-(\d{1,15})$/.exec(page);
  if (match !== null) return { from: Number(match[1]), end: Number(match[2]) };
  throw new ProglogError(
    "invalid_argument",
    `Invalid page ${quoteName(page)}: pass the next_page of a response`,
  );
}
