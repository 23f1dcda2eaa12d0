/**
 * Encodes and decodes dead letters, the records that describe failed jobs. The
 * format is permanent.
 *
 * A letter is normally one record: the job, followed by the headers in
 * `DEAD_HEADERS`. If that record would exceed the record limit, the letter is
 * split into consecutive records:
 *
 *   head  no value | headers: split-log, queue, offset, attempts, reason, parts
 *   part  a slice of the encoded job | header: part (1, 2, ...)
 *
 * A head with 0 parts stands for a job whose record was already deleted. A head
 * has no `proglog-dead-log` header, so version 0.2.0 does not requeue it as an
 * empty job.
 */
import { concatBytes } from "../bytes.ts";
import { DEAD_HEADERS } from "./job_headers.ts";
import { encodeRecords, type NewRecord, type RecordHeader } from "./record.ts";
import { checkRecords, decodeRecord } from "./record_walk.ts";

const SPLIT_HEADERS = {
  log: "proglog-dead-split-log",
  parts: "proglog-dead-parts",
  part: "proglog-dead-part",
} as const;

/** An upper bound on the bytes of a part besides its value. */
const PART_OVERHEAD_BYTES = 48;
/** The smallest slice of a job, however low the record limit is. */
const PART_BYTES_MIN = 64;

/** Describes where and why a job failed. */
export interface Failure {
  /** The name that the job's log had when the letter was written. */
  readonly log: string;
  readonly queue: string;
  /** The offset of the job in its log. */
  readonly offset: number;
  readonly attempts: number;
  readonly reason: string;
}

/** The contents of the first record of a letter. */
export interface LetterHead extends Failure {
  /** The job, unless the letter is split. */
  readonly job: NewRecord | undefined;
  /** The number of parts that follow this record. */
  readonly partCount: number;
}

/**
 * Returns the encoded records of a letter and their count. `job` is undefined if its
 * record was deleted. A head takes up to 1 KiB, even under a lower limit.
 */
export function encodeLetter(
  job: NewRecord | undefined,
  failure: Failure,
  recordBytesMax: number,
): { readonly records: Uint8Array; readonly count: number } {
  const details = (["queue", "offset", "attempts", "reason"] as const)
    .map((field) => header(DEAD_HEADERS[field], failure[field]));
  if (job !== undefined) {
    const log = header(DEAD_HEADERS.log, failure.log);
    const headers = [...job.headers ?? [], log, ...details];
    const records = encodeRecords([{ ...job, headers }]);
    if (records.length <= recordBytesMax) return { records, count: 1 };
  }
  const parts = job === undefined ? [] : split(job, recordBytesMax);
  const head: NewRecord = {
    value: new Uint8Array(0),
    headers: [
      header(SPLIT_HEADERS.log, failure.log),
      ...details,
      header(SPLIT_HEADERS.parts, parts.length),
    ],
  };
  return { records: encodeRecords([head, ...parts]), count: 1 + parts.length };
}

function split(job: NewRecord, recordBytesMax: number): NewRecord[] {
  const bytes = encodeRecords([job]);
  const size = Math.max(recordBytesMax - PART_OVERHEAD_BYTES, PART_BYTES_MIN);
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, index) => ({
    value: bytes.subarray(index * size, (index + 1) * size),
    headers: [header(SPLIT_HEADERS.part, index + 1)],
  }));
}

/**
 * Decodes the first record of a letter. It returns undefined for a part and for a
 * record that is not a letter. If the job has dead-letter headers of its own, the
 * last header of each name belongs to the letter.
 */
export function decodeLetterHead(record: NewRecord): LetterHead | undefined {
  const headers = [...record.headers ?? []];
  const take = (name: string): string | undefined => {
    const index = headers.findLastIndex((header) => header.name === name);
    if (index === -1) return undefined;
    return new TextDecoder().decode(headers.splice(index, 1)[0]?.value);
  };
  const isSplit = findMarker(record) === SPLIT_HEADERS.parts;
  const log = take(isSplit ? SPLIT_HEADERS.log : DEAD_HEADERS.log);
  if (log === undefined) return undefined;
  return {
    log,
    queue: take(DEAD_HEADERS.queue) ?? "",
    offset: parseCount(take(DEAD_HEADERS.offset)),
    attempts: Math.min(parseCount(take(DEAD_HEADERS.attempts)), 0xffff_ffff),
    reason: take(DEAD_HEADERS.reason) ?? "",
    partCount: isSplit ? parseCount(take(SPLIT_HEADERS.parts)) : 0,
    job: isSplit ? undefined : { ...record, headers },
  };
}

/** Reports whether a record is a part of a split letter. */
export function isLetterPart(record: NewRecord): boolean {
  return findMarker(record) === SPLIT_HEADERS.part;
}

/**
 * Returns the name of the header that identifies the kind of a record. Earlier headers
 * may be the job's own, and a copy or a restore appends later ones.
 */
function findMarker({ headers }: NewRecord): string | undefined {
  return headers?.findLast(({ name }) =>
    name === DEAD_HEADERS.log || name === SPLIT_HEADERS.parts ||
    name === SPLIT_HEADERS.part
  )?.name;
}

/** Reassembles the job of a split letter. It returns undefined if parts are missing. */
export function joinLetterParts(
  parts: readonly NewRecord[],
): NewRecord | undefined {
  const bytes = concatBytes(parts.map(({ value }) => value));
  const check = checkRecords(bytes);
  return check.ok && check.count === 1 ? decodeRecord(bytes, 0) : undefined;
}

function header(name: string, value: string | number): RecordHeader {
  return { name, value: new TextEncoder().encode(`${value}`) };
}

/**
 * Parses a non-negative integer, or returns 0. Any producer can append to a
 * dead-letter log, so a header may hold any text.
 */
function parseCount(text: string | undefined): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value >= 0 ? value : 0;
}
