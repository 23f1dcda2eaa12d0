/**
 * Shows something again and again until Ctrl-C: on a terminal in the same place,
 * elsewhere one below the other at every change.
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
/** After this time a node is shown as silent. */
const PATIENCE_MS = 3_000;

export interface View {
  readonly lines: readonly Line[];
  /** Undefined where nobody answers. */
  readonly look: ClusterLook | undefined;
}

/** `show` gets how many rows there is room for. */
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
  // Without any answer the command fails with the usual error.
  let lines = await showAgain(terminalSize().rows - 1);
  const timeoutMs = Math.min(options.timeoutMs, PATIENCE_MS);
  // Remarks would be written across the screen.
  known = { ...known, timeoutMs, isQuiet: true };
  await FullScreen.use({
    draw: () => lines,
    look: async () => {
      lines = await showAgain(terminalSize().rows - 1);
    },
    intervalMs: INTERVAL_MS,
    footer: " q quit",
  });
  // What was seen last is there to be copied.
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
