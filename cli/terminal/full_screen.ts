/**
 * A full-screen terminal view that refreshes periodically and reads single
 * keys. It uses the alternate screen, and restores the terminal on exit,
 * including after an error or a signal.
 */
import { isProglogError } from "../../core/errors.ts";
import { onSignal } from "../../net/os/process.ts";
import { type TerminalSize, terminalSize } from "../../net/os/terminal.ts";
import { listenToKeys } from "./keys.ts";
import { writeOut } from "./output.ts";
import { type Line, pause, renderLine } from "./lines.ts";
import { alignLeft, takeStart } from "../text/width.ts";

/**
 * Escape sequence that switches to the alternate screen and hides the cursor.
 */
const ENTER_SCREEN = "\x1b[?1049h\x1b[?25l";
const LEAVE_SCREEN = "\x1b[?25h\x1b[?1049l";
const CURSOR_HOME = "\x1b[H";
const CLEAR_TO_LINE_END = "\x1b[K";
const CLEAR_TO_SCREEN_END = "\x1b[J";

/** The content and behavior of a {@link FullScreen}. */
export interface FullScreenOptions {
  /**
   * Returns the lines to show. Called after each refresh, key press and resize.
   */
  readonly draw: (size: TerminalSize) => readonly Line[];
  /**
   * Fetches new data. Called once per interval, starting after the first draw.
   */
  readonly refresh: () => Promise<void>;
  readonly intervalMs: number;
  /** Handles any key except q, which quits. */
  readonly onKey?: (key: string) => void;
  /** The bottom line, which lists the available keys. */
  readonly footer: string;
}

/** A periodically refreshed view that occupies the whole terminal. */
export class FullScreen {
  readonly #options: FullScreenOptions;
  /** The error message of the last refresh; empty if it succeeded. */
  #refreshError = "";

  private constructor(options: FullScreenOptions) {
    this.#options = options;
  }

  /** Shows the view until the user presses q or a signal arrives. */
  static async show(options: FullScreenOptions): Promise<void> {
    const screen = new FullScreen(options);
    const ended = Promise.withResolvers<void>();
    const unsubscribeFunctions = [
      onSignal(["SIGHUP", "SIGINT", "SIGTERM"], () => ended.resolve()),
      onSignal(["SIGWINCH"], () => screen.#redraw()),
      listenToKeys((key) => {
        if (key.toLowerCase() === "q") return ended.resolve();
        options.onKey?.(key);
        screen.#redraw();
      }),
    ];
    writeOut(ENTER_SCREEN);
    try {
      await screen.#run(ended.promise);
    } finally {
      writeOut(LEAVE_SCREEN);
      for (const unsubscribe of unsubscribeFunctions) unsubscribe();
    }
  }

  async #run(ended: Promise<void>): Promise<void> {
    let isClosed = false;
    const closed = ended.then(() => isClosed = true);
    while (!isClosed) {
      this.#redraw();
      await Promise.race([closed, pause(this.#options.intervalMs)]);
      if (!isClosed) await Promise.race([closed, this.#refresh()]);
    }
  }

  async #refresh(): Promise<void> {
    try {
      await this.#options.refresh();
      this.#refreshError = "";
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#refreshError = error.message;
    }
  }

  #redraw(): void {
    const { columns, rows } = terminalSize();
    const size = { columns, rows: rows - 1 };
    // Dim the content while it is stale.
    const content = this.#options.draw(size).slice(0, size.rows)
      .map((line): Line =>
        this.#refreshError === "" ? line : { ...line, color: "dim" }
      );
    const padding = Array<Line>(size.rows - content.length).fill({ text: "" });
    const footer: Line = this.#refreshError === ""
      ? { text: this.#options.footer, color: "dim" }
      : { text: ` NO RESPONSE: ${this.#refreshError}`, color: "red" };
    const lines = [...content, ...padding, footer]
      .map(({ text, color }) =>
        renderLine({
          text: fitToWidth(text, color, size.columns),
          color,
        })
      );
    writeOut(
      CURSOR_HOME + lines.join(`${CLEAR_TO_LINE_END}\r\n`) +
        CLEAR_TO_SCREEN_END,
    );
  }
}

/**
 * Truncates a line to the terminal width. A title bar is also padded to that
 * width.
 */
function fitToWidth(
  text: string,
  color: Line["color"],
  columns: number,
): string {
  const truncated = takeStart(text, columns);
  return color === "bar" ? alignLeft(truncated, columns) : truncated;
}
