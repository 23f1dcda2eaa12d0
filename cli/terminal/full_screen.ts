/**
 * A full-screen terminal view that refreshes periodically and reads single
 * keys. It uses the alternate screen, and restores the terminal however the
 * command ends.
 */
import { isProglogError } from "../../core/errors.ts";
import { onSignal } from "../../net/os/process.ts";
import { type TerminalSize, terminalSize } from "../../net/os/terminal.ts";
import { listenToKeys } from "./keys.ts";
import { writeOut } from "./output.ts";
import { type Line, pause, shownLine } from "./lines.ts";

/**
 * Escape sequence that switches to the alternate screen and hides the cursor.
 */
const BEGIN = "\x1b[?1049h\x1b[?25l";
const END = "\x1b[?25h\x1b[?1049l";
const HOME = "\x1b[H";
const REST_OF_LINE = "\x1b[K";
const REST_OF_SCREEN = "\x1b[J";

/** The content and behavior of a {@link FullScreen}. */
export interface ScreenParts {
  /**
   * Returns the lines to show. Called after each refresh, key press and resize.
   */
  readonly draw: (size: TerminalSize) => readonly Line[];
  /**
   * Fetches new data. Called once per interval, starting after the first draw.
   */
  readonly look: () => Promise<void>;
  readonly intervalMs: number;
  /** Handles any key except q, which quits. */
  readonly onKey?: (key: string) => void;
  /** The bottom line, which lists the available keys. */
  readonly footer: string;
}

/** A periodically refreshed view that occupies the whole terminal. */
export class FullScreen {
  readonly #parts: ScreenParts;
  /** The error message of the last refresh; empty if it succeeded. */
  #trouble = "";

  private constructor(parts: ScreenParts) {
    this.#parts = parts;
  }

  /** Shows the view until the user presses q or a signal arrives. */
  static async use(parts: ScreenParts): Promise<void> {
    const screen = new FullScreen(parts);
    const ended = Promise.withResolvers<void>();
    const unlisten = [
      onSignal(["SIGHUP", "SIGINT", "SIGTERM"], () => ended.resolve()),
      onSignal(["SIGWINCH"], () => screen.#redraw()),
      listenToKeys((key) => {
        if (key.toLowerCase() === "q") return ended.resolve();
        parts.onKey?.(key);
        screen.#redraw();
      }),
    ];
    writeOut(BEGIN);
    try {
      await screen.#run(ended.promise);
    } finally {
      writeOut(END);
      for (const stop of unlisten) stop();
    }
  }

  async #run(ended: Promise<void>): Promise<void> {
    let isOver = false;
    const end = ended.then(() => isOver = true);
    while (!isOver) {
      this.#redraw();
      await Promise.race([end, pause(this.#parts.intervalMs)]);
      if (!isOver) await Promise.race([end, this.#look()]);
    }
  }

  async #look(): Promise<void> {
    try {
      await this.#parts.look();
      this.#trouble = "";
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#trouble = error.message;
    }
  }

  #redraw(): void {
    const { columns, rows } = terminalSize();
    const size = { columns, rows: rows - 1 };
    // Dim the content while it is stale.
    const above = this.#parts.draw(size).slice(0, size.rows)
      .map((line): Line =>
        this.#trouble === "" ? line : { ...line, colour: "dim" }
      );
    const space = Array<Line>(size.rows - above.length).fill({ text: "" });
    const last: Line = this.#trouble === ""
      ? { text: this.#parts.footer, colour: "dim" }
      : { text: ` NO RESPONSE: ${this.#trouble}`, colour: "red" };
    const lines = [...above, ...space, last]
      .map(({ text, colour }) =>
        shownLine({ text: fitted(text, colour, size.columns), colour })
      );
    writeOut(HOME + lines.join(`${REST_OF_LINE}\r\n`) + REST_OF_SCREEN);
  }
}

/**
 * Truncates a line to the terminal width. A title bar is also padded to that
 * width.
 */
function fitted(text: string, colour: Line["colour"], columns: number): string {
  const cut = text.slice(0, columns);
  return colour === "bar" ? cut.padEnd(columns) : cut;
}
