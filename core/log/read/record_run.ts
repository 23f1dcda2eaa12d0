/**
 * Gathers the records of consecutive entries into one contiguous byte range,
 * called a run. It works in place in the read buffer, moving the records of
 * later entries over the entry headers between them, or copying them from the
 * buffer that has them. Compressed batches are
 * gathered as they are stored, and batch_reader.ts decodes them afterwards.
 */
import type { ReadAdmission } from "../../cold_read.ts";
import type { BufferSource } from "../../bytes/buffer_pool.ts";
import type { LogId, LogIndex, Offset, Term } from "../../ids.ts";
import {
  BATCH_PREFIX_BYTES,
  type Codec,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  getEntrySourceBytes,
} from "../entry.ts";
import type { ScanStep } from "../segment/entry_scanner.ts";
import { decodeGapMarker } from "../record/gap_marker.ts";
import { getVisibleTimeMs } from "../record/import_marker.ts";
import { recordEnd, skipRecords } from "../record/record_walk.ts";

type EntryStep = Extract<ScanStep, { kind: "entry" }>;

/** A request to read consecutive records of one log. */
export interface ReadRequest {
  readonly logId: LogId;
  /** The offset of the first record. */
  readonly offset: Offset;
  /**
   * The approximate maximum size of the records. At least one record is
   * returned.
   */
  readonly bytesMax: number;
  /** The offset at which to stop, exclusive; typically the high watermark. */
  readonly limitOffset?: Offset;
  /** The entry index at which to stop, exclusive. */
  readonly limitIndex?: LogIndex;
  /** The entry index at which the search starts. */
  readonly fromIndex?: LogIndex;
  /** The number of bytes to leave free before `records` in their buffer. */
  readonly headroomBytes?: number;
  /**
   * The pool to take the buffer from. The caller may return the buffer or keep
   * it.
   */
  readonly buffers?: BufferSource | undefined;
  /**
   * Whether to return all or part of a first entry that exceeds `bytesMax`.
   * Default "whole".
   */
  readonly oversized?: "whole" | "split";
  /** The decoded size up to which an entry is whole even with "split". Default 0. */
  readonly wholeBytesMax?: number | undefined;
  /** Set to "all" to fill in `laterTimes`. Default "first". */
  readonly appendTimes?: "first" | "all";
  /**
   * Set to honor the gap markers of entries (see `CommittedReadRequest.gaps`).
   * By default, the metadata of entries is not interpreted.
   */
  readonly gaps?: "stop" | "span";
  /**
   * Selects the compressed Kafka batches that are returned as they are stored, in
   * `keptBatches`. By default all are decoded, and so is any that has records outside
   * the requested offsets. A first batch that is kept may exceed `bytesMax`.
   */
  readonly keepsBatch?: ((batch: Uint8Array) => boolean) | undefined;
  /**
   * Called with the decoded size before batches are decoded, and with 0 before reading
   * entries that are probably batches. It may throw.
   */
  readonly beforeDecode?: (sizeBytes: number) => void;
  /** Called with the expected size of the result before it is decoded or copied. It may throw. */
  readonly checkMemory?: (sizeBytes: number) => void;
}

/**
 * A request to read committed records from a replica, which supplies the log ID
 * and the index limits.
 */
export interface CommittedReadRequest extends
  Pick<
    ReadRequest,
    | "offset"
    | "bytesMax"
    | "buffers"
    | "appendTimes"
    | "keepsBatch"
    | "wholeBytesMax"
  > {
  /**
   * Whether to read past the stable offset, including the records of open
   * transactions. The only consumers that may receive the result are
   * `read_uncommitted` ones under --kafka-defaults.
   */
  readonly includesOpen?: boolean;
  /** The memory limit of a result that becomes a response. Other reads have none. */
  readonly admission?: ReadAdmission | undefined;
  /** The offset at which to stop, exclusive. */
  readonly endOffset: Offset;
  /** The number of bytes to leave free before the records. */
  readonly headroomBytes: number;
  /**
   * Whether the result ends at the first gap after its first record, or spans
   * gaps and lists the offsets. Default "stop".
   *
   * Compaction and aborts leave gaps. A read in a gap starts at the next record,
   * so its `baseOffset` is above `offset`. If no record precedes `endOffset`,
   * the result is empty and its `baseOffset` is `endOffset`.
   */
  readonly gaps?: "stop" | "span";
}

/** A point in a read result at which the append time changes. */
export interface AppendTimeChange {
  /**
   * The zero-based position in the result of the first record with this time.
   * The name is part of the released API.
   */
  readonly first: number;
  readonly appendTimeMs: number;
}

/** A compressed batch (compressed_batch.ts) among the records of a read. */
export interface KeptBatch {
  /** The fields of the batch's entry. */
  readonly header:
    & Pick<EntryHeader, "baseOffset" | "recordCount" | "expansionBytes">
    & Pick<EntryHeader, "appendTimeMs" | "imported">;
  /** The zero-based position in the result of the batch's first record. */
  readonly first: number;
  /** The range of the result's bytes that the batch occupies. */
  readonly start: number;
  readonly end: number;
}

/** A kept batch from a segment, which has the whole header of its entry. */
export interface SegmentBatch extends KeptBatch {
  readonly header: EntryHeader;
}

/** A compressed batch in a run. It must be decoded unless it is kept. */
export interface GatheredBatch extends SegmentBatch {
  readonly isKept: boolean;
}

/** The records that were read, or the reason why there are none. */
export type ReadResult =
  | {
    readonly ok: true;
    /**
     * The offset of the first record. It may be below the requested offset if
     * the codec is "zstd".
     */
    readonly baseOffset: Offset;
    readonly count: number;
    /**
     * The encoded records. The caller may overwrite the `headroomBytes` before
     * them.
     */
    readonly records: Uint8Array<ArrayBuffer>;
    /** The compression of `records`. Kafka batches are decoded, or listed as kept. */
    readonly codec: "none" | "zstd";
    /** The parts of `records` that `keepsBatch` has selected, if any. */
    readonly keptBatches?: readonly SegmentBatch[];
    /** The append time of the first record. */
    readonly appendTimeMs: number;
    /**
     * The changes of the append time, in order. It is filled in only if
     * `appendTimes` is "all".
     */
    readonly laterTimes?: readonly AppendTimeChange[];
    /** The offset of each record minus `baseOffset`, if the result spans gaps. */
    readonly offsetDeltas?: readonly number[];
    /** Set if the log's next entry is known not to fit in the rest of `bytesMax`. */
    readonly isFull?: true;
    /** Set if a non-blocking read has ended early, to bound its work. */
    readonly isPaused?: true;
    /** The Raft term, which is the same for all the records. */
    readonly term: Term;
  }
  | { readonly ok: false; readonly reason: "before_start" | "at_end" };

/** The limits of a `RecordRun`. See `ReadRequest` for the shared fields. */
export interface RecordRunLimits
  extends Pick<ReadRequest, "keepsBatch" | "wholeBytesMax"> {
  readonly offset: Offset;
  /** The offset at which to stop, exclusive. */
  readonly endOffset: Offset;
  readonly limitIndex?: LogIndex;
  readonly bytesMax: number;
  readonly oversized?: "whole" | "split";
  readonly appendTimes?: "first" | "all";
  readonly gaps?: "stop" | "span";
  readonly headroomBytes?: number;
}

/** The properties that a run takes from its first entry. */
interface FirstEntryInfo {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly start: number;
  readonly baseOffset: Offset;
  readonly codec: Exclude<Codec, "kafka">;
  readonly appendTimeMs: number;
  readonly term: Term;
}

/** Accumulates the result of one read. */
export class RecordRun {
  /** Whether the read has ended early, to bound its work. */
  isPaused = false;
  readonly #limits: RecordRunLimits;
  #firstEntry: FirstEntryInfo | undefined;
  #end = 0;
  #count = 0;
  #isFull = false;
  /** The offset deltas of the records, once the run spans a gap. */
  #offsetDeltas: number[] | undefined;
  /** The term of the entry after the gap, if the whole range lies in a gap. */
  #termAfterGap: Term | undefined;
  readonly #appendTimeChanges: AppendTimeChange[] = [];
  readonly #batches: GatheredBatch[] = [];
  /** The number of bytes by which the batches that are not kept will grow. */
  #expansionBytes = 0;
  #needsSlice = false;

  constructor(limits: RecordRunLimits) {
    this.#limits = limits;
  }

  /** Whether no records have been added. */
  get isEmpty(): boolean {
    return this.#firstEntry === undefined;
  }

  /** The number of records in the run. */
  get count(): number {
    return this.#count;
  }

  /** The position in the read buffer at which the run ends. */
  get end(): number {
    return this.#end;
  }

  /** The compressed batches in the run. */
  get batches(): readonly GatheredBatch[] {
    return this.#batches;
  }

  /** Whether the run is one compressed batch, of which only a part is requested. */
  get needsSlice(): boolean {
    return this.#needsSlice;
  }

  /** The number of bytes that can still be added. */
  get freeBytes(): number {
    if (this.#needsSlice) return 0;
    const usedBytes = this.#end - (this.#firstEntry?.start ?? 0);
    return this.#limits.bytesMax - usedBytes - this.#expansionBytes;
  }

  /** The offset after the last record in the run. */
  get nextOffset(): Offset {
    const baseOffset = this.#firstEntry?.baseOffset ?? this.#limits.offset;
    const lastDelta = this.#offsetDeltas?.at(-1) ?? this.#count - 1;
    return baseOffset + lastDelta + 1 as Offset;
  }

  /** The number of requested offsets after the last record. */
  get missingCount(): number {
    return this.#limits.endOffset - this.nextOffset;
  }

  /**
   * Returns the first offset that an entry accounts for: its base offset, or
   * the start of the gap that it declares.
   */
  getCoveredOffset({ header, window: { bytes }, at }: EntryStep): number {
    if (this.#limits.gaps === undefined) return header.baseOffset;
    const meta = bytes.subarray(
      at + ENTRY_HEADER_BYTES,
      recordsStart(header, at),
    );
    return header.baseOffset - decodeGapMarker(meta);
  }

  /**
   * Adds the requested records of the next entry. Returns "all" if the entry
   * was fully consumed and the run may continue, and "part" if the run ends at
   * or within it.
   */
  addEntry(step: EntryStep): "all" | "part" {
    const { header } = step;
    if (header.index >= (this.#limits.limitIndex ?? Infinity)) return "part";
    const endOffset = header.baseOffset + header.recordCount;
    if (header.kind !== "data" || endOffset <= this.#limits.offset) {
      return "all";
    }
    if (header.baseOffset >= this.#limits.endOffset) {
      const isInGap = this.isEmpty &&
        this.getCoveredOffset(step) <= this.#limits.offset;
      if (isInGap) this.#termAfterGap = header.term;
      return "part";
    }
    if (this.#firstEntry === undefined) return this.#addFirstEntry(step);
    return this.#addNextEntry(step, this.#firstEntry);
  }

  /** Records the size of the log's entry at which the run has ended. */
  recordNextEntry(lengthBytes: number): void {
    this.#isFull = lengthBytes - ENTRY_HEADER_BYTES > this.freeBytes;
  }

  /**
   * Returns the gathered records. If there are none, it returns an empty result
   * for a range that lies in a gap, and otherwise undefined.
   */
  result(): ReadResult | undefined {
    if (this.#firstEntry === undefined) return this.#gapResult();
    const { bytes, start, baseOffset, codec, appendTimeMs, term } =
      this.#firstEntry;
    return {
      ok: true,
      baseOffset,
      count: this.#count,
      records: bytes.subarray(start, this.#end),
      codec,
      appendTimeMs,
      laterTimes: this.#appendTimeChanges,
      term,
      ...(this.#offsetDeltas && { offsetDeltas: this.#offsetDeltas }),
      ...(this.#isFull && { isFull: true }),
      ...(this.isPaused && { isPaused: true }),
    };
  }

  #gapResult(): ReadResult | undefined {
    if (this.#termAfterGap === undefined) return undefined;
    const { endOffset, headroomBytes = 0 } = this.#limits;
    return {
      ok: true,
      baseOffset: endOffset,
      count: 0,
      records: new Uint8Array(headroomBytes).subarray(headroomBytes),
      codec: "none",
      appendTimeMs: 0,
      term: this.#termAfterGap,
    };
  }

  #addFirstEntry(step: EntryStep): "all" | "part" {
    const { header, window: { bytes }, at } = step;
    const recordsAt = recordsStart(header, at);
    const isUncompressed = header.codec === "none";
    const skipCount = isUncompressed
      ? Math.max(0, this.#limits.offset - header.baseOffset)
      : 0;
    const start = skipRecords(bytes, recordsAt, skipCount);
    const { term } = header;
    const appendTimeMs = getVisibleTimeMs(header);
    const codec = header.codec === "zstd" ? "zstd" : "none";
    const baseOffset = header.baseOffset + skipCount as Offset;
    this.#firstEntry = { bytes, start, baseOffset, codec, appendTimeMs, term };
    const remainingCount = header.recordCount - skipCount;
    this.#end = at + header.lengthBytes;
    this.#count = remainingCount;
    if (header.codec === "kafka") {
      const isKept = this.#keepsBatch(step);
      this.#needsSlice = !isKept && needsSlice(header, this.#limits);
      this.#addBatch({
        header,
        first: 0,
        start: 0,
        end: this.#end - start,
        isKept,
      });
    }
    if (!isUncompressed) return "all";
    const bytesMax = maySplit(header, this.#limits)
      ? this.#limits.bytesMax
      : Infinity;
    const countMax = Math.min(
      remainingCount,
      this.#limits.endOffset - baseOffset,
    );
    if (countMax === remainingCount && this.#end - start <= bytesMax) {
      return "all";
    }
    this.#limitRun(bytes, start, { bytesMax, countMax });
    return this.#count === remainingCount ? "all" : "part";
  }

  /**
   * Shortens the run to the records from `start` that fit the limits, keeping
   * at least one.
   */
  #limitRun(
    bytes: Uint8Array,
    start: number,
    limits: { readonly bytesMax: number; readonly countMax: number },
  ): void {
    let end = recordEnd(bytes, start);
    let count = 1;
    while (count < limits.countMax) {
      const nextRecordEnd = recordEnd(bytes, end);
      if (nextRecordEnd - start > limits.bytesMax) break;
      end = nextRecordEnd;
      count += 1;
    }
    this.#end = end;
    this.#count = count;
  }

  #addNextEntry(step: EntryStep, firstEntry: FirstEntryInfo): "all" | "part" {
    const { header, window: { bytes }, at } = step;
    const { nextOffset } = this;
    const isAfterGap = header.baseOffset !== nextOffset;
    const continuesRun = !isAfterGap ||
      (this.#limits.gaps === "span" &&
        this.getCoveredOffset(step) === nextOffset);
    const from = recordsStart(header, at);
    const length = at + header.lengthBytes - from;
    const isKept = header.codec === "kafka" && this.#keepsBatch(step);
    const expansionBytes = isKept ? 0 : header.expansionBytes ?? 0;
    const fits = length + expansionBytes <= this.freeBytes &&
      this.#end + length <= firstEntry.bytes.length;
    const isBelowEnd =
      header.baseOffset + header.recordCount <= this.#limits.endOffset;
    if (
      !fits || !isBelowEnd || !continuesRun ||
      header.term !== firstEntry.term ||
      header.codec === "zstd" || firstEntry.codec === "zstd"
    ) return "part";
    if (header.codec === "kafka") {
      const start = this.#end - firstEntry.start;
      this.#addBatch({
        header,
        first: this.#count,
        start,
        end: start + length,
        isKept,
      });
    }
    if (bytes === firstEntry.bytes) {
      bytes.copyWithin(this.#end, from, from + length);
    } else firstEntry.bytes.set(bytes.subarray(from, from + length), this.#end);
    if (this.#limits.appendTimes === "all") {
      this.#addAppendTime(header, firstEntry);
    }
    if (isAfterGap || this.#offsetDeltas) this.#addOffsets(header, firstEntry);
    this.#end += length;
    this.#count += header.recordCount;
    return "all";
  }

  /** Reports whether the compressed batch of an entry is returned as it is stored. */
  #keepsBatch({ header, window: { bytes }, at }: EntryStep): boolean {
    const { keepsBatch } = this.#limits;
    if (keepsBatch === undefined || !isInRange(header, this.#limits)) {
      return false;
    }
    const start = recordsStart(header, at) + BATCH_PREFIX_BYTES;
    return keepsBatch(bytes.subarray(start, at + header.lengthBytes));
  }

  #addBatch(batch: GatheredBatch): void {
    this.#batches.push(batch);
    if (!batch.isKept) this.#expansionBytes += batch.header.expansionBytes!;
  }

  #addOffsets(header: EntryHeader, firstEntry: FirstEntryInfo): void {
    this.#offsetDeltas ??= Array.from({ length: this.#count }, (_, n) => n);
    const firstDelta = header.baseOffset - firstEntry.baseOffset;
    for (let index = 0; index < header.recordCount; index++) {
      this.#offsetDeltas.push(firstDelta + index);
    }
  }

  #addAppendTime(header: EntryHeader, firstEntry: FirstEntryInfo): void {
    const appendTimeMs = getVisibleTimeMs(header);
    const last = this.#appendTimeChanges.at(-1) ?? firstEntry;
    if (appendTimeMs === last.appendTimeMs) return;
    this.#appendTimeChanges.push({ first: this.#count, appendTimeMs });
  }
}

/** Reports whether a read may return only part of an entry that exceeds its limit. */
export function maySplit(
  header: EntryHeader,
  { oversized, wholeBytesMax = 0 }: Pick<
    ReadRequest,
    "oversized" | "wholeBytesMax"
  >,
): boolean {
  return oversized === "split" && getEntrySourceBytes(header) > wholeBytesMax;
}

/** Reports whether a read that starts in a compressed batch takes only part of it. */
export function needsSlice(
  header: EntryHeader,
  limits: RecordRunLimits,
): boolean {
  const decodedBytes = header.lengthBytes - recordsStart(header, 0) +
    header.expansionBytes!;
  return !isInRange(header, limits) ||
    (maySplit(header, limits) && decodedBytes > limits.bytesMax);
}

/** Reports whether all records of an entry are within the requested offsets. */
function isInRange(
  { baseOffset, recordCount }: EntryHeader,
  limits: RecordRunLimits,
): boolean {
  return baseOffset >= limits.offset &&
    baseOffset + recordCount <= limits.endOffset;
}

function recordsStart(header: EntryHeader, at: number): number {
  return at + ENTRY_HEADER_BYTES + header.metaLengthBytes;
}
