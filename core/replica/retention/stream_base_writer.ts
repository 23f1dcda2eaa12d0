/**
 * Maintains the bases of Durable Streams on the leader, so that a trim does not make a
 * stream forget its producers (core/cluster/streams/producers.ts).
 *
 * The bases are in the replicated state, because a later trim would delay erasure, and
 * readers would see an extra record.
 */
import { STREAM_TYPE_LABEL } from "../../cluster/topics/compaction_rules.ts";
import type { Sections } from "../../cluster/sections.ts";
import { computeBase } from "../../cluster/streams/producers.ts";
import type { RecordReader } from "../../cluster/streams/state_headers.ts";
import {
  encodeBaseCommand,
  type StreamBase,
} from "../../cluster/streams/stream_bases.ts";
import { whenWarm } from "../../cold_read.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { type LogId, offset } from "../../ids.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import { isDamageError } from "../errors.ts";
import type { Proposals } from "../proposals/proposals.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import type { ReplicaOptions } from "../types.ts";

/** Maximum number of bases that one call of `releaseUnused` removes. */
const RELEASES_MAX = 256;

const LOSS_WARNING = "a trimmed stream may forget its idle producers";
const DEFERRAL_WARNING =
  "retention is deferred until the producers of a stream can be saved";

type Executor = Pick<Proposals, "execute">;

/** The dependencies of `StreamBaseWriter`. */
export interface StreamBaseWriterParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly reader: ReplicaReader;
}

/** Saves and releases the bases of streams. */
export class StreamBaseWriter {
  readonly #parts: StreamBaseWriterParts;
  /** The bases that the last call of `releaseUnused` found to be unused. */
  #unused: StreamBase[] = [];
  /** The monotonic time of the last warning about a deferred trim. */
  #deferralWarnedMs = -Infinity;

  constructor(parts: StreamBaseWriterParts) {
    this.#parts = parts;
  }

  /** Reports whether `save` must precede a trim of a log. */
  appliesTo(logId: LogId): boolean {
    const { logs, isSuspended } = this.#parts.sections;
    return !isSuspended &&
      logs.settings(logId)?.labels.has(STREAM_TYPE_LABEL) === true;
  }

  /**
   * Saves the base that a stream needs after a trim, if any. Rejects if the command is
   * not committed. Unreadable records and a full section cause only a warning, because
   * a trim is the remedy for damage and for a full disk.
   */
  async save(
    executor: Executor,
    logId: LogId,
    startOffset: number,
  ): Promise<void> {
    const error = await this.#trySave(executor, logId, startOffset);
    if (error !== undefined) this.#warn(LOSS_WARNING, logId, error);
  }

  /**
   * Performs `save` for retention, and reports whether the trim may proceed. After a
   * temporary failure, only a trim of all records may, so the delay is bounded.
   */
  async saveOrDefer(
    executor: Executor,
    logId: LogId,
    startOffset: number,
  ): Promise<boolean> {
    const { sections: { logs }, options: { clock } } = this.#parts;
    const error = await this.#trySave(executor, logId, startOffset);
    if (error === undefined) return true;
    if (startOffset >= (logs.get(logId)?.nextOffset ?? 0)) return true;
    if (isDamageError(error)) {
      this.#warn(LOSS_WARNING, logId, error);
      return true;
    }
    if (clock.monotonicMs() - this.#deferralWarnedMs >= MINUTE_MS) {
      this.#deferralWarnedMs = clock.monotonicMs();
      this.#warn(DEFERRAL_WARNING, logId, error);
    }
    return false;
  }

  /**
   * Removes the bases that were already unused at the previous call. The delay lets a
   * delta commit that was in flight when its stream was emptied.
   */
  async releaseUnused(executor: Executor): Promise<void> {
    const { streamBases } = this.#parts.sections;
    const previous = new Set(this.#unused);
    const released: LogId[] = [];
    this.#unused = [];
    for (const base of streamBases.values()) {
      await this.#parts.options.timeSlicer.yieldIfDue();
      if (!streamBases.isUnused(base)) continue;
      if (previous.has(base)) released.push(base.logId);
      else if (this.#unused.length < RELEASES_MAX) this.#unused.push(base);
    }
    await Promise.all(
      released.map((logId) =>
        executor.execute(encodeBaseCommand({ kind: "release", logId }))
      ),
    );
  }

  /** Saves a base if one is needed. Returns an error if it is unreadable or does not fit. */
  async #trySave(
    executor: Executor,
    logId: LogId,
    startOffset: number,
  ): Promise<ProglogError | undefined> {
    const state = await this.#compute(logId, startOffset).catch((error) => {
      if (!isProglogError(error)) throw error;
      return error;
    });
    if (!(state instanceof Uint8Array)) return state;
    const base = { logId, startOffset, state };
    const error = this.#parts.sections.streamBases.checkSpace(base);
    if (error !== undefined) return error;
    const result = await executor.execute(
      encodeBaseCommand({ kind: "save", ...base }),
    );
    return result.ok
      ? undefined
      : new ProglogError(result.reason, result.message);
  }

  async #compute(
    logId: LogId,
    startOffset: number,
  ): Promise<Uint8Array | undefined> {
    const { logs, streamBases } = this.#parts.sections;
    for (;;) {
      const log = logs.get(logId);
      if (log === undefined || startOffset <= log.startOffset) return undefined;
      // An emptied stream needs a base only for a delta in flight, which needs room.
      if (startOffset >= log.nextOffset && !streamBases.hasRoom) {
        return undefined;
      }
      const stream = {
        from: log.startOffset,
        end: log.nextOffset,
        base: streamBases.get(logId),
      };
      const state = await computeBase(
        this.#createReader(logId),
        stream,
        startOffset,
      );
      // Another trim may have deleted records before they were read.
      if (logs.get(logId)?.startOffset === stream.from) return state;
    }
  }

  #createReader(logId: LogId): RecordReader {
    return async ({ from, end, bytesMax }) => {
      await this.#parts.options.timeSlicer.yieldIfDue();
      const batch = await whenWarm(() =>
        this.#parts.reader.readUnmetered(logId, {
          offset: offset(from),
          endOffset: offset(end),
          includesOpen: true,
          bytesMax,
          headroomBytes: 0,
        })
      );
      return batch &&
        { ...batch, records: batch.buffer.subarray(batch.recordsStart) };
    };
  }

  #warn(text: string, logId: LogId, cause: ProglogError): void {
    const { options: { watcher }, sections: { logs } } = this.#parts;
    watcher.warn?.(text, cause, { log: logs.name(logId) ?? "" });
  }
}
