/**
 * Decides how many of this node's segments should be packed, and how urgently.
 * Segments are packed when they exceed their size limit, when they take much of
 * the remaining disk, or when their live records keep many deleted ones on disk.
 * Without an archive, the default limit adapts to the records: short-lived ones do
 * not count toward it, and scattered ones (scattered_segments.ts) do not wait for it.
 */
import type { Log, SegmentStats } from "../../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/segment/segment_header.ts";
import type { Pause } from "../../pack/run.ts";
import type { SegmentPressure } from "../../raft/messages.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  RetentionForecast,
  type RetentionForecastParts,
} from "./retention_forecast.ts";
import { findScatteredEnd } from "./scattered_segments.ts";
import type { ThrottleLimits } from "./types.ts";

const MIB = 1024 * 1024;
/** The default limit on the size of the segments. */
export const LOCAL_BYTES_DEFAULT = 4096 * MIB;
/** The default limit with an archive. A restore must replay this much. */
export const LOCAL_BYTES_WITH_ARCHIVE_DEFAULT = 1024 * MIB;
/** Maximum size of the segments, as a fraction of their sum with the free space. */
const ROOM_FRACTION_MAX = 1 / 4;
/**
 * The fraction up to which short-lived records stay in segments. It is below
 * `ROOM_FRACTION_MAX`, so that deferred work never causes pressure.
 */
const ROOM_FRACTION_DEFERRED = 1 / 5;
/** The fraction at which packing is no longer paced. */
const ROOM_FRACTION_URGENT = 1 / 2;
/**
 * The number of dead bytes that is tolerated: a fraction of the live bytes or a
 * number of segments, whichever is larger.
 */
const DEAD_ALLOWANCE = { liveFraction: 0.4, segments: 2 };
/** The allowance while writes have stopped for lack of space. */
const LOW_SPACE_DEAD_ALLOWANCE = { liveFraction: 0.02, segments: 0 };
/**
 * Minimum allowance, capped at a quarter of a segment. Freeing less would not
 * justify a job.
 */
const ALLOWANCE_BYTES_MIN = MIB;

/** The share of short-lived records in the segments from which none is packed early. */
const EARLY_SHORT_LIVED_FRACTION_MAX = 1 / 2;

/** The part of the span from the limit to the ceiling at which pressure is full. */
const FULL_PRESSURE_FRACTION = 1 / 4;
/** The limits of the throttle that agents use. */
const THROTTLE_LIMITS: ThrottleLimits = {
  spanBytesMin: 64 * MIB,
  bytesPerSecondMin: MIB,
  stallTimeoutMs: 10_000,
};

/** The dependencies of `SegmentPolicy`. */
export interface SegmentPolicyParts extends RetentionForecastParts {
  readonly reports: StorageReports;
}

/** The oldest segments of a node, which are due to be packed. */
export interface Backlog {
  /** The last entry that should be packed, or 0. */
  readonly wantedIndex: number;
  /** The size of the segments up to that entry. */
  readonly backlogBytes: number;
}

/**
 * The need to pack this node's segments. `assess` measures the disk and the live
 * records. The getters combine that with the current size of the log, so they stay
 * accurate during a long job.
 */
export class SegmentPolicy {
  readonly #parts: SegmentPolicyParts;
  /** The sum of the segments and the free space, which appends do not change. */
  #roomBytes = Infinity;
  #wantedIndex = 0;
  /** The size of the short-lived records in the segments, according to `forecast`. */
  #shortLivedBytes = 0;
  /** The last entry that is worth packing early according to `forecast`, or 0. */
  #earlyIndex = 0;

  constructor(parts: SegmentPolicyParts) {
    this.#parts = parts;
  }

  /**
   * Finds the scattered segments, and measures the short-lived records unless they
   * cannot affect `assess`.
   */
  async forecast(pause: Pause): Promise<void> {
    const { log, storage: { limits } } = this.#parts;
    const segments = this.#isAdaptive ? this.#listUnpacked() : [];
    const index = await findScatteredEnd(segments, { log, limits, pause });
    // The margin covers the appends until the next call.
    const isNearLimit = this.#isAdaptive &&
      log.sizeBytes >= this.#localBytes / 2;
    this.#shortLivedBytes = isNearLimit || index > 0
      ? await this.#estimateShortLivedBytes(pause)
      : 0;
    const isShortLived =
      this.#shortLivedBytes >= EARLY_SHORT_LIVED_FRACTION_MAX * log.sizeBytes;
    this.#earlyIndex = isShortLived ? 0 : index;
  }

  async #estimateShortLivedBytes(pause: Pause): Promise<number> {
    const forecast = new RetentionForecast(this.#parts, pause);
    const sourceBytes = await forecast.estimateUnpackedBytes();
    return toStoredBytes(this.#parts.log, sourceBytes);
  }

  /** Updates `wantedIndex`. It makes a pass over all logs. */
  assess(): void {
    const { log, reports, options: { disk, directory } } = this.#parts;
    const sealed = this.#listUnpacked();
    this.#wantedIndex = 0;
    if (sealed.length === 0) return;
    this.#roomBytes = log.sizeBytes + disk.freeBytes(directory);
    const bytes = Math.max(this.#excessBytes, getExcessDeadBytes(this.#parts));
    if (bytes > 0) this.#wantedIndex = takeOldest(sealed, bytes).wantedIndex;
    // A job needs space for its packs before it frees any.
    if (reports.isLowOnSpace || this.#earlyIndex < sealed[0]!.lastIndex) return;
    this.#wantedIndex = Math.max(this.#wantedIndex, this.#earlyIndex);
  }

  /** The last entry that should be packed according to `assess`, or 0. */
  get wantedIndex(): number {
    return this.#wantedIndex;
  }

  /** The size of the segments that are due to be packed now. */
  get backlogBytes(): number {
    const excessBytes = this.#excessBytes;
    let bytes = 0;
    for (const { lastIndex, sizeBytes } of this.#listUnpacked()) {
      if (bytes >= excessBytes && lastIndex > this.#wantedIndex) break;
      bytes += sizeBytes;
    }
    return bytes;
  }

  /** The size by which short-lived records let the segments exceed their limit. */
  get deferredBytes(): number {
    const bytes = Math.min(this.#parts.log.sizeBytes, this.#sizeLimitBytes);
    return Math.max(0, Math.floor(bytes - this.#localBytes));
  }

  /** A number from 0 to 1. At 1, packing is not paced. */
  get urgency(): number {
    const { sizeBytes } = this.#parts.log;
    if (this.#wantedIndex === 0) return 0;
    const roomUrgency = (sizeBytes / this.#roomBytes - ROOM_FRACTION_MAX) /
      (ROOM_FRACTION_URGENT - ROOM_FRACTION_MAX);
    const sizeUrgency = sizeBytes / this.#urgentLocalBytes - 1;
    return Math.min(1, Math.max(0, roomUrgency, sizeUrgency));
  }

  /**
   * The size of the segments and its bounds, if it exceeds the limit. The segments
   * that an open transaction retains raise both bounds, because throttling appends
   * would only delay its end.
   */
  get pressure(): SegmentPressure | undefined {
    const { options, log: { sizeBytes: segmentBytes } } = this.#parts;
    const baseLimitBytes = Math.floor(
      Math.min(this.#urgentLocalBytes, this.#roomLimitBytes),
    );
    const limitBytes = baseLimitBytes + this.#retainedBytes;
    if (segmentBytes <= limitBytes) return undefined;
    // A job takes whole segments, and the active one grows meanwhile.
    const spanBytes = Math.max(
      baseLimitBytes,
      2 * options.config.segmentBytesMax,
      getThrottleLimits(options).spanBytesMin,
    );
    return { segmentBytes, limitBytes, ceilingBytes: limitBytes + spanBytes };
  }

  /** The size of the segments from the first open record on, or 0 if none is sealed. */
  get #retainedBytes(): number {
    const { log, sections: { transactions: { firstOpenIndex } } } = this.#parts;
    if (firstOpenIndex >= log.activeIndex) return 0;
    return log.segmentStats()
      .filter(({ lastIndex }) => lastIndex >= firstOpenIndex)
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** Returns the sealed segments that the manifest does not cover entirely. */
  #listUnpacked(): SegmentStats[] {
    const { log, manifests: { current } } = this.#parts;
    return log.segmentStats().slice(0, -1)
      .filter(({ lastIndex }) => lastIndex > current.index);
  }

  /** The size by which the segments exceed their limit. It may be negative. */
  get #excessBytes(): number {
    const { log, reports } = this.#parts;
    // On a full disk, local packs take space from the reserve. That is worthwhile
    // only if it frees deleted records.
    if (!this.#hasArchive && reports.fullError !== undefined) return 0;
    return log.sizeBytes - Math.min(this.#sizeLimitBytes, this.#roomLimitBytes);
  }

  /** The limit on the size of the segments, including short-lived records. */
  get #sizeLimitBytes(): number {
    const localBytes = this.#localBytes;
    if (!this.#isAdaptive) return localBytes;
    const bytesMax = Math.max(
      localBytes,
      ROOM_FRACTION_DEFERRED * this.#roomBytes,
    );
    return Math.min(localBytes + this.#shortLivedBytes, bytesMax);
  }

  /**
   * Whether records may be packed later or earlier than the limit says. An operator's
   * limit is exact. With an archive, the limit bounds the entries that a restore
   * replays, and the records within it stay readable during an outage.
   */
  get #isAdaptive(): boolean {
    return !this.#hasArchive &&
      this.#parts.options.packs?.localBytes === undefined;
  }

  get #localBytes(): number {
    const { options, storage } = this.#parts;
    return options.packs?.localBytes ?? storage.limits.localBytesDefault ??
      (this.#hasArchive
        ? LOCAL_BYTES_WITH_ARCHIVE_DEFAULT
        : LOCAL_BYTES_DEFAULT);
  }

  /** The size above which packing becomes urgent, whatever the free space. */
  get #urgentLocalBytes(): number {
    // Without an archive, packing may free little space, and can wait.
    return this.#hasArchive ? this.#localBytes : Infinity;
  }

  get #roomLimitBytes(): number {
    return Math.max(
      ROOM_FRACTION_MAX * this.#roomBytes,
      getAllowanceBytesMin(this.#parts.options),
    );
  }

  get #hasArchive(): boolean {
    return this.#parts.sections.storage.archive !== undefined;
  }
}

/**
 * Returns a number that rises from 0 at the limit to 1, where packing runs at full
 * speed and appends may be throttled.
 */
export function getPressureLevel(pressure: SegmentPressure): number {
  const { segmentBytes, limitBytes } = pressure;
  const fullBytes = FULL_PRESSURE_FRACTION * getSpanBytes(pressure);
  return Math.min(1, (segmentBytes - limitBytes) / Math.max(1, fullBytes));
}

/** Returns the distance from the limit to the ceiling. */
export function getSpanBytes(pressure: SegmentPressure): number {
  return pressure.ceilingBytes - pressure.limitBytes;
}

/** Returns the limits of a replica's throttle. */
export function getThrottleLimits(
  { packs }: Pick<ReplicaOptions, "packs">,
): ThrottleLimits {
  return packs?.throttle ?? THROTTLE_LIMITS;
}

/**
 * Selects the oldest segments until their total size reaches `bytes`, and
 * returns their last index and that size.
 */
export function takeOldest(
  segments: readonly SegmentStats[],
  bytes: number,
): Backlog {
  let [wantedIndex, backlogBytes] = [0, 0];
  for (const { lastIndex, sizeBytes } of segments) {
    wantedIndex = lastIndex;
    backlogBytes += sizeBytes;
    if (backlogBytes >= bytes) break;
  }
  return { wantedIndex, backlogBytes };
}

/**
 * Returns the size by which the deleted records exceed what is tolerated. The
 * live size is an estimate. An error only makes packing start earlier or later,
 * because no record is packed twice.
 */
function getExcessDeadBytes(parts: SegmentPolicyParts): number {
  const { options, log, sections: { logs }, manifests, reports } = parts;
  const manifest = manifests.current;
  const liveSourceBytes = manifest.logs.size === 0
    ? logs.sizeBytes
    : logs.estimateBytesFrom((id) => manifest.getEndOffset(id));
  const liveBytes = toStoredBytes(log, liveSourceBytes);
  const allowance = reports.isLowOnSpace
    ? LOW_SPACE_DEAD_ALLOWANCE
    : DEAD_ALLOWANCE;
  const allowedBytes = Math.max(
    allowance.liveFraction * liveBytes,
    allowance.segments * options.config.segmentBytesMax,
    getAllowanceBytesMin(options),
  );
  const headerBytes = log.segmentStats().length * SEGMENT_HEADER_BYTES;
  return log.sizeBytes - headerBytes - liveBytes - allowedBytes;
}

/** Converts a size that counts compressed batches as decoded to a size in segments. */
function toStoredBytes(log: Log, sourceBytes: number): number {
  return sourceBytes * (log.sizeBytes / log.estimateSourceBytes());
}

function getAllowanceBytesMin({ config }: ReplicaOptions): number {
  return Math.min(ALLOWANCE_BYTES_MIN, config.segmentBytesMax / 4);
}
