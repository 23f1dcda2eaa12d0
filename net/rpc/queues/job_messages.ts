/** Converts jobs, results and leases between the leader's types and protobuf messages. */
import { ProglogError } from "../../../core/errors.ts";
import {
  QUEUE_CAPACITY_MAX,
  QUEUE_LEASE_DEFAULT_MS,
  QUEUE_LEASE_MAX_MS,
  QUEUE_LEASE_MIN_MS,
} from "../../../core/limits.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { HeaderSchema, RecordSchema } from "../gen/log/v1/log_pb.ts";
import {
  type Job,
  type JobResult as WireResult,
  JobResult_Outcome,
  JobSchema,
} from "../gen/proglog/v1/queues_pb.ts";
import { create } from "../protobuf.ts";
import type {
  HandedJob,
  HeldJob,
  JobResult,
} from "../../service/queues/worker_link.ts";

/** Maximum size of a request with results. Released workers do not cut their reasons. */
export const RESULTS_BYTES_MAX = 1024 * 1024;

const OUTCOMES: Readonly<Record<number, JobResult["outcome"]>> = {
  [JobResult_Outcome.DONE]: "done",
  [JobResult_Outcome.RETRY]: "retry",
  [JobResult_Outcome.DEAD]: "dead",
  [JobResult_Outcome.RELEASED]: "released",
};

/** Returns the lease that is granted for a requested one; 0 requests the default. */
export function leaseIn(leaseMs: number): number {
  const asked = leaseMs || QUEUE_LEASE_DEFAULT_MS;
  return Math.min(Math.max(asked, QUEUE_LEASE_MIN_MS), QUEUE_LEASE_MAX_MS);
}

/** Returns the capacity that is granted for a requested one. */
export function capacityIn(count: number): number {
  return Math.min(count, QUEUE_CAPACITY_MAX);
}

export function jobMessage(job: HandedJob): Job {
  const { value, key, headers, timestampMs, type } = decodeRecord(
    job.record,
    0,
  );
  // Assigning fields is much faster than passing them to `create`.
  const record = create(RecordSchema);
  record.value = value;
  record.key = key;
  record.headers = headers.map((header) => create(HeaderSchema, header));
  record.type = type;
  record.offset = BigInt(job.offset);
  record.timestampMs = BigInt(timestampMs);
  const message = create(JobSchema);
  message.offset = record.offset;
  message.attempt = job.attempt;
  message.epoch = BigInt(job.epoch);
  message.redelivered = job.isRepeated;
  message.appendTimeMs = BigInt(job.appendTimeMs);
  message.record = record;
  return message;
}

export function heldIn(jobs: readonly WireResult[]): HeldJob[] {
  return jobs.map(({ offset, attempt, epoch, outcome }) => ({
    offset: Number(offset),
    attempt,
    epoch: Number(epoch),
    outcome: OUTCOMES[outcome],
  }));
}

/** Throws `invalid_argument` for a result without an outcome. */
export function resultsIn(results: readonly WireResult[]): JobResult[] {
  return results.map((result) => {
    const { offset, attempt, epoch, reason, retryAfterMs } = result;
    const outcome = OUTCOMES[result.outcome];
    if (outcome === undefined) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot settle job ${offset}: its result has no outcome`,
      );
    }
    return {
      offset: Number(offset),
      attempt,
      epoch: Number(epoch),
      outcome,
      reason,
      retryAfterMs: retryAfterMs === undefined
        ? undefined
        : Number(retryAfterMs),
    };
  });
}
