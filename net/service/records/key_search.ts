/**
 * Searches the partitions of a topic for a key, on the local replica. A key can be
 * in any partition, and in several: producers choose partitions in different
 * ways, and their choice changes when the topic grows.
 */
import { isCompacted } from "../../../core/cluster/logs/compaction_settings.ts";
import { getCopiedEnd } from "../../../core/cluster/logs/restore_origin.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { ProglogError } from "../../../core/errors.ts";
import { type LogId, offset } from "../../../core/ids.ts";
import { CLOCK_SKEW_MAX_MS } from "../../../core/log/read/time_search.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import {
  decodeRecord,
  RecordCursor,
} from "../../../core/log/record/record_walk.ts";
import type { RaftGroup } from "../raft_group.ts";
import { findLatestWithRepair, type ServedLog } from "../replica.ts";
import type { Call } from "../types.ts";
import { readWithReservation } from "./fetch.ts";
import { batchRecords } from "./record_batch.ts";

/** The target size of one read of withheld records. */
const READ_BYTES = 256 * 1024;

type SearchCall = Pick<Call, "signal" | "deadlineMs">;

/** The key to search for, and the topic to search. */
export interface KeySearch {
  readonly topic: Pick<Topic, "logIds">;
  readonly key: Uint8Array;
}

/** The newest record of a key in one partition. */
export interface KeyMatch {
  readonly partition: number;
  readonly offset: number;
  readonly appendTimeMs: number;
  /**
   * The timestamp of a restored or copied record. Such records are appended one partition
   * after another, so their append times do not show their original order.
   */
  readonly originalTimeMs?: number | undefined;
  readonly isTombstone: boolean;
}

/**
 * Returns the partitions in which a key has a readable value, in ascending order. It
 * skips partitions that are not compacted. The caller must have authorized the request,
 * and must wait at a read barrier first if it needs every acknowledged record.
 * Rejects like `ServedLog.findLatest`.
 */
export async function findKeyPartitions(
  raftGroup: RaftGroup,
  call: SearchCall,
  search: KeySearch,
): Promise<number[]> {
  const matches = await findKeyMatches(raftGroup, call, search);
  return matches.filter(({ isTombstone }) => !isTombstone)
    .map(({ partition }) => partition);
}

/**
 * Returns the partition with the most recently appended record of a key, which may
 * be a tombstone, or undefined if no compacted partition has the key. Throws `conflict`
 * if several have it, and the time of that record is in the future.
 */
export async function findNewestPartition(
  raftGroup: RaftGroup,
  call: SearchCall,
  search: KeySearch,
): Promise<number | undefined> {
  const matches = await findKeyMatches(raftGroup, call, search);
  const newest = selectNewest(matches);
  const hasRival = matches.some((it) =>
    it !== newest && !(it.isTombstone && newest!.isTombstone)
  );
  const limitMs = raftGroup.clock.wallMs() + CLOCK_SKEW_MAX_MS;
  if (!hasRival || newest!.appendTimeMs <= limitMs) return newest?.partition;
  throw new ProglogError(
    "conflict",
    `Cannot tell which record of this key is the newest: it is in several partitions, and a wrong clock has put the one in partition ${
      newest!.partition
    } in the future. Correct the clock, and append the key's current value to that partition`,
  );
}

/** Returns the most recently appended of the matches that `findKeyMatches` found. */
export function selectNewest(
  matches: readonly KeyMatch[],
): KeyMatch | undefined {
  let newest: KeyMatch | undefined;
  for (const match of matches) {
    if (newest === undefined || supersedes(match, newest)) newest = match;
  }
  return newest;
}

/**
 * Reports whether a match supersedes that of a lower partition. Within one
 * millisecond a value supersedes a tombstone, because deleting a key from a topic
 * leaves no earlier value in any partition.
 */
function supersedes(match: KeyMatch, other: KeyMatch): boolean {
  const leadMs =
    match.originalTimeMs !== undefined && other.originalTimeMs !== undefined
      ? match.originalTimeMs - other.originalTimeMs
      : match.appendTimeMs - other.appendTimeMs;
  return leadMs === 0 ? !match.isTombstone || other.isTombstone : leadMs > 0;
}

/**
 * Returns the newest record of a key in each compacted partition that has one, in
 * ascending order. It yields to the event loop between partitions.
 */
export async function findKeyMatches(
  raftGroup: RaftGroup,
  call: SearchCall,
  { topic, key }: KeySearch,
): Promise<KeyMatch[]> {
  const matches: KeyMatch[] = [];
  for (const [partition, logId] of topic.logIds.entries()) {
    const pause = raftGroup.timeSlicer.yieldIfDue();
    if (pause !== undefined) await pause;
    call.signal.throwIfAborted();
    if (!isCompactedLog(raftGroup, logId)) continue;
    const log = raftGroup.replica.logById(logId);
    const batch = await findLatestWithRepair(log, key, call);
    if (batch === undefined) continue;
    const { tombstone, timestampMs } = decodeRecord(batchRecords(batch), 0);
    const { baseOffset: offset, appendTimeMs } = batch;
    const isCopied =
      offset < getCopiedEnd(raftGroup.replica.logs.settings(logId));
    matches.push({
      partition,
      offset,
      appendTimeMs,
      originalTimeMs: isCopied ? timestampMs : undefined,
      isTombstone: tombstone === true,
    });
  }
  return matches;
}

/**
 * Returns those of `keys`, in base64, that have a value among the withheld records of
 * a log. A record of an open transaction counts, because it may be committed. No index
 * covers these records, so they are scanned. Rejects like `ServedLog.read`.
 */
export async function findWithheldKeys(
  { timeSlicer }: RaftGroup,
  { signal, deadlineMs }: SearchCall,
  { log, keys, includesTombstones = false }: {
    readonly log: ServedLog;
    readonly keys: ReadonlySetLike<string>;
    /** Whether a tombstone counts like a value. */
    readonly includesTombstones?: boolean;
  },
): Promise<Set<string>> {
  const found = new Set<string>();
  const { stableOffset, endOffset } = log;
  const reader = { log, bytesMax: READ_BYTES, call: { signal, deadlineMs } };
  for (let from: number = stableOffset; from < endOffset;) {
    await timeSlicer.yieldIfDue();
    signal.throwIfAborted();
    const batch = await readWithReservation(reader, (bytesMax) =>
      log.read({
        offset: offset(Math.max(from, log.lowestOffset)),
        endOffset,
        bytesMax,
        headroomBytes: 0,
        includesOpen: true,
      }));
    if (batch === undefined) break;
    const records = batchRecords(batch);
    for (const cursor = new RecordCursor(records); cursor.next();) {
      const key = records.subarray(cursor.keyStart, cursor.keyEnd).toBase64();
      if (cursor.isTombstone && !includesTombstones) continue;
      if (keys.has(key)) found.add(key);
    }
    from = offsetAfter(batch);
  }
  return found;
}

/** Reports whether a log exists and is compacted. */
export function isCompactedLog(
  { replica }: Pick<RaftGroup, "replica">,
  id: LogId,
): boolean {
  const settings = replica.logs.settings(id);
  return settings !== undefined && isCompacted(settings);
}
