/** Reads the records of many active jobs. One read of the queue's log serves neighbors. */
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import {
  readRecord,
  type ScanContext,
  type ScannedRecord,
  scanRecords,
} from "../../record_scan.ts";
import type { JobStore } from "./job_store.ts";

/** The limits on the records that one read of the log covers. */
const SPAN_OFFSETS_MAX = 256;
const SPAN_BYTES_MAX = 256 * 1024;

type MoveContext = ScanContext & { readonly timeSlicer: TimeSlicer };

/** The records of a batch of jobs, for the duration of one write. */
export class JobRecords {
  readonly #store: JobStore;
  readonly #context: MoveContext;
  /** The jobs that have not been requested yet. */
  readonly #wanted: Set<number>;
  /** The records of the last read. */
  readonly #buffered = new Map<number, ScannedRecord>();

  constructor(
    store: JobStore,
    offsets: Iterable<number>,
    context: MoveContext,
  ) {
    this.#store = store;
    this.#wanted = new Set(offsets);
    this.#context = context;
  }

  /** Returns the record of a job of the batch, or undefined if it is deleted or lost. */
  async take(offset: number): Promise<ScannedRecord | undefined> {
    this.#wanted.delete(offset);
    const store = this.#store;
    if (store.queue.store.returned.has(offset)) {
      await this.#context.timeSlicer.take("job_move", 0);
      return await readWhenWarm(this.#context, () => readRecord(store, offset));
    }
    if (!this.#buffered.has(offset)) await this.#readFrom(offset);
    return this.#buffered.get(offset);
  }

  async #readFrom(from: number): Promise<void> {
    await this.#context.timeSlicer.take("job_move", 0);
    let last = from + SPAN_OFFSETS_MAX - 1;
    while (last > from && !this.#wanted.has(last)) last -= 1;
    this.#buffered.clear();
    let sizeBytes = 0;
    const range = { from, end: last + 1 };
    for await (
      const scanned of scanRecords(this.#store.source, range, this.#context)
    ) {
      this.#buffered.set(scanned.offset, scanned);
      sizeBytes += scanned.sizeBytes;
      if (sizeBytes >= SPAN_BYTES_MAX) return;
    }
  }
}
