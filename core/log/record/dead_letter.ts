/**
 * Encodes and decodes dead letters, the records that describe failed jobs. The
 * format is permanent.
 *
 * A dead letter is normally one record: the job's record with the headers in
 * `DEAD_HEADERS` added. If that would exceed the maximum record size, the
 * letter is split into a head record followed by part records:
 *
 *   head  no value | headers: split-log, queue, offset, attempts, reason, parts
 *   part  a slice of the encoded job | header: part (1, 2, ...)
 *
 * A head with 0 parts represents a job whose record was already deleted. A head
 * has no `proglog-dead-log` header.
 *
 * A letter holds a copy of the job, because retention could delete a record to which it
 * only referred.
 */
import { concatBytes, encodeShortText } from "../../bytes/bytes.ts";
import { DEAD_HEADERS } from "./job_headers.ts";
import { encodeRecords, type NewRecord, type RecordHeader } from "./record.ts";
import { checkRecords, decodeRecord } from "./record_walk.ts";

/** The names of the headers that appear only in split letters. */
const SPLIT_HEADERS = {
  log: "proglog-dead-split-log",
  parts: "proglog-dead-parts",
  part: "proglog-dead-part",
} as const;

/** An upper bound on the bytes of a part besides its value. */
const PART_OVERHEAD_BYTES = 48;
/** Minimum size of a part's value, regardless of the maximum record size. */
const PART_BYTES_MIN = 64;

const decoder = new TextDecoder();

/** Describes where and why a job failed. */
export interface JobFailure {
  /** The name that the job's log had when the letter was written. */
  readonly log: string;
  readonly queue: string;
  /** The offset of the job in its log. */
  readonly offset: number;
  readonly attempts: number;
  readonly reason: string;
}

/** The contents of the first record of a letter. */
export interface LetterHead extends JobFailure {
  /** The job, unless the letter is split. */
  readonly job: NewRecord | undefined;
  /** The number of parts that follow this record. */
  readonly partCount: number;
}

/**
 * Returns the encoded records of a letter and their count. `job` is undefined
 * if its record was deleted. A head record can be up to 1 KiB, even if
 * `recordBytesMax` is lower.
 */
export function encodeLetter(
  job: NewRecord | undefined,
  failure: JobFailure,
  recordBytesMax: number,
): { readonly records: Uint8Array; readonly count: number } {
  const failureHeaders = (["queue", "offset", "attempts", "reason"] as const)
    .map((field) => createHeader(DEAD_HEADERS[field], failure[field]));
  if (job !== undefined) {
    const log = createHeader(DEAD_HEADERS.log, failure.log);
    const headers = [...job.headers ?? [], log, ...failureHeaders];
    const records = encodeRecords([{ ...job, headers }]);
    if (records.length <= recordBytesMax) return { records, count: 1 };
  }
  const parts = job === undefined ? [] : splitJob(job, recordBytesMax);
  const head: NewRecord = {
    value: new Uint8Array(0),
    headers: [
      createHeader(SPLIT_HEADERS.log, failure.log),
      ...failureHeaders,
      createHeader(SPLIT_HEADERS.parts, parts.length),
    ],
  };
  return { records: encodeRecords([head, ...parts]), count: 1 + parts.length };
}

/** Encodes a job and splits the bytes into part records. */
function splitJob(job: NewRecord, recordBytesMax: number): NewRecord[] {
  const bytes = encodeRecords([job]);
  const partBytes = Math.max(
    recordBytesMax - PART_OVERHEAD_BYTES,
    PART_BYTES_MIN,
  );
  return Array.from(
    { length: Math.ceil(bytes.length / partBytes) },
    (_, index) => ({
      value: bytes.subarray(index * partBytes, (index + 1) * partBytes),
      headers: [createHeader(SPLIT_HEADERS.part, index + 1)],
    }),
  );
}

/**
 * Decodes the first record of a letter. Returns undefined for a part and for a
 * record that is not a letter. If the job has dead-letter headers of its own,
 * the last header of each name belongs to the letter.
 */
export function decodeLetterHead(record: NewRecord): LetterHead | undefined {
  const headers = [...record.headers ?? []];
  const takeHeader = (name: string): string | undefined => {
    const index = headers.findLastIndex((header) => header.name === name);
    if (index === -1) return undefined;
    return decoder.decode(headers.splice(index, 1)[0]?.value);
  };
  const isSplit = findKindHeaderName(record) === SPLIT_HEADERS.parts;
  const log = takeHeader(isSplit ? SPLIT_HEADERS.log : DEAD_HEADERS.log);
  if (log === undefined) return undefined;
  return {
    log,
    queue: takeHeader(DEAD_HEADERS.queue) ?? "",
    offset: parseCount(takeHeader(DEAD_HEADERS.offset)),
    attempts: Math.min(
      parseCount(takeHeader(DEAD_HEADERS.attempts)),
      0xffff_ffff,
    ),
    reason: takeHeader(DEAD_HEADERS.reason) ?? "",
    partCount: isSplit ? parseCount(takeHeader(SPLIT_HEADERS.parts)) : 0,
    job: isSplit ? undefined : { ...record, headers },
  };
}

/** Reports whether a record is a part of a split letter. */
export function isLetterPart(record: NewRecord): boolean {
  return findKindHeaderName(record) === SPLIT_HEADERS.part;
}

/**
 * Returns the name of the header that identifies the kind of a record. It is
 * the last such header, because the job may have had its own. It need not be
 * the last header overall, because copying or restoring a log appends headers.
 */
function findKindHeaderName({ headers }: NewRecord): string | undefined {
  return headers?.findLast(({ name }) =>
    name === DEAD_HEADERS.log || name === SPLIT_HEADERS.parts ||
    name === SPLIT_HEADERS.part
  )?.name;
}

/**
 * Reassembles the job of a split letter. Returns undefined if parts are
 * missing.
 */
export function joinLetterParts(
  parts: readonly NewRecord[],
): NewRecord | undefined {
  const bytes = concatBytes(parts.map(({ value }) => value));
  const check = checkRecords(bytes);
  return check.ok && check.count === 1 ? decodeRecord(bytes, 0) : undefined;
}

function createHeader(name: string, value: string | number): RecordHeader {
  return { name, value: encodeShortText(`${value}`) };
}

/**
 * Parses a non-negative integer, or returns 0. Any producer can append to a
 * dead-letter log, so a header may hold any text.
 */
function parseCount(text: string | undefined): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value >= 0 ? value : 0;
}
