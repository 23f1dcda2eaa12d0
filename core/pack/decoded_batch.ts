/** Holds the records of a packed Kafka batch for readers that take a few at a time. */
import { releaseBytes } from "../bytes/releasable_bytes.ts";
import type { LogId } from "../ids.ts";
import type { RunTable } from "./block.ts";
import { decodeRun, type Run, splitRun } from "./run.ts";

/** The size of a part, which bounds the records that a read must skip. */
const PART_BYTES = 32 * 1024;

/** A decoded batch, divided into short runs. */
export class DecodedBatch implements RunTable {
  readonly sizeBytes: number;
  readonly #parts: Run[] = [];

  /** Decodes a run that holds a batch. Throws `corrupt` if it is malformed. */
  constructor(batch: Run) {
    let rest: Run | undefined = decodeRun(batch);
    this.sizeBytes = rest.records.buffer.byteLength;
    while (rest !== undefined) {
      const [part, tail] = splitRun(rest, PART_BYTES);
      this.#parts.push(part);
      rest = tail;
    }
  }

  release(): void {
    releaseBytes(this.#parts[0]!.records);
  }

  runs(logId: LogId, fromOffset: number): Iterable<Run> {
    return this.#parts.filter((part) =>
      part.logId === logId && part.baseOffset + part.count > fromOffset
    );
  }
}
