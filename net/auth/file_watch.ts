/**
 * Watches files by polling, and reports a change once they have stopped
 * changing. Unlike file system events, polling works with atomic renames, the
 * symbolic links of Kubernetes volumes, and network file systems.
 */
import { fileSignature } from "../os/files.ts";
import type { Scheduler } from "../../core/env.ts";

const POLL_MS_DEFAULT = 2_000;
/**
 * Number of polls after which unusable files are loaded again: five minutes at
 * the default interval.
 */
const REPEAT_POLLS = 150;

/** The options of {@link watchFiles}. */
export interface FileWatchOptions {
  readonly paths: readonly string[];
  readonly scheduler: Scheduler;
  /** The polling interval. Defaults to 2 seconds. */
  readonly pollMs?: number;
  /**
   * Called when the files have changed and were then identical in two
   * consecutive polls. It must not reject. It returns "repeat" if the files are
   * unusable, and is then called again every few minutes.
   */
  readonly onSettled: () => Promise<"done" | "repeat">;
}

/** A running file watch. */
export interface Watch {
  /** Stops polling. */
  stop(): void;
}

/** Polls files for changes, and returns a handle that stops polling. */
export function watchFiles(options: FileWatchOptions): Watch {
  const { scheduler, pollMs = POLL_MS_DEFAULT } = options;
  let handled = combinedSignature(options.paths);
  let previous = handled;
  let stopped = false;
  let pollsToRepeat = Infinity;
  let cancel = scheduler.after(pollMs, poll);

  async function poll(): Promise<void> {
    const current = combinedSignature(options.paths);
    const isStable = current === previous;
    previous = current;
    pollsToRepeat -= 1;
    if (isStable && (current !== handled || pollsToRepeat <= 0)) {
      handled = current;
      const outcome = await options.onSettled();
      pollsToRepeat = outcome === "repeat" ? REPEAT_POLLS : Infinity;
    }
    if (!stopped) cancel = scheduler.after(pollMs, poll);
  }

  return {
    stop() {
      stopped = true;
      cancel();
    },
  };
}

function combinedSignature(paths: readonly string[]): string {
  return paths.map(fileSignature).join("|");
}
