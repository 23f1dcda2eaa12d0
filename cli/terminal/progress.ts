/**
 * A progress bar on stderr, shown only if stderr is a terminal. This is the
 * only module that imports cli-progress.
 */
import { formatSize } from "../../core/text/units.ts";
import { isTerminal, tryWriteStderr } from "../../net/os/terminal.ts";
import { formatInteger } from "../text/units.ts";
import process from "node:process";
// @ts-types="@types/cli-progress"
import cliProgress from "cli-progress";

const UPDATES_PER_SECOND = 5;
/** Width of the bar, chosen so that the whole line fits in 80 columns. */
const BAR_CHARACTERS = 20;

/**
 * A minimal stderr stream for cli-progress. Writing to `process.stderr`
 * directly fails if the descriptor is non-blocking.
 */
const STDERR = {
  isTTY: true,
  get columns(): number {
    return process.stderr.columns;
  },
  write: tryWriteStderr,
} as unknown as NodeJS.WritableStream;

/** Counts processed items and displays the progress and rate. */
export class Progress {
  readonly #bar: cliProgress.SingleBar | undefined;
  readonly #unit: string;
  /** Whether the bar measures input bytes instead of items. */
  readonly #measuresInput: boolean;
  readonly #startedMs = performance.now();
  #count = 0;
  #bytes = 0;

  /**
   * Starts the display. `total` is the expected number of items, or the size of
   * the input. If it is omitted, only the count is shown.
   */
  constructor(
    unit: string,
    total?: number | { readonly inputBytes: number },
  ) {
    this.#unit = unit;
    this.#measuresInput = typeof total === "object";
    const size = typeof total === "object" ? total.inputBytes : total ?? 0;
    if (!isTerminal("stderr")) return;
    this.#bar = new cliProgress.SingleBar({
      format: total === undefined
        ? `{count} ${unit}, {rate}, {duration_formatted}`
        : `{bar} {percentage} % of {totalText}, {rate}, {eta_formatted} left`,
      barsize: BAR_CHARACTERS,
      fps: UPDATES_PER_SECOND,
      stream: STDERR,
      clearOnComplete: true,
      hideCursor: true,
    });
    const totalText = this.#measuresInput
      ? formatSize(size)
      : `${formatInteger(size)} ${unit}`;
    this.#bar.start(size, 0, { totalText, count: "0", rate: "0/s" });
  }

  /**
   * Records that `count` more items, with a total size of `bytes`, were
   * processed.
   */
  add(count: number, bytes = 0): void {
    this.#count += count;
    this.#bytes += bytes;
    const rate = `${formatInteger(this.#perSecond(this.#count))}/s`;
    this.#bar?.increment(this.#measuresInput ? 0 : count, {
      count: formatInteger(this.#count),
      rate,
    });
  }

  /** Records that `bytes` more bytes of the input were read. */
  addInputBytes(bytes: number): void {
    if (this.#measuresInput) this.#bar?.increment(bytes);
  }

  /** Removes the progress bar. Safe to call more than once. */
  stop(): void {
    if (this.#bar?.isActive === true) this.#bar.stop();
  }

  /** The totals so far, such as "1,000 records, 1.2 MB in 2.5 s (400/s)". */
  get summary(): string {
    const seconds = ((performance.now() - this.#startedMs) / 1000).toFixed(1);
    const size = this.#bytes === 0 ? "" : `, ${formatSize(this.#bytes)}`;
    const unit = this.#count === 1 ? this.#unit.replace(/s$/, "") : this.#unit;
    const rate = formatInteger(this.#perSecond(this.#count));
    return `${
      formatInteger(this.#count)
    } ${unit}${size} in ${seconds} s (${rate}/s)`;
  }

  #perSecond(count: number): number {
    const seconds = (performance.now() - this.#startedMs) / 1000;
    return Math.round(count / Math.max(seconds, 0.001));
  }
}
