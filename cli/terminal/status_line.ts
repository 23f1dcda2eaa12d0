/** A line on stderr that shows the progress of a long command. */
import process from "node:process";
import { escapeInvisible } from "../../core/names.ts";
import { isTerminal, tryWriteStderr } from "../../net/os/terminal.ts";
import { printNotice } from "./output.ts";

/** The interval between lines if stderr is not a terminal. */
const LOG_INTERVAL_MS = 10_000;
const CLEAR_LINE = "\r\x1b[K";

/**
 * Shows progress in one line that is overwritten on a terminal. Otherwise it
 * prints a new line every 10 seconds.
 */
export class StatusLine {
  readonly #isTerminal = isTerminal("stderr");
  #printedAtMs = performance.now();

  /** Replaces the text of the line. */
  show(text: string): void {
    if (this.#isTerminal) {
      const width = (process.stderr.columns || 80) - 1;
      tryWriteStderr(CLEAR_LINE + escapeInvisible(text).slice(0, width));
    } else if (performance.now() - this.#printedAtMs >= LOG_INTERVAL_MS) {
      this.#printedAtMs = performance.now();
      printNotice(text);
    }
  }

  /** Removes the line from the terminal. */
  clear(): void {
    if (this.#isTerminal) tryWriteStderr(CLEAR_LINE);
  }
}
