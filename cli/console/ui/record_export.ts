/** Collects records as JSON lines in memory, up to a limit, and reports what it omits. */
import { errorMessage, formatBytes, pluralize } from "./format.ts";
import type { Omission } from "./record_source.ts";
import { type Filter, FilterRun } from "./row_filter.ts";
import type { Row } from "./rows.ts";

/** The maximum size of an export. */
export interface ExportLimits {
  readonly records: number;
  readonly bytes: number;
}

const LIMITS: ExportLimits = { records: 100_000, bytes: 64_000_000 };

/** One export of a log or a topic. */
export class RecordExport {
  /** The exported lines, each with its line feed. */
  readonly lines: Uint8Array<ArrayBuffer>[] = [];
  /** The offset after the last scanned record, by partition. A log has the key undefined. */
  readonly nextOffsets: Map<number | undefined, number> = new Map();
  /** The number of records read, including those that the filter excluded. */
  scannedCount = 0;
  readonly #limits: ExportLimits;
  readonly #omitted: Record<Omission, number> = { withheld: 0, deleted: 0 };
  #sizeBytes = 0;
  /** The number of records that did not decode, and that the filter excluded. */
  #unsearchedCount = 0;
  #filterRun: FilterRun | undefined;
  #stopReason = "";

  constructor(limits: ExportLimits = LIMITS) {
    this.#limits = limits;
  }

  /** The number and the size of the exported records, for display. */
  get summary(): string {
    return `${pluralize(this.lines.length, "record")}, ${
      formatBytes(this.#sizeBytes)
    }`;
  }

  /** The reasons why the export is incomplete. It is empty for a complete export. */
  get warnings(): string[] {
    const { withheld, deleted } = this.#omitted;
    return [
      this.#stopReason !== "" &&
      `The export stopped early: ${this.#stopReason}`,
      withheld > 0 &&
      `An open transaction withholds ${pluralize(withheld, "record")}.`,
      deleted > 0 &&
      `A trim or retention deleted up to ${
        pluralize(deleted, "record")
      } during the export.`,
      this.#unsearchedCount > 0 &&
      `The search saw only the bytes of ${
        pluralize(this.#unsearchedCount, "record")
      } that did not decode.`,
      this.#filterRun?.failure,
    ].filter((warning) => typeof warning === "string");
  }

  /** Counts omitted records. A read reports the withheld ones again when it resumes. */
  omit(reason: Omission, count: number): void {
    if (reason === "withheld") this.#omitted.withheld = count;
    else this.#omitted.deleted += count;
  }

  /** Adds the matching rows until the batches end or fail, or a limit is reached. */
  async collect(
    batches: AsyncIterable<readonly Row[]> | Iterable<readonly Row[]>,
    filter?: Filter,
  ): Promise<void> {
    this.#filterRun = new FilterRun(filter);
    try {
      for await (const rows of batches) {
        for (const row of rows) {
          const matches = this.#filterRun.matches(row);
          if (matches && !this.#add(row)) return;
          if (!matches && row.isUndecodable) this.#unsearchedCount += 1;
          this.scannedCount += 1;
          this.nextOffsets.set(row.partition, row.offset + 1);
        }
      }
    } catch (error) {
      this.#stopReason = errorMessage(error);
    }
  }

  /** Adds a row, and reports whether it was within the limits. */
  #add(row: Row): boolean {
    const { records, bytes } = this.#limits;
    const line = new TextEncoder().encode(`${row.toJsonLine()}\n`);
    const isFull = this.lines.length === records;
    if (isFull || this.#sizeBytes + line.length > bytes) {
      const limit = isFull ? pluralize(records, "record") : formatBytes(bytes);
      this.#stopReason =
        `the limit is ${limit}. \`proglog consume --json\` has no limit.`;
      return false;
    }
    this.lines.push(line);
    this.#sizeBytes += line.length;
    return true;
  }
}
