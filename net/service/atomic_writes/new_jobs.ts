/** Validates the jobs that a transaction adds, and converts them to records. */
import { encodeShortText } from "../../../core/bytes/bytes.ts";
import { bindsTopic } from "../../../core/cluster/queues/queues.ts";
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { JOB_DELAY_MAX_MS, JOB_ID_BYTES_MAX } from "../../../core/limits.ts";
import {
  delayIgnoredError,
  JOB_ID_HEADER,
  withNotBefore,
} from "../../../core/log/record/job_headers.ts";
import {
  encodeRecords,
  type NewRecord,
} from "../../../core/log/record/record.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  TransactAppend,
  TransactNewJob,
  TransactRequest,
} from "../../rpc/types.ts";
import type { LedgerKey } from "../ledger/types.ts";
import { toIdKey } from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import { toProposal } from "../records/produce.ts";
import { invalidTransactionError } from "./errors.ts";

/** The smallest due time other than 0, in 1973. A smaller one is a duration, or in seconds. */
const DUE_MS_MIN = 1e11;

/** Reports whether an append has records or jobs, and so is more than a condition. */
export function hasContent({ records, newJobs }: TransactAppend): boolean {
  return records.length > 0 || Boolean(newJobs?.length);
}

/** Returns the jobs that a request adds. */
export function listNewJobs({ appends }: TransactRequest): TransactNewJob[] {
  return appends.flatMap(({ newJobs = [] }) => newJobs);
}

/** Throws `invalid_argument` if the jobs of an append are malformed. */
export function validateNewJobs(append: TransactAppend): void {
  const { newJobs = [], topic, records } = append;
  if (newJobs.length > 0 && (topic === "" || records.length > 0)) {
    throw invalidTransactionError("new_jobs require a topic, and no records");
  }
  for (const [index, job] of newJobs.entries()) {
    const { id, delayMs, dueMs, records } = job;
    const fail = (problem: string): never => {
      throw invalidTransactionError(`new job ${index} ${problem}`);
    };
    const { length } = encodeShortText(id);
    if (length === 0 || length > JOB_ID_BYTES_MAX) {
      fail(`must have an ID of 1 to ${JOB_ID_BYTES_MAX} bytes, not ${length}`);
    }
    if (delayMs > JOB_DELAY_MAX_MS) {
      fail(`must have a delay of at most 100 years, not ${delayMs} ms`);
    }
    if (dueMs !== undefined && delayMs > 0) {
      fail("cannot have both a delay and a due time");
    }
    if (dueMs && dueMs < DUE_MS_MIN) {
      fail(
        `must have a due time in milliseconds since the epoch, but ${dueMs} is before March 1973, and looks like seconds or a delay`,
      );
    }
    if (records.length === 0) fail("has no record");
  }
}

/** Returns the ledger keys of the jobs that a request adds to existing topics. */
export function listJobKeys(
  raftGroup: RaftGroup,
  { appends }: TransactRequest,
): LedgerKey[] {
  return appends.flatMap(({ topic, newJobs = [] }) => {
    const ownerId = raftGroup.replica.logs.findId(topic);
    if (ownerId === undefined) return [];
    return newJobs.map(({ id }) => toIdKey(ownerId, id));
  });
}

/**
 * Throws `invalid_argument` if a job for a topic is due too late, or if its delay would
 * have no effect: the job's queue ignores delays or, if it names none, all queues do.
 * A queue that ignores delays therefore does not block the jobs for other queues.
 */
export function checkDueTimes(
  replica: RaftGroup["replica"],
  { topic, jobs, nowMs }: {
    readonly topic: Topic;
    readonly jobs: readonly TransactNewJob[];
    readonly nowMs: number;
  },
): void {
  const checkedQueues = new Set<string>();
  for (const { id, delayMs, dueMs = nowMs + delayMs, queue = "" } of jobs) {
    if (dueMs > nowMs + JOB_DELAY_MAX_MS) {
      throw invalidTransactionError(
        `job ${
          quoteName(id)
        } must be due within 100 years, not at ${dueMs} ms since the epoch`,
      );
    }
    if (dueMs <= nowMs || checkedQueues.has(queue)) continue;
    checkedQueues.add(queue);
    const queues = replica.queues.listByLog(topic.logIds[0]!).filter((state) =>
      queue === "" ? bindsTopic(state) : state.name === queue
    );
    const isIgnored = queues.length > 0 &&
      queues.every((state) => findQueueLimits(replica, state)?.ignoresDelays);
    if (isIgnored) throw delayIgnoredError(topic.name, queues[0]!.name);
  }
}

/** Returns the records of valid jobs, with the headers for their IDs and due times. */
export function encodeJobs(
  jobs: readonly TransactNewJob[],
  nowMs: number,
): Uint8Array {
  return encodeRecords(jobs.map((job): NewRecord => {
    const { id, delayMs, records } = job;
    const request = { log: "", records, producerId: 0n, sequence: 0 };
    const checked = toProposal(request, Infinity);
    if (checked.count > 1) {
      throw invalidTransactionError("a new job has more than one record");
    }
    const record = decodeRecord(checked.records, 0);
    const others = record.headers.filter(({ name }) => name !== JOB_ID_HEADER);
    const headers = [...others, {
      name: JOB_ID_HEADER,
      value: encodeShortText(id),
    }];
    const dueMs = delayMs > 0 ? nowMs + delayMs : job.dueMs;
    return {
      ...record,
      headers: dueMs === undefined ? headers : withNotBefore(headers, dueMs),
    };
  }));
}
