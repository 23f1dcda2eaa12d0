/** Validates the jobs that a transaction adds, and converts those with new IDs to records. */
import { encodeShortText } from "../../../core/bytes/bytes.ts";
import { JOB_DELAY_MAX_MS, JOB_ID_BYTES_MAX } from "../../../core/limits.ts";
import {
  JOB_ID_HEADER,
  withNotBefore,
} from "../../../core/log/record/job_headers.ts";
import {
  encodeRecords,
  type NewRecord,
} from "../../../core/log/record/record.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import type {
  TransactAppend,
  TransactNewJob,
  TransactRequest,
} from "../../rpc/types.ts";
import type { LedgerKey } from "../ledger/types.ts";
import { findLiveJob, toIdKey } from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import { toProposal } from "../records/produce.ts";
import type { Call } from "../types.ts";
import { invalidTransactionError } from "./errors.ts";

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
  for (const [index, { id, delayMs, records }] of newJobs.entries()) {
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
 * Returns a request without the jobs whose IDs are known or repeat an earlier one, and
 * the known IDs. The caller must have locked the keys of the jobs.
 */
export async function removeKnownJobs(
  raftGroup: RaftGroup,
  call: Call,
  request: TransactRequest,
): Promise<{ request: TransactRequest; existingIds: string[] }> {
  const existingIds: string[] = [];
  const seenByTopic = new Map<string, Set<string>>();
  const appends: TransactAppend[] = [];
  for (const append of request.appends) {
    const ownerId = raftGroup.replica.logs.findId(append.topic);
    const seen = seenByTopic.get(append.topic) ?? new Set();
    seenByTopic.set(append.topic, seen);
    const newJobs: TransactNewJob[] = [];
    for (const job of append.newJobs ?? []) {
      if (seen.has(job.id)) continue;
      seen.add(job.id);
      const pause = raftGroup.timeSlicer.yieldIfDue();
      if (pause !== undefined) await pause;
      const known = ownerId &&
        await findLiveJob(raftGroup, { ownerId, id: job.id }, call.signal);
      if (known) existingIds.push(job.id);
      else newJobs.push(job);
    }
    appends.push({ ...append, newJobs });
  }
  return { request: { ...request, appends }, existingIds };
}

/** Returns the records of valid jobs, with the headers for their IDs and delays. */
export function encodeJobs(
  jobs: readonly TransactNewJob[],
  nowMs: number,
): Uint8Array {
  return encodeRecords(jobs.map(({ id, delayMs, records }): NewRecord => {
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
    return {
      ...record,
      headers: delayMs > 0 ? withNotBefore(headers, nowMs + delayMs) : headers,
    };
  }));
}
