/**
 * The codecs of the methods that workers call. They convert each job and result by
 * hand, because they are on the hot path of a queue.
 *
 * Results are converted and validated only when the leader reads them. A
 * follower thus avoids the cost, and can forward outcomes that only a newer
 * leader understands.
 */
import { ProglogError } from "../../../core/errors.ts";
import { toTimeFields } from "../../../core/log/record/record.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import type {
  AssignedJob,
  HeldJob,
  JobResult,
} from "../../service/queues/worker_link.ts";
import type {
  SettleJobsRequest,
  TakeJobsRequest,
  WorkerUpdate,
  WorkRequest,
  WorkResponse,
} from "../../service/queues/workers/worker_messages.ts";
import { assert } from "../../../core/assert.ts";
import {
  type Codec,
  decodeRequest,
  getSourceMessage,
  withSource,
} from "../../rpc/codec.ts";
import { HeaderSchema, RecordSchema } from "../../rpc/gen/log/v1/log_pb.ts";
import * as api from "../../rpc/gen/proglog/v1/queues_pb.ts";
import { create, toBinary, toPlain } from "../../rpc/protobuf.ts";

/**
 * Maximum size of a request that carries job results. It is generous because
 * a worker need not truncate its failure reasons.
 */
export const RESULTS_BYTES_MAX = 1024 * 1024;

const OUTCOMES: Readonly<Record<number, JobResult["outcome"]>> = {
  [api.JobResult_Outcome.DONE]: "done",
  [api.JobResult_Outcome.RETRY]: "retry",
  [api.JobResult_Outcome.POSTPONED]: "postponed",
  [api.JobResult_Outcome.DEAD]: "dead",
  [api.JobResult_Outcome.RELEASED]: "released",
};

/** The codec of Queues.Work. */
export const WORK_CODEC: Codec<WorkRequest, WorkResponse> = workerCodec(
  (message) => {
    const { open, results, capacity } = decodeRequest(
      api.WorkRequestSchema,
      message,
    );
    return {
      open: open && {
        ...toPlain(api.WorkRequest_OpenSchema, open),
        holding: open.holding.map(toHeldJob),
      },
      get results() {
        return results.map(toJobResult);
      },
      capacity,
    };
  },
  api.WorkResponseSchema,
);

/** The codec of Queues.TakeJobs. */
export const TAKE_JOBS_CODEC: Codec<TakeJobsRequest, WorkResponse> =
  workerCodec(
    (message) => {
      const request = decodeRequest(api.TakeJobsRequestSchema, message);
      const { options, holding } = request;
      return {
        ...request,
        options: options && toPlain(api.QueueOptionsSchema, options),
        holding: holding?.jobs.map(toHeldJob) ?? [],
      };
    },
    api.TakeJobsResponseSchema,
  );

/** The codec of Queues.SettleJobs. */
export const SETTLE_JOBS_CODEC: Codec<SettleJobsRequest, WorkResponse> =
  workerCodec(
    (message) => {
      const request = decodeRequest(api.SettleJobsRequestSchema, message);
      return {
        ...request,
        get results() {
          return request.results.map(toJobResult);
        },
        holding: request.holding?.jobs.map(toHeldJob),
      };
    },
    api.SettleJobsResponseSchema,
  );

type ResponseSchema =
  | typeof api.WorkResponseSchema
  | typeof api.TakeJobsResponseSchema
  | typeof api.SettleJobsResponseSchema;

/**
 * Returns the codec of a worker method. A follower forwards the original
 * request bytes, and keeps the leader's response undecoded in `relayed`.
 */
function workerCodec<Request>(
  decode: (message: Uint8Array) => Request,
  schema: ResponseSchema,
): Codec<Request, WorkResponse> {
  return {
    decodeRequest: (message) => withSource(decode(message), message),
    encodeRequest: (request) => {
      const message = getSourceMessage(request);
      assert(
        message !== undefined,
        "A worker request has no source message to forward",
      );
      return message;
    },
    decodeResponse: (relayed) => ({ relayed }),
    encodeResponse: (response) =>
      "relayed" in response ? response.relayed : encodeUpdate(schema, response),
  };
}

/**
 * Encodes a `WorkerUpdate` as a response of type `schema`. Fields that `schema`
 * lacks are ignored.
 */
function encodeUpdate(
  schema: ResponseSchema,
  update: WorkerUpdate,
): Uint8Array {
  const { jobs = [], lost = [], settled = [] } = update;
  return toBinary(
    schema,
    create(schema, {
      ...update,
      jobs: jobs.map(toJobMessage),
      lost: lost.map(BigInt),
      settled: settled.map(BigInt),
    }),
  );
}

function toJobMessage(job: AssignedJob): api.Job {
  const decoded = decodeRecord(job.record, 0);
  const { value, key, headers, type } = decoded;
  const { timestampMs, flags, preEpochMs } = toTimeFields(decoded);
  // Assigning fields is much faster than passing them to `create`.
  const record = create(RecordSchema);
  record.value = value;
  record.key = key;
  record.headers = headers.map(({ name, value, isNull = false }) =>
    create(HeaderSchema, { name, value, isNull })
  );
  record.type = type;
  record.flags = flags;
  record.offset = BigInt(job.offset);
  record.timestampMs = BigInt(timestampMs);
  if (preEpochMs > 0) record.preEpochMs = BigInt(preEpochMs);
  const message = create(api.JobSchema);
  message.offset = record.offset;
  message.attempt = job.attempt;
  message.epoch = BigInt(job.epoch);
  message.redelivered = job.isRedelivered;
  message.appendTimeMs = BigInt(job.appendTimeMs);
  message.record = record;
  return message;
}

function toHeldJob(
  { offset, attempt, epoch, appendTimeMs, outcome, resultChecksum }:
    api.JobResult,
): HeldJob {
  return {
    offset: Number(offset),
    attempt,
    epoch: Number(epoch),
    appendTimeMs,
    outcome: OUTCOMES[outcome],
    resultChecksum,
  };
}

/** Converts a result. Throws `invalid_argument` if its outcome is missing or does not fit. */
function toJobResult(result: api.JobResult): JobResult {
  const { offset, attempt, epoch, reason, retryAfterMs } = result;
  const outcome = OUTCOMES[result.outcome];
  if (outcome === undefined) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot settle job ${offset}: its result has no outcome`,
    );
  }
  if (result.result !== undefined && outcome !== "done") {
    throw new ProglogError(
      "invalid_argument",
      `Cannot settle job ${offset}: only OUTCOME_DONE can have a result`,
    );
  }
  return {
    offset: Number(offset),
    attempt,
    epoch: Number(epoch),
    appendTimeMs: result.appendTimeMs,
    outcome,
    reason,
    isUnstarted: result.isUnstarted,
    result: result.result,
    stack: result.stack,
    retryAfterMs: retryAfterMs === undefined ? undefined : Number(retryAfterMs),
  };
}
