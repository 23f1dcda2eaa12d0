/**
 * Implements --watch. On a terminal the view is redrawn in place; otherwise it
 * is printed again whenever it changes.
 */
import { isProglogError } from "../../../core/errors.ts";
import { isTerminal, terminalSize } from "../../../net/os/terminal.ts";
import { type ClusterLook, withNodes } from "./cluster_snapshot.ts";
import { FullScreen } from "../../terminal/full_screen.ts";
import {
  type Line,
  pause,
  printLines,
  shownLine,
} from "../../terminal/lines.ts";
import type { ClientOptions } from "../../options/options.ts";
import { writeOut } from "../../terminal/output.ts";

const INTERVAL_MS = 1_000;
/** How long to wait for a response before showing a node as unreachable. */
const PATIENCE_MS = 3_000;

/** One rendering of the watched output. */
export interface View {
  readonly lines: readonly Line[];
  /** The snapshot behind the lines; undefined if no agent responded. */
  readonly look: ClusterLook | undefined;
}

/**
 * Calls `show` every second and displays the result until the user quits.
 * `show` receives the number of rows available.
 */
export async function watch(
  options: ClientOptions,
  show: (options: ClientOptions, rows: number) => Promise<View>,
): Promise<void> {
  let known = options;
  const showAgain = async (rows: number) => {
    const { lines, look } = await show(known, rows);
    if (look !== undefined) known = withNodes(known, look);
    return lines;
  };
  if (!isTerminal("stdout") || options.json) {
    return await watchAsText(() => showAgain(Infinity));
  }
  // If the first request fails, the command exits with the usual error.
  let lines = await showAgain(terminalSize().rows - 1);
  const timeoutMs = Math.min(options.timeoutMs, PATIENCE_MS);
  // Warnings would corrupt the full-screen view.
  known = { ...known, timeoutMs, isQuiet: true };
  await FullScreen.use({
    draw: () => lines,
    look: async () => {
      lines = await showAgain(terminalSize().rows - 1);
    },
    intervalMs: INTERVAL_MS,
    footer: " q quit",
  });
  // Leave the last view on the normal screen, so that it can be copied.
  printLines(lines);
}

async function watchAsText(
  show: () => Promise<readonly Line[]>,
): Promise<never> {
  let shown: string | undefined;
  for (;;) {
    const lines = await show().catch((error): Line[] => {
      if (shown === undefined || !isProglogError(error)) throw error;
      return [{ text: `NO RESPONSE: ${error.message}` }];
    });
    const text = lines.map((line) => line.text).join("\n");
    if (text !== shown) {
      writeOut(lines.map((line) => `${shownLine(line)}\n`).join(""));
    }
    shown = text;
    await pause(INTERVAL_MS);
  }
}
