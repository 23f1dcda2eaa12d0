/**
 * A line on stderr that tells how far something long is, on a terminal only:
 * results stay clean in pipes. The one door to cli-progress.
 */
import { isTerminal, tryWriteStderr } from "../../net/os/terminal.ts";
import { sizeText } from "../text/units.ts";
import process from "node:process";
// @ts-types="@types/cli-progress"
import cliProgress from "cli-progress";

const UPDATES_PER_SECOND = 5;
/** With the words beside it a line has less than 80 characters. */
const BAR_CHARACTERS = 20;
const number = new Intl.NumberFormat("en");

/** What cli-progress needs of a terminal. `process.stderr` fails if it is non-blocking. */
const STDERR = {
  isTTY: true,
  get columns(): number {
    return process.stderr.columns;
  },
  write: tryWriteStderr,
} as unknown as NodeJS.WritableStream;

export class Progress {
  readonly #bar: cliProgress.SingleBar | undefined;
  readonly #unit: string;
  /** The bar is about what was read, not about records. */
  readonly #isOfInput: boolean;
  readonly #startedMs = performance.now();
  #count = 0;
  #bytes = 0;

  /**
   * `total` is unknown where it is left out: then only the count is shown. Of an
   * input only the size may be known.
   */
  constructor(
    unit: string,
    total?: number | { readonly inputBytes: number },
  ) {
    this.#unit = unit;
    this.#isOfInput = typeof total === "object";
    const size = typeof total === "object" ? total.inputBytes : total ?? 0;
    if (!isTerminal("stderr")) return;
    this.#bar = new cliProgress.SingleBar({
      format: total === undefined
        ? `{count} ${unit}, {rate}, {duration_formatted}`
        : `{bar} {percentage} % of {all}, {rate}, {eta_formatted} left`,
      barsize: BAR_CHARACTERS,
      fps: UPDATES_PER_SECOND,
      stream: STDERR,
      clearOnComplete: true,
      hideCursor: true,
    });
    const all = this.#isOfInput
      ? sizeText(size)
      : `${number.format(size)} ${unit}`;
    this.#bar.start(size, 0, { all, count: "0", rate: "0/s" });
  }

  add(count: number, bytes = 0): void {
    this.#count += count;
    this.#bytes += bytes;
    const rate = `${number.format(this.#perSecond(this.#count))}/s`;
    this.#bar?.increment(this.#isOfInput ? 0 : count, {
      count: number.format(this.#count),
      rate,
    });
  }

  /** Adds to the bytes that were read. */
  read(bytes: number): void {
    if (this.#isOfInput) this.#bar?.increment(bytes);
  }

  /** Takes the line away. */
  stop(): void {
    if (this.#bar?.isActive === true) this.#bar.stop();
  }

  /** "1,000 records, 1.2 MB in 2.5 s (400/s)": for the last line. */
  get summary(): string {
    const seconds = ((performance.now() - this.#startedMs) / 1000).toFixed(1);
    const size = this.#bytes === 0 ? "" : `, ${sizeText(this.#bytes)}`;
    const unit = this.#count === 1 ? this.#unit.replace(/s$/, "") : this.#unit;
    const rate = number.format(this.#perSecond(this.#count));
    return `${
      number.format(this.#count)
    } ${unit}${size} in ${seconds} s (${rate}/s)`;
  }

  #perSecond(count: number): number {
    const seconds = (performance.now() - this.#startedMs) / 1000;
    return Math.round(count / Math.max(seconds, 0.001));
  }
}
