/**
 * Implements --watch. On a terminal the view is redrawn in place; otherwise it
 * is printed again whenever it changes.
 */
import { isProglogError } from "../../../core/errors.ts";
import { isTerminal, terminalSize } from "../../../net/os/terminal.ts";
import {
  type ClusterSnapshot,
  withNodeAddresses,
} from "../../shared/cluster_snapshot.ts";
import { FullScreen } from "../../terminal/full_screen.ts";
import {
  type Line,
  pause,
  printLines,
  renderLine,
} from "../../terminal/lines.ts";
import type { ClientOptions } from "../../options/options.ts";
import { writeOut } from "../../terminal/output.ts";

const INTERVAL_MS = 1_000;
/** How long to wait for a response before showing a node as unreachable. */
const TIMEOUT_MS = 3_000;

/** One rendering of the watched output. */
export interface WatchView {
  readonly lines: readonly Line[];
  /**
   * The snapshot from which the lines were rendered; undefined if no agent
   * responded.
   */
  readonly snapshot: ClusterSnapshot | undefined;
}

/**
 * Calls `render` every second and displays the result until the user quits.
 * `render` receives the number of terminal rows available.
 */
export async function watch(
  options: ClientOptions,
  render: (options: ClientOptions, rows: number) => Promise<WatchView>,
): Promise<void> {
  let currentOptions = options;
  const refresh = async (rows: number) => {
    const { lines, snapshot } = await render(currentOptions, rows);
    if (snapshot !== undefined) {
      currentOptions = withNodeAddresses(currentOptions, snapshot);
    }
    return lines;
  };
  if (!isTerminal("stdout") || options.json) {
    return await watchAsText(() => refresh(Infinity));
  }
  // If the first request fails, the command exits with the usual error.
  let lines = await refresh(terminalSize().rows - 1);
  const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
  // Warnings would corrupt the full-screen view.
  currentOptions = { ...currentOptions, timeoutMs, isQuiet: true };
  await FullScreen.show({
    draw: () => lines,
    refresh: async () => {
      lines = await refresh(terminalSize().rows - 1);
    },
    intervalMs: INTERVAL_MS,
    footer: " q quit",
  });
  // Leave the last view on the normal screen, so that it can be copied.
  printLines(lines);
}

async function watchAsText(
  render: () => Promise<readonly Line[]>,
): Promise<never> {
  let previousText: string | undefined;
  for (;;) {
    const lines = await render().catch((error): Line[] => {
      if (previousText === undefined || !isProglogError(error)) throw error;
      return [{ text: `NO RESPONSE: ${error.message}` }];
    });
    const text = lines.map((line) => line.text).join("\n");
    if (text !== previousText) {
      writeOut(lines.map((line) => `${renderLine(line)}\n`).join(""));
    }
    previousText = text;
    await pause(INTERVAL_MS);
  }
}
