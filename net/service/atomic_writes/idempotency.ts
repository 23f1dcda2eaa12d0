/**
 * Derives the two identities of a transaction: that of a producer's request, which
 * makes retries safe, and the idempotency key that the application has chosen. Both
 * are stored, so the way in which they are computed is permanent.
 *
 * A key ignores the subject and the records, because a second server may have another
 * subject, and a restarted script another timestamp.
 */
import { createHash } from "node:crypto";
import { crc32 } from "../../../core/bytes/crc32.ts";
import { decode, encode, struct, u32 } from "../../../core/bytes/layout.ts";
import {
  type IdempotencyKey,
  PARTITIONS,
  type RequestKey,
} from "../../../core/cluster/atomic_writes/commands.ts";
import type { KeyUse } from "../../../core/cluster/atomic_writes/idempotency_keys.ts";
import type { Logs } from "../../../core/cluster/logs/logs.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  IDEMPOTENCY_TTL_DEFAULT_MS,
  IDEMPOTENCY_TTL_MAX_MS,
} from "../../../core/limits.ts";
import type { TransactRequest } from "../../rpc/types.ts";
import { parseLogName } from "../access/guard.ts";
import { ENTRY_KINDS, type LedgerKey, type NewEntry } from "../ledger/types.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { invalidTransactionError } from "./errors.ts";
import { hasContent } from "./new_jobs.ts";

/** Maximum size of an idempotency key in UTF-8. */
const KEY_BYTES_MAX = 255;
/** The length of a digest in base64, which is 132 bits. */
const DIGEST_LENGTH = 22;

/** The value of a key's ledger entry. The layout is permanent. */
const KEY_VALUE = struct({ targets: u32, partitions: PARTITIONS });

/** Throws `invalid_argument` if the idempotency key of a request or its TTL is invalid. */
export function validateIdempotencyKey(request: TransactRequest): void {
  const { idempotencyKey: key, idempotencyTtlMs: ttlMs, appends } = request;
  if (key === undefined) {
    if (ttlMs === undefined) return;
    throw invalidTransactionError("it has a TTL but no idempotency key");
  }
  const { length } = new TextEncoder().encode(key);
  if (length === 0 || length > KEY_BYTES_MAX) {
    throw invalidTransactionError(
      `the idempotency key must have 1 to ${KEY_BYTES_MAX} bytes, not ${length}`,
    );
  }
  if (ttlMs !== undefined && (ttlMs < 1 || ttlMs > IDEMPOTENCY_TTL_MAX_MS)) {
    throw invalidTransactionError(
      `the TTL of an idempotency key must be from 1 ms to 30 days, not ${ttlMs} ms`,
    );
  }
  if (!appends.some(hasContent)) {
    throw invalidTransactionError(
      "an idempotency key requires an append with records",
    );
  }
}

/**
 * Returns the idempotency key of a valid request, or undefined if it has none or the
 * key's log does not exist. A key belongs to the first log that gets records, so
 * exactly the subjects that may append there share it.
 */
export function toIdempotencyKey(
  logs: Logs,
  request: TransactRequest,
  subject = "",
): IdempotencyKey | undefined {
  const { appends, commits, jobs, idempotencyKey: key } = request;
  if (key === undefined) return undefined;
  const findId = (part: { log: string; topic?: string }): LogId | undefined =>
    logs.findId(parseLogName(part.topic || part.log));
  const logId = findId(appends.find(hasContent)!);
  if (logId === undefined) return undefined;
  // Records and conditions are omitted: a restarted program may compute other ones.
  const targets = JSON.stringify([
    appends.map(findId),
    commits.map((commit) => [findId(commit), commit.cursor, commit.nextOffset]),
    jobs.map((job) => [findId(job), job.queue, job.offset]),
  ]);
  const hash = createHash("sha256").update(`${logId} ${key}`);
  return {
    logId,
    digest: hash.digest("base64").slice(0, DIGEST_LENGTH),
    targets: crc32(targets),
    owner: crc32(subject),
    ttlMs: request.idempotencyTtlMs ?? IDEMPOTENCY_TTL_DEFAULT_MS,
  };
}

/** Returns the ledger key of an idempotency key. */
export function toLedgerKey({ logId, digest }: IdempotencyKey): LedgerKey {
  return { ownerId: logId, key: ENTRY_KINDS.idempotencyKey + digest };
}

/** Returns the entry that stores an idempotency key with the result of its write. */
export function toKeyEntry(
  key: IdempotencyKey,
  partitions: readonly number[] | undefined,
): NewEntry {
  const value = encode(KEY_VALUE, { targets: key.targets, partitions });
  return { ...toLedgerKey(key), value, ttlMs: key.ttlMs, stamp: "result" };
}

/**
 * Returns the unexpired use of a locked key. New keys go to the ledger, but the replicated
 * table of a data directory or a backup may hold keys too.
 */
export async function findKeyUse(
  { replica, ledgers, clock }: RaftGroup,
  call: Call,
  key: IdempotencyKey,
): Promise<KeyUse | undefined> {
  const clockMs = replica.producers.getClockMsAt(clock.wallMs());
  const use = replica.idempotencyKeys.find(key.digest, clockMs);
  if (use !== undefined) return use;
  const entry = await ledgers.get(toLedgerKey(key), call.signal);
  if (entry === undefined || entry.isExpired) return undefined;
  const value = decode(KEY_VALUE, entry.value, "an idempotency key");
  return { ...value, offsets: entry.offsets };
}

/** Returns the key under which the result of a producer's request is stored. */
export function toRequestKey(
  request: TransactRequest,
  subject = "",
): RequestKey {
  const { appends, commits, jobs, producerId, sequence } = request;
  if (sequence === 0) return { producerId, sequence, checksum: 0 };
  const fields = JSON.stringify([
    appends.map((append) => [
      append.log,
      append.topic,
      append.expectNextOffset,
      append.expectLogId,
      crc32(append.records),
      ...append.expectKeys.map((
        { key, offset, partition },
      ) => [crc32(key), offset, partition]),
      ...(append.newJobs ?? []).map((
        { id, delayMs, dueMs, replace, records },
      ) => [
        ...[id, delayMs, crc32(records)],
        ...(dueMs !== undefined || replace ? [dueMs, Boolean(replace)] : []),
      ]),
    ]),
    commits.map((
      { log, cursor, from, nextOffset },
    ) => [log, cursor, from, nextOffset]),
    jobs.map((
      { log, queue, offset, result },
    ) => [log, queue, offset, ...(result ? [crc32(result)] : [])]),
    ...(request.idempotencyKey === undefined ? [] : [request.idempotencyKey]),
  ]);
  // Two subjects that choose the same ID must not get each other's results.
  const scope = BigInt(crc32(subject)) << 32n;
  return { producerId: producerId ^ scope, sequence, checksum: crc32(fields) };
}
