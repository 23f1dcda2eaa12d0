/**
 * Looks up the newest record of a key in a compacted log or topic, on the local
 * replica.
 */
import { requireRestored } from "../logs/restore_gate.ts";
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { waitForPublication } from "./publication.ts";
import { consistencyBarrier } from "../barriers.ts";
import { getLogId } from "../logs/live_logs.ts";
import { findLog, findLogAfterBarrier } from "../logs/log_lookup.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import type { Node } from "../node.ts";
import { ReadAccess } from "../read_access.ts";
import { readSingleRecord, type ServedLog } from "../replica.ts";
import type {
  Call,
  GetRequest,
  GetResponse,
  RecordBatch,
  Withheld,
} from "../types.ts";
import { findLatestWithRepair } from "../replica.ts";
import { readWithReservation } from "./fetch.ts";
import { findNewestPartition, isCompactedLog } from "./key_search.ts";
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
 * Returns the newest record of a key. The name of a topic selects all its
 * partitions. Throws `not_found` with the kind "unknown_key" if there is no record
 * or it is a tombstone, and `invalid_argument` if the log is not compacted.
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
  const { raftGroup } = node;
  const target = { name, action: "consume" } as const;
  let log = await findLogAfterBarrier(raftGroup, target, call);
  // A follower may not have applied the change that enabled compaction yet.
  if (consistency !== "local" || !isCompactedLog(raftGroup, getLogId(log))) {
    const { forwarder } = raftGroup;
    await consistencyBarrier(log, consistency, {
      forwarder,
      signal: call.signal,
    });
    const found = raftGroup.replica.topics.findByLog(
      getLogId(findLog(raftGroup, target, call.peer)),
    );
    await waitForPublication(raftGroup, found!.topic.logIds, call);
    log = findLog(raftGroup, target, call.peer);
  }
  // The caller may have lost its permission at a barrier.
  node.guard.authorize(call.peer, name, "consume");
  requireRestored(raftGroup.replica, getLogId(log));
  if (!isCompactedLog(raftGroup, getLogId(log))) {
    throw notCompactedError(raftGroup.replica, name);
  }
  const lookup = {
    log,
    key,
    call,
    access: new ReadAccess(raftGroup, name, call),
  };
  const { topic, partition } = raftGroup.replica.topics.findByLog(
    getLogId(log),
  )!;
  const searchedLogs = partition === 0
    ? topic.logIds.map((id) => raftGroup.replica.logById(id))
    : [log];
  // A transaction that ends during the search may still have hidden the key.
  const withheld = {
    count: searchedLogs.reduce((sum, log) => sum + countWithheld(log), 0),
    endOffset: countWithheld(log) > 0 ? log.endOffset : 0,
  };
  return await reportWithheld(withheld, async () => {
    if (topic.logIds.length === 1) {
      return await getFromLog(raftGroup.replica, name, lookup);
    }
    return partition === 0
      ? await getFromTopic(raftGroup, topic, lookup)
      : { ...await getFromLog(raftGroup.replica, name, lookup), partition };
  });
}

/** Runs a search, and adds any withheld records to its response or its `not_found`. */
async function reportWithheld(
  withheld: Withheld,
  search: () => Promise<GetResponse>,
): Promise<GetResponse> {
  if (withheld.count === 0) return await search();
  try {
    return { ...await search(), withheld };
  } catch (cause) {
    if (!isProglogError(cause) || cause.details.kind !== "unknown_key") {
      throw cause;
    }
    const details = {
      ...cause.details,
      withheld_count: withheld.count,
      withheld_end_offset: withheld.endOffset,
    };
    const message = `${cause.message}, as of the start of an open transaction`;
    throw new ProglogError(cause.code, message, { details, cause });
  }
}

async function getFromTopic(
  raftGroup: RaftGroup,
  topic: Topic,
  lookup: Lookup,
): Promise<GetResponse> {
  const { key, call, access } = lookup;
  const partition = await findNewestPartition(raftGroup, call, { topic, key })
    .finally(() => access.check());
  if (partition === undefined) throw missingFromTopicError(raftGroup, topic);
  const log = raftGroup.replica.logById(topic.logIds[partition]!);
  const name = partitionLogName(topic.name, partition);
  return {
    ...await getFromLog(raftGroup.replica, name, { ...lookup, log }),
    partition,
  };
}

async function getFromLog(
  catalog: TopicCatalog,
  name: string,
  lookup: Lookup,
): Promise<GetResponse> {
  const batch = await findWithReservation(lookup);
  if (batch === undefined) throw unknownKeyError(catalog, name, undefined);
  const { baseOffset: offset, appendTimeMs } = batch;
  const record = decodeRecord(batch.buffer, batch.recordsStart);
  if (record.tombstone) throw unknownKeyError(catalog, name, batch);
  return { record, offset, appendTimeMs };
}

/**
 * Finds the newest record. Its size is unknown until then, so a large one is
 * read again once there is memory for the response.
 */
async function findWithReservation(
  lookup: Lookup,
): Promise<RecordBatch | undefined> {
  const { log, key, call, access } = lookup;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // A log that was deleted during the lookup appears empty.
    let batch = await findLatestWithRepair(log, key, call)
      .finally(() => access.check());
    const bytesMax = batch === undefined ? 0 : batchRecords(batch).length;
    if (batch === undefined || bytesMax <= UNRESERVED_BYTES_MAX) return batch;
    const { baseOffset } = batch;
    batch = undefined;
    batch = await readWithReservation({ log, bytesMax, call }, () => {
      access.check();
      const result = call.readAdmission?.check(bytesMax) ??
        readSingleRecord(log, baseOffset, call.readAdmission);
      return isCold(result) || result?.count === 1 ? result : undefined;
    });
    if (batch !== undefined) return batch;
  }
  throw new ProglogError(
    "overloaded",
    "Cannot look up the key: its record was replaced during every attempt",
  );
}

/**
 * Returns the error for a key that no compacted partition has. If a partition is
 * not compacted, the key may be there.
 */
function missingFromTopicError(
  raftGroup: RaftGroup,
  { name, logIds }: Topic,
): ProglogError {
  const skipped = logIds.findIndex((id) => !isCompactedLog(raftGroup, id));
  if (skipped >= 0) {
    return notCompactedError(
      raftGroup.replica,
      partitionLogName(name, skipped),
    );
  }
  return new ProglogError(
    "not_found",
    `There is no record with this key in topic "${name}"`,
    { details: { kind: "unknown_key", log: name } },
  );
}

/** Returns the error for a lookup in a log that is not compacted. */
export function notCompactedError(
  catalog: TopicCatalog,
  log: string,
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot look up a key in ${describeLog(catalog, log)}: it is not compacted`,
    { details: { kind: "not_compacted", log } },
  );
}

/** Returns the error for a key without a value. It omits the key, which may be secret. */
function unknownKeyError(
  catalog: TopicCatalog,
  log: string,
  tombstone: Pick<RecordBatch, "baseOffset" | "appendTimeMs"> | undefined,
): ProglogError {
  const details = { kind: "unknown_key", log } as const;
  return tombstone === undefined
    ? new ProglogError(
      "not_found",
      `There is no record with this key in ${describeLog(catalog, log)}`,
      { details },
    )
    : new ProglogError(
      "not_found",
      `The key was deleted from ${
        describeLog(catalog, log)
      } by the tombstone at offset ${tombstone.baseOffset}`,
      {
        details: {
          ...details,
          offset: tombstone.baseOffset,
          append_time_ms: tombstone.appendTimeMs,
        },
      },
    );
}
