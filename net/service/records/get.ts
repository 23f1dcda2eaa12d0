/** Looks up the newest record of a key in a compacted log, on the local replica. */
import { isCompacted } from "../../../core/cluster/compaction_settings.ts";
import { isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { readBarrier } from "../barriers.ts";
import { findLog, findLogAfterBarrier } from "../logs/log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../guard.ts";
import type { Node } from "../node.ts";
import { ReadAccess } from "../read_access.ts";
import { readSingleRecord, type ServedLog } from "../replica.ts";
import type { Call, GetRequest, GetResponse, RecordBatch } from "../types.ts";
import { readWithReservation } from "./fetch.ts";
import { batchRecords } from "./record_batch.ts";

/** The size above which a record is read under a reservation of response memory. */
const UNRESERVED_BYTES_MAX = 64 * 1024;
/** Maximum number of lookups for a large record that keeps being superseded. */
const ATTEMPTS_MAX = 8;

/** One authorized lookup. */
interface Lookup {
  readonly log: ServedLog;
  readonly key: Uint8Array;
  readonly call: Call;
  readonly access: ReadAccess;
}

/**
 * Returns the newest record of a key. Throws `not_found` with the kind
 * "unknown_key" if there is none or it is a tombstone, and `invalid_argument` if
 * the log is not compacted.
 */
export async function getRecord(
  node: Node,
  call: Call,
  request: GetRequest,
): Promise<GetResponse> {
  const name = parseLogName(request.log);
  node.guard.authorize(call.peer, name, "consume");
  const { key, consistency } = request;
  if (key.length === 0) {
    throw new ProglogError("invalid_argument", "Cannot look up an empty key");
  }
  const group = node.groupFor(name);
  const target = { name, action: "consume" } as const;
  let log = await findLogAfterBarrier(group, target, call);
  // A follower may not have applied the change that enabled compaction yet.
  if (consistency !== "local" || !isCompactedLog(group, log)) {
    const level = consistency === "local" ? "linearizable" : consistency;
    const { forwarder } = group;
    await readBarrier(log, level, { forwarder, signal: call.signal });
    log = findLog(group, target, call.peer);
  }
  // The caller may have lost its permission at a barrier.
  node.guard.authorize(call.peer, name, "consume");
  if (!isCompactedLog(group, log)) throw notCompactedError(name);
  const access = new ReadAccess(group, name, call);
  const batch = await findWithReservation({ log, key, call, access });
  if (batch === undefined) throw unknownKeyError(name, undefined);
  const { baseOffset: offset, appendTimeMs } = batch;
  const record = decodeRecord(batch.buffer, batch.recordsStart);
  if (record.tombstone) throw unknownKeyError(name, offset);
  return { record, offset, appendTimeMs };
}

function isCompactedLog({ replica }: RaftGroup, { id }: ServedLog): boolean {
  const settings = replica.logs.settings(id ?? DEFAULT_LOG_ID);
  return settings !== undefined && isCompacted(settings);
}

/**
 * Finds the newest record. Its size is unknown until then, so a large one is
 * read again once there is memory for the response.
 */
async function findWithReservation(
  lookup: Lookup,
): Promise<RecordBatch | undefined> {
  const { log, call, access } = lookup;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    let batch = await findWithRepair(lookup);
    const bytesMax = batch === undefined ? 0 : batchRecords(batch).length;
    if (batch === undefined || bytesMax <= UNRESERVED_BYTES_MAX) return batch;
    const { baseOffset } = batch;
    batch = undefined;
    batch = await readWithReservation({ log, bytesMax, call }, () => {
      access.check();
      const result = readSingleRecord(log, baseOffset);
      return isCold(result) || result?.count === 1 ? result : undefined;
    });
    if (batch !== undefined) return batch;
  }
  throw new ProglogError(
    "overloaded",
    "Cannot look up the key: its record was replaced during every attempt",
  );
}

/** Finds the newest record, and retries once after a repair of corrupt data. */
async function findWithRepair(
  { log, key, call, access }: Lookup,
): Promise<RecordBatch | undefined> {
  const { signal, deadlineMs = Infinity } = call;
  try {
    return await log.findLatest(key, signal, deadlineMs);
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    await log.repairDamage();
    return await log.findLatest(key, signal, deadlineMs);
  } finally {
    // A log that was deleted during the lookup appears empty.
    access.check();
  }
}

function notCompactedError(log: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot look up a key in log "${log}": it is not compacted`,
    { details: { kind: "not_compacted", log } },
  );
}

/** Returns the error for a key without a value. It omits the key, which may be secret. */
function unknownKeyError(
  log: string,
  tombstoneOffset: number | undefined,
): ProglogError {
  const details = { kind: "unknown_key", log };
  return tombstoneOffset === undefined
    ? new ProglogError(
      "not_found",
      `There is no record with this key in log "${log}"`,
      { details },
    )
    : new ProglogError(
      "not_found",
      `The key was deleted from log "${log}" by the tombstone at offset ${tombstoneOffset}`,
      { details: { ...details, offset: tombstoneOffset } },
    );
}
