/**
 * Divides a stream of runs into blocks and packs, and stores each pack when it
 * is complete. A log with many records gets packs of its own; all other logs
 * share packs.
 */
import type { LogId } from "../ids.ts";
import { dropInnerMarkers } from "./abort_marker.ts";
import type { PackLimits } from "./limits.ts";
import type { Extent, Pack } from "./manifest.ts";
import {
  PackBuilder,
  type PackBuilderOptions,
  type PackIdentity,
} from "./pack_builder.ts";
import { type BatchPolicy, type Run, splitRun, toPackedForm } from "./run.ts";

/** The options of a `PackWriter`. */
export interface PackWriterOptions extends PackBuilderOptions, BatchPolicy {
  /** Returns the identity of the next pack. */
  readonly nextIdentity: () => PackIdentity | Promise<PackIdentity>;
  /**
   * Stores a pack. If `buffers` is set, `bytes` is reused once the
   * promise has resolved.
   */
  readonly store: (pack: Pack, bytes: Uint8Array) => Promise<void>;
}

/** Writes the packs of one job. */
export class PackWriter {
  readonly #options: PackWriterOptions;
  readonly #extents: Extent[] = [];
  #builder: PackBuilder | undefined;
  /** The log that has the open pack to itself, if any. */
  #dedicatedLogId: LogId | undefined;

  constructor(options: PackWriterOptions) {
    this.#options = options;
  }

  /** The target sizes. */
  get limits(): PackLimits {
    return this.#options.limits;
  }

  /**
   * Announces that about `sourceBytes` of a log's records follow. Logs should
   * be written in ascending order, because each step back starts a new pack.
   */
  async beginLog(logId: LogId, sourceBytes: number): Promise<void> {
    if (logId === this.#dedicatedLogId) return;
    const isLarge = sourceBytes >= this.#options.limits.dedicatedBytes;
    if (isLarge || this.#dedicatedLogId !== undefined) await this.#endPack();
    this.#dedicatedLogId = isLarge ? logId : undefined;
  }

  /**
   * Adds runs of the current log. Their records must stay unchanged until the
   * next `flush` or `finish`.
   */
  async write(runs: Iterable<Run>): Promise<void> {
    for (const run of dropInnerMarkers(runs)) {
      if (this.#builder?.accepts(run) === false) await this.#endPack();
      let rest: Run | undefined = toPackedForm(run, this.#options);
      while (rest !== undefined) {
        const builder = this.#builder ??= new PackBuilder(this.#options);
        const [head, tail] = splitRun(rest, builder.blockFreeBytes);
        builder.add(head);
        rest = tail;
        if (builder.blockFreeBytes <= 0) await this.flush();
      }
    }
  }

  /** Adds an extent that stands for lost records. */
  addLost(extent: Extent): void {
    this.#extents.push(extent);
  }

  /** Ends the open block, after which the writer refers to no records. */
  async flush(): Promise<void> {
    await this.#builder?.sealBlock();
    if (this.#builder?.isFull) await this.#endPack();
    await this.#options.pause();
  }

  /** Stores the last pack, and returns the extents of all packs. */
  async finish(): Promise<readonly Extent[]> {
    await this.#endPack();
    return this.#extents;
  }

  async #endPack(): Promise<void> {
    const builder = this.#builder;
    if (builder === undefined) return;
    this.#builder = undefined;
    const { nextIdentity, store } = this.#options;
    const { pack, bytes, extents } = await builder.finish(await nextIdentity());
    await store(pack, bytes);
    // A request that has failed may still be reading the buffer.
    builder.release();
    for (const extent of extents) this.#extents.push(extent);
  }
}
