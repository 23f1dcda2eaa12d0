/**
 * Reads committed records from packs and segments, and waits for new ones. The replicated state defines
 * the bounds of each log. A record within those bounds that this node lacks is
 * reported as `unavailable`, never as deleted. A read that would block on disk
 * I/O returns `Cold` instead, and the caller retries once the data is in
 * memory.
 *
 * Reads stop at the first record of an open transaction, and skip aborted records.
 * A record is live from its commit until it is trimmed or its log is deleted.
 */
import type { Sections } from "../../cluster/sections.ts";
import type { Logs } from "../../cluster/logs/logs.ts";
import type { Range } from "../../cluster/transactions/types.ts";
import { type Cold, isCold, waitForRead } from "../../cold_read.ts";
import type { Clock, Scheduler } from "../../env.ts";
import { type LogId, logIndex, type Offset, offset } from "../../ids.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { LruCache } from "../../log/lru_cache.ts";
import type { CommittedReadRequest } from "../../log/read/record_run.ts";
import type { RecordSpan } from "../../log/read/size_search.ts";
import type { PackedBatch } from "../../pack/batch_builder.ts";
import { type Extent, isLost, type Manifest } from "../../pack/manifest.ts";
import { LOCAL } from "../../pack/names.ts";
import {
  estimateAppendTimeMs,
  findNewestPacked,
  findPackedOffsetAtTime,
} from "../../pack/pack_search.ts";
import { lostRecordsError } from "../../pack/lost_records.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { BytesByLog } from "./bytes_by_log.ts";
import { type CommitListener, CommitWatchers } from "./commit_watchers.ts";
import { ReadGate } from "./read_gate.ts";
import { findLatestByKey, type ScannedLog } from "./keys/latest_by_key.ts";
import type { ScannedBatch, UnpackedKeys } from "./keys/unpacked_keys.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import { withArchiveDeadline } from "../pack_store/archive_wait.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { NewestManifest } from "../pack_store/newest_manifest.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { SnapshotInstaller } from "../stored/snapshot_installer.ts";
import { readVisible } from "./visible_read.ts";
import { describeLog } from "../../cluster/logs/log_descriptions.ts";

/** The dependencies of `ReplicaReader`. */
export interface ReaderParts {
  readonly log: Log;
  readonly missing: MissingRecords;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly storage: PackStorage;
  readonly installer: SnapshotInstaller;
  readonly unpackedKeys: UnpackedKeys;
  readonly clock: Clock;
  readonly expiryClock: { getStampMs(): number };
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  /**
   * The loop, which is notified when a reader starts waiting for new records.
   */
  readonly loop: { awaitCommits(): void };
}

/** A suffix of a log: its first offset and its size. */
export interface NewestRecords {
  readonly offset: Offset;
  /** The size on disk, including entry headers. */
  readonly bytes: number;
}

/** The result of searching one segment for the newest records of a log. */
interface SegmentSearchResult {
  /** The size of the log's records in the segment. */
  readonly bytes: number;
  readonly segmentFirstIndex: number;
  /** The first offset of the suffix, if the segment holds enough bytes. */
  readonly offset: Offset | undefined;
}

/** Serves reads of committed records for all logs of a replica. */
export class ReplicaReader {
  readonly #parts: ReaderParts;
  /** The total size of the records read, per log. */
  readonly readBytes = new BytesByLog();
  /** The readers that are waiting for new records, by log. */
  readonly #waiting = new Map<LogId, Waiters>();
  readonly #watchers = new CommitWatchers();
  readonly #gate: ReadGate;
  /** The indexes up to which recent searches by time have found no match. */
  readonly #searches = new LruCache<string, { fromMs: number; index: number }>(
    4_096,
  );
  #closeError: Error | undefined;

  constructor(parts: ReaderParts) {
    this.#parts = parts;
    this.#gate = new ReadGate(parts.timeSlicer);
  }

  /**
   * Returns the offset of the first live record, whether or not this node has
   * it.
   */
  lowestOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.startOffset(logId) ?? 0);
  }

  /** Whether any reader is waiting for new records. */
  get hasWaiters(): boolean {
    return this.#waiting.size > 0 || !this.#watchers.isEmpty;
  }

  /**
   * Returns the stable offset, at which reads stop: the offset of the first record of
   * an open transaction, or else `endOffset`.
   */
  stableOffset(logId: LogId): Offset {
    const { transactions, isSuspended } = this.#parts.sections;
    const endOffset = this.endOffset(logId);
    const firstOpenOffset = transactions.getFirstOpenOffset(logId);
    // A replica that skips commands would never see the transaction end. Its
    // readers must get the error of `read`, and not take the log to end here.
    if (firstOpenOffset === Infinity || isSuspended) return endOffset;
    // Packs hold only committed records, and those of a snapshot can be ahead of
    // its state.
    const stableOffset = Math.max(firstOpenOffset, this.packedOffset(logId));
    return offset(Math.min(stableOffset, endOffset));
  }

  /** Returns the offset after the last record, even if that is open or aborted. */
  endOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.nextOffset(logId) ?? 0);
  }

  /** Reports whether compaction or transactions may have left gaps in a log. */
  mayHaveGaps(logId: LogId): boolean {
    return this.#parts.sections.logs.mayHaveGaps(logId);
  }

  /**
   * Returns the offset from which the records of a log are stored in segments.
   * Earlier records are in packs or deleted.
   */
  packedOffset(logId: LogId): Offset {
    const endOffset = this.#manifest.getEndOffset(logId);
    return offset(Math.max(this.lowestOffset(logId), endOffset));
  }

  /** Returns the offset after the last live record of a log whose loss was accepted, or 0. */
  findLostEnd(logId: LogId): number {
    const live = { fromOffset: this.lowestOffset(logId), endOffset: Infinity };
    const extents = this.#manifest.extentsBackward(logId, live);
    return extents.find(isLost)?.endOffset ?? 0;
  }

  /** Returns the offset below which the records of a log may have superseded others. */
  compactedOffset(logId: LogId): Offset {
    const progress = this.#manifest.logs.get(logId)?.compaction;
    return offset(progress?.pass?.endOffset ?? progress?.cleanOffset ?? 0);
  }

  /** Returns the offset below which no two records of a log have the same key. */
  cleanOffset(logId: LogId): Offset {
    return offset(this.#manifest.logs.get(logId)?.compaction?.cleanOffset ?? 0);
  }

  /** Returns the offset below which compaction has removed the tombstones of a log. */
  expiredOffset(logId: LogId): Offset {
    const progress = this.#manifest.logs.get(logId)?.compaction;
    return offset(progress?.expiredOffset ?? 0);
  }

  /**
   * Returns the number of records of a log at or after an offset, without reading
   * any. It is an upper bound if the log has gaps in the pack that holds `from`,
   * or in entries that are not packed yet.
   */
  countRecords(logId: LogId, from: number): number {
    const range = { fromOffset: from, endOffset: this.stableOffset(logId) };
    let count = Math.max(range.endOffset - from, 0);
    if (count === 0 || !this.mayHaveGaps(logId)) return count;
    const { transactions } = this.#parts.sections;
    if (transactions.findVisible(logId, from).from >= range.endOffset) return 0;
    count -= this.countAborted(logId, {
      from: Math.max(from, this.packedOffset(logId)),
      end: range.endOffset,
    });
    for (const span of this.#manifest.spansIn(logId, range)) {
      const length = Math.min(span.endOffset, range.endOffset) -
        Math.max(span.fromOffset, from);
      count -= Math.max(length - span.count, 0);
    }
    return count;
  }

  /** Returns the number of aborted offsets in a range, except the forgotten ones. */
  countAborted(logId: LogId, range: Range): number {
    const { transactions } = this.#parts.sections;
    return transactions.logs.get(logId)?.aborted.countOffsets(range) ?? 0;
  }

  /**
   * Whether a snapshot is being installed, during which nothing can be read.
   */
  get isResetting(): boolean {
    return this.#parts.installer.isResetting;
  }

  /**
   * A value that changes whenever a read of live, stable records may have another result,
   * as after a compaction or a restore. Undefined while no result may be reused.
   */
  get contentVersion(): string | undefined {
    const { sections: { isSuspended, storage }, log: { records } } =
      this.#parts;
    if (this.#closeError || this.isResetting || isSuspended) return undefined;
    return `${this.#manifest.name} ${storage.resetIndex} ${records.generation}`;
  }

  /**
   * Returns committed records starting at `request.offset`, undefined if the
   * offset is outside the log, or `Cold`. Throws `unavailable` if this node
   * lacks the record, and `corrupt` if it is damaged or lost.
   */
  read(
    logId: LogId,
    request: CommittedReadRequest,
  ): PackedBatch | undefined | Cold {
    const { admission, buffers } = request;
    const bytesMax = admission?.getBytesMax() ?? Infinity;
    const batch = this.readUnmetered(
      logId,
      request.bytesMax > bytesMax ? { ...request, bytesMax } : request,
    );
    if (batch === undefined || isCold(batch)) return batch;
    let sizeBytes = batch.buffer.length - batch.recordsStart;
    // Only the read reveals the size of a record that is stored uncompressed.
    const refusal = admission?.check(sizeBytes);
    if (refusal !== undefined) {
      buffers?.giveBack(batch.buffer.buffer);
      return refusal;
    }
    admission?.charge(sizeBytes);
    for (const { header } of batch.keptBatches ?? []) {
      sizeBytes += header.expansionBytes!;
    }
    this.readBytes.add(logId, sizeBytes);
    return batch;
  }

  /** Reads like `read` for a background task, which `readBytes` does not count. */
  readUnmetered(
    logId: LogId,
    request: CommittedReadRequest,
  ): PackedBatch | undefined | Cold {
    const { sections } = this.#parts;
    const { transactions } = sections;
    const mayHaveHidden = transactions.hasLog(logId) ||
      this.mayHaveGaps(logId) || sections.isSuspended;
    if (!mayHaveHidden) return this.#readStored(logId, request);
    const end = Math.min(
      request.endOffset,
      request.includesOpen ? this.endOffset(logId) : this.stableOffset(logId),
    );
    const from = request.offset;
    if (from < this.lowestOffset(logId) || from >= end) return undefined;
    this.#checkReadable(logId, from);
    const knownEnd = sections.getUnknownOutcomeOffset(logId);
    const batch = readVisible(
      {
        findVisible: (from) => transactions.findVisible(logId, from),
        read: (request) => this.#readStored(logId, request),
      },
      { ...request, endOffset: offset(Math.min(end, knownEnd)) },
    );
    if (knownEnd < end && !isCold(batch) && batch?.count === 0) {
      throw this.#unknownOutcomeError(logId, Math.max(from, knownEnd));
    }
    return batch;
  }

  /** Reads records whatever the outcome of their transaction. */
  #readStored(
    logId: LogId,
    request: CommittedReadRequest,
  ): PackedBatch | undefined | Cold {
    return this.#gate.run(
      () => this.#parts.log.withoutBlocking(() => this.#read(logId, request)),
      request.admission,
    );
  }

  #read(logId: LogId, request: CommittedReadRequest) {
    if (request.offset < this.lowestOffset(logId)) return undefined;
    const { log, sections } = this.#parts;
    const location = sections.logs.locate(logId, request.offset);
    const limitOffset = offset(
      Math.min(request.endOffset, location?.endOffset ?? 0),
    );
    if (location === undefined || request.offset >= limitOffset) {
      return undefined;
    }
    this.#checkReadable(logId, request.offset);
    const extent = this.#manifest.findExtent(logId, request.offset);
    if (extent !== undefined) return this.#readPacked(extent, request);
    if (request.offset < sections.transactions.getForgottenOffset(logId)) {
      // Only the packs, which this node lacks, tell which records were aborted.
      throw this.#unavailableError(logId, request.offset);
    }
    const query = {
      logId,
      offset: request.offset,
      bytesMax: request.bytesMax,
      limitOffset,
      headroomBytes: request.headroomBytes,
      buffers: request.buffers,
      appendTimes: request.appendTimes ?? "first",
      oversized: "split",
      wholeBytesMax: request.wholeBytesMax,
      gaps: request.gaps ?? "stop",
      keepsBatch: request.keepsBatch,
      beforeDecode: this.#gate.beforeDecode,
      checkMemory: this.#gate.checkMemory,
    } as const;
    const boundedQuery = {
      ...query,
      fromIndex: logIndex(location.firstIndex),
      limitIndex: logIndex(location.lastIndex + 1),
    };
    const { isSuspended } = sections;
    let result = log.records.read(isSuspended ? query : boundedQuery);
    // If damaged entries were skipped, the replicated state may hold wrong
    // locations, so the entire log is searched first. That search misses
    // records stored out of order, so fall back to the recorded location.
    if (!result.ok && isSuspended) result = log.records.read(boundedQuery);
    if (!result.ok) throw this.#missingRecordError(logId, request.offset);
    const { records, baseOffset, count, keptBatches } = result;
    const { appendTimeMs, laterTimes = [] } = result;
    const recordsStart = records.byteOffset;
    const recordsEnd = recordsStart + records.length;
    const buffer = new Uint8Array(records.buffer, 0, recordsEnd);
    const batch = {
      baseOffset,
      count,
      appendTimeMs,
      laterTimes,
      buffer,
      recordsStart,
      ...(keptBatches && { keptBatches }),
      ...(result.isFull && { isFull: true }),
      ...(result.isPaused && { isPaused: true }),
    };
    const { offsetDeltas } = result;
    return offsetDeltas === undefined ? batch : { ...batch, offsetDeltas };
  }

  #readPacked(
    extent: Extent,
    request: CommittedReadRequest,
  ): PackedBatch | Cold {
    if (isLost(extent)) throw this.#lostError(extent, request.offset);
    try {
      const { beforeDecode, checkMemory } = this.#gate;
      const batch = this.#parts.storage.reader.read(extent, {
        ...request,
        beforeDecode,
        checkMemory,
      });
      if (isCold(batch)) return this.#withDeadline(batch);
      return batch;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      throw this.#packError(extent, request.offset, error);
    }
  }

  /** Lets a request bound its wait for a pack, if packs are in an archive. */
  #withDeadline(read: Cold): Cold {
    const { archive } = this.#parts.sections.storage;
    return archive ? withArchiveDeadline(read, archive.url, this.#parts) : read;
  }

  /** Returns the error for a packed record that cannot be read. */
  #packError(extent: Extent, from: number, cause: ProglogError): ProglogError {
    const { storage, newestManifest } = this.#parts;
    const partition = describeLog(this.#parts.sections, extent.logId);
    const log = this.#logName(extent.logId);
    const isDamaged = cause.code === "corrupt" &&
      !newestManifest.mayOmit(extent.pack) && !storage.mayBeDead(extent.pack);
    return new ProglogError(
      isDamaged ? "corrupt" : "unavailable",
      `Cannot read offsets ${from} to ${
        extent.endOffset - 1
      } of ${partition}. ${cause.message}`,
      {
        outcome: "not_done",
        details: { ...cause.details, log, offset: from },
        cause,
      },
    );
  }

  /** Returns the error for a record whose loss has been accepted. */
  #lostError({ logId, endOffset }: Extent, from: number): ProglogError {
    let nextOffset = endOffset;
    const rest = { fromOffset: endOffset, endOffset: Infinity };
    for (const extent of this.#manifest.extentsIn(logId, rest)) {
      if (!isLost(extent) || extent.fromOffset > nextOffset) break;
      nextOffset = extent.endOffset;
    }
    return lostRecordsError(this.#logName(logId), {
      fromOffset: from,
      endOffset: nextOffset,
    }, describeLog(this.#parts.sections, logId));
  }

  /**
   * Estimates the append time of a packed record without reading it. Returns
   * undefined if the record is not in a pack.
   */
  estimatePackedTimeMs(
    logId: LogId,
    recordOffset: number,
    nowMs?: number,
  ): number | undefined {
    const extent = this.#manifest.findExtent(logId, recordOffset);
    return extent && estimateAppendTimeMs(extent, recordOffset, nowMs);
  }

  /** Returns an upper bound on the append time of a packed record. */
  getPackedTimeMaxMs(logId: LogId, recordOffset: number): number | undefined {
    return this.#manifest.findExtent(logId, recordOffset)?.timeMaxMs;
  }

  /** Reports whether a record is in a pack that every node keeps on its own disk. */
  isInLocalPack(logId: LogId, recordOffset: number): boolean {
    return this.#manifest.findExtent(logId, recordOffset)?.pack.home === LOCAL;
  }

  get #manifest(): Manifest {
    return this.#parts.manifests.current;
  }

  /** Throws if the replica has stopped or is installing a snapshot. */
  #checkReadable(logId: LogId, recordOffset: Offset): void {
    if (this.#closeError !== undefined) throw this.#closeError;
    if (this.isResetting) throw this.#unavailableError(logId, recordOffset);
  }

  /**
   * Returns the error for a live record that is not in the entries that should
   * hold it.
   */
  #missingRecordError(logId: LogId, recordOffset: Offset): ProglogError {
    const { sections, missing } = this.#parts;
    // After damage, the state may point to the wrong entries.
    if (sections.isSuspended || missing.includes(logId, recordOffset)) {
      return this.#unavailableError(logId, recordOffset);
    }
    return new ProglogError(
      "corrupt",
      `Cannot read offset ${recordOffset} of ${
        describeLog(this.#parts.sections, logId)
      }: no entry holds it`,
    );
  }

  #unavailableError(logId: LogId, recordOffset: number): ProglogError {
    const log = this.#logName(logId);
    return new ProglogError(
      "unavailable",
      `Cannot read offset ${recordOffset} of ${
        describeLog(this.#parts.sections, logId)
      }: this node does not have the record now; another node may have it`,
      { outcome: "not_done", details: { log, offset: recordOffset } },
    );
  }

  #unknownOutcomeError(logId: LogId, recordOffset: number): ProglogError {
    const log = this.#logName(logId);
    return new ProglogError(
      "unavailable",
      `Cannot read offset ${recordOffset} of ${
        describeLog(this.#parts.sections, logId)
      }: damaged entries keep this node from knowing which transactions were committed; use another node, or repair or trim the entries`,
      { outcome: "not_done", details: { log, offset: recordOffset } },
    );
  }

  #logName(logId: LogId): string {
    return this.#parts.sections.logs.get(logId)?.name ?? String(logId);
  }

  /**
   * Returns the offset of the first record appended at or after a time, or
   * `Cold`. Throws `unavailable` if that may be a record which this node lacks.
   */
  offsetAtTime(logId: LogId, timeMs: number): Offset | Cold {
    const { log } = this.#parts;
    const search = () => this.#offsetAtTime(logId, timeMs);
    return this.#gate.run(() => log.withoutBlocking(search));
  }

  #offsetAtTime(logId: LogId, timeMs: number): Offset | Cold {
    const { missing } = this.#parts;
    const [startOffset, endOffset] = [
      this.lowestOffset(logId),
      this.stableOffset(logId),
    ];
    if (startOffset === endOffset) return endOffset;
    this.#checkReadable(logId, startOffset);
    const found = this.#searchByTime(logId, timeMs);
    if (isCold(found)) return found;
    const foundOffset = Math.min(found ?? endOffset, endOffset);
    if (foundOffset <= startOffset) return startOffset;
    if (missing.includes(logId, foundOffset - 1)) {
      throw this.#unavailableError(logId, foundOffset - 1);
    }
    return offset(foundOffset);
  }

  /** Returns the first offset at or after a time in the packs or the segments. */
  #searchByTime(logId: LogId, fromMs: number): number | undefined | Cold {
    const { log, expiryClock, sections, storage } = this.#parts;
    // This node's clock may be behind, so a later time does not rule out a match.
    const nowMs = Math.max(expiryClock.getStampMs(), fromMs);
    const startOffset = this.lowestOffset(logId);
    const range = { fromOffset: startOffset, endOffset: Infinity };
    const packed = findPackedOffsetAtTime(
      storage.reader,
      this.#manifest.spansIn(logId, range),
      { fromMs, nowMs, startOffset },
    );
    if (isCold(packed)) return this.#withDeadline(packed);
    const places = listUnpackedSpans(sections.logs, this.#manifest, logId);
    const firstUnpacked = places[0]?.fromOffset ?? Infinity;
    const packedOffset = packed.offset ?? Infinity;
    if (places.length === 0) return packed.offset;
    if (packed.isFinal && packedOffset < firstUnpacked) return packedOffset;
    const followsCandidate = packedOffset < firstUnpacked;
    // No index has the times of imported entries, so their scan takes several turns.
    const searches = this.#searches;
    const key = `${log.records.generation} ${logId}`;
    const last = searches.get(`${key} ${fromMs}`) ?? searches.get(key);
    const resumeIndex = last && last.fromMs <= fromMs ? last.index + 1 : 0;
    const unpacked = log.records.offsetAtTime({
      logId,
      fromMs,
      nowMs,
      followsCandidate,
      isRestored: sections.restored.backup !== "",
      places: places.map(({ fromIndex = 0, limitIndex = Infinity }) => (
        { fromIndex: Math.max(fromIndex, resumeIndex), limitIndex }
      )),
      onProgress: (index, scannedBytes) => {
        searches.set(key, { fromMs, index });
        searches.set(`${key} ${fromMs}`, { fromMs, index });
        this.#gate.beforeDecode(scannedBytes);
      },
    });
    // An older record after a candidate shows that the candidate is too old.
    const isCandidateTooOld = followsCandidate &&
      (unpacked ?? Infinity) > firstUnpacked;
    return isCandidateTooOld
      ? unpacked
      : Math.min(packedOffset, unpacked ?? Infinity);
  }

  /**
   * Returns the shortest suffix of a log that has at least `bytesMin` bytes, or
   * the entire log if it is smaller. It scans backward, and yields to other
   * work periodically and during disk I/O. Records that this node lacks count
   * as empty, so the returned offset is never too high. Rejects if a pack cannot
   * be read.
   */
  async newest(logId: LogId, bytesMin: number): Promise<NewestRecords> {
    const { sections, storage } = this.#parts;
    const fromOffset = this.lowestOffset(logId);
    if (this.isResetting) return { offset: fromOffset, bytes: 0 };
    const manifest = this.#manifest;
    const parts = [
      ...manifest.spansIn(logId, { fromOffset, endOffset: Infinity }),
      ...listUnpackedSpans(sections.logs, manifest, logId),
    ].sort((a, b) => b.fromOffset - a.fromOffset);
    let bytes = 0;
    for (const part of parts) {
      const search = { fromOffset, bytesMin: bytesMin - bytes };
      const result = "sourceBytes" in part
        ? await findNewestPacked(storage.reader, part, search)
        : await this.#findNewestUnpacked(part, search.bytesMin);
      if (result.offset !== undefined) {
        return { offset: offset(result.offset), bytes: bytesMin };
      }
      bytes += result.bytes;
    }
    // Segments that were packed and dropped during the search were not counted.
    const wasPacked =
      this.#manifest.getEndOffset(logId) > manifest.getEndOffset(logId);
    return wasPacked
      ? await this.newest(logId, bytesMin)
      : { offset: this.lowestOffset(logId), bytes };
  }

  /** Searches the segments of a span for a suffix of `bytesMin` bytes. */
  async #findNewestUnpacked(
    span: RecordSpan,
    bytesMin: number,
  ): Promise<Pick<SegmentSearchResult, "bytes" | "offset">> {
    const { log } = this.#parts;
    let bytes = 0;
    let { limitIndex = Infinity } = span;
    // Segments may be dropped, replaced or closed during each wait.
    while (limitIndex > Math.max(span.fromIndex ?? 0, log.firstIndex)) {
      if (this.#closeError !== undefined) throw this.#closeError;
      if (this.isResetting) break;
      const result = log.withoutBlocking(() =>
        searchNewestSegment(log, { ...span, limitIndex }, bytesMin - bytes)
      );
      if (isCold(result)) {
        await result.cold;
        continue;
      }
      if (result === undefined) break;
      if (result.offset !== undefined) return result;
      bytes += result.bytes;
      limitIndex = result.segmentFirstIndex;
      await this.#parts.timeSlicer.yieldIfDue();
    }
    return { bytes, offset: undefined };
  }

  /**
   * Returns the newest live record of a key as a batch of one, or undefined if
   * there is none. The record may be a tombstone. Rejects like `read`.
   */
  async findLatest(
    log: ScannedLog,
    key: Uint8Array,
    signal: AbortSignal,
    deadlineMs?: number,
  ): Promise<ScannedBatch | undefined> {
    const { manifests, storage, sections } = this.#parts;
    const { resetIndex } = sections.storage;
    const batch = await findLatestByKey({
      log,
      key,
      manifests,
      packs: storage.reader,
      unpackedKeys: this.#parts.unpackedKeys,
      signal,
      wait: (read) => waitForRead(this.#withDeadline(read), signal, deadlineMs),
      slicer: this.#parts.timeSlicer,
    });
    // The indexes answer without a read, which would have made this check.
    this.#checkReadable(log.id, log.lowestOffset);
    // A restored backup reuses log IDs and offsets.
    return sections.storage.resetIndex === resetIndex
      ? batch
      : await this.findLatest(log, key, signal, deadlineMs);
  }

  /**
   * Resolves when the record at `from` is readable or `signal` aborts. Rejects
   * if the reader is closed.
   */
  async whenReadable(
    logId: LogId,
    from: Offset,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted) return;
    if (from < this.stableOffset(logId)) return;
    if (this.#closeError !== undefined) throw this.#closeError;
    const waiters = this.#waiting.get(logId) ?? new Waiters();
    this.#waiting.set(logId, waiters);
    this.#parts.loop.awaitCommits();
    try {
      await waiters.wait(signal);
    } finally {
      if (waiters.isEmpty && this.#waiting.get(logId) === waiters) {
        this.#waiting.delete(logId);
      }
    }
  }

  /**
   * Calls `listener` whenever one of several logs or the name of any log has
   * changed, until the returned function is called.
   */
  watchCommits(logIds: readonly LogId[], listener: CommitListener): () => void {
    const stop = this.#watchers.watch(logIds, listener);
    this.#parts.loop.awaitCommits();
    return stop;
  }

  /** Wakes the readers waiting on `logs`, or on all logs if omitted. */
  wake(logs?: ReadonlySet<LogId>): void {
    this.#watchers.notify(logs, this.#parts.sections.logs);
    if (this.#waiting.size === 0) return;
    for (const logId of logs ?? [...this.#waiting.keys()]) {
      this.#waiting.get(logId)?.wake();
    }
  }

  /** Rejects all current and future waits with `reason`. */
  close(reason: Error): void {
    this.#closeError ??= reason;
    this.#parts.timeSlicer.resumeAll();
    for (const waiters of [...this.#waiting.values()]) waiters.close(reason);
  }
}

/** Searches the newest segment of `span` for a suffix of `bytesMin` bytes. */
function searchNewestSegment(
  log: Log,
  span: RecordSpan,
  bytesMin: number,
): SegmentSearchResult | undefined {
  const [part] = log.records.partsNewestFirst(span);
  if (part === undefined) return undefined;
  const { bytes, segmentFirstIndex } = part;
  const offset = bytes >= bytesMin ? part.newest(bytesMin) : undefined;
  return { bytes, segmentFirstIndex, offset };
}

/**
 * Returns the offset and index ranges of a log's live records that are in no
 * pack, in offset order.
 */
export function listUnpackedSpans(
  logs: Logs,
  manifest: Manifest,
  logId: LogId,
): RecordSpan[] {
  return [...logs.locations(logId)].flatMap((location) =>
    manifest.findUncovered(logId, { ...location, fromOffset: location.offset })
      .map(({ fromOffset, endOffset }) => ({
        logId,
        fromOffset: offset(fromOffset),
        endOffset: offset(endOffset),
        fromIndex: Math.max(location.firstIndex, manifest.index + 1),
        limitIndex: location.lastIndex + 1,
      }))
  );
}

/**
 * The readers that are waiting at the end of one log. They are all woken
 * together.
 */
export class Waiters {
  readonly #waiting = new Set<(reason?: Error) => void>();
  #closeError: Error | undefined;

  /** Whether no reader is waiting. */
  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Resolves at the next `wake` or when `signal` aborts. Rejects with the
   * reason passed to `close`.
   */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#closeError !== undefined) return Promise.reject(this.#closeError);
    return new Promise((resolve, reject) => {
      const settle = (reason?: Error) => {
        this.#waiting.delete(settle);
        signal.removeEventListener("abort", onAbort);
        if (reason === undefined) resolve();
        else reject(reason);
      };
      const onAbort = () => settle();
      signal.addEventListener("abort", onAbort, { once: true });
      this.#waiting.add(settle);
    });
  }

  /** Resolves all current waits. */
  wake(): void {
    if (this.#waiting.size === 0) return;
    for (const settle of [...this.#waiting]) settle();
  }

  /** Rejects all current and future waits with `reason`. */
  close(reason: Error): void {
    this.#closeError ??= reason;
    for (const settle of [...this.#waiting]) settle(reason);
  }
}
