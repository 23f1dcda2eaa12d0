/**
 * Watches files by polling, and reports a change once they have stopped
 * changing. Unlike file system events, polling works with atomic renames, the
 * symbolic links of Kubernetes volumes, and network file systems.
 */
import { getFileSignature } from "../os/files.ts";
import type { Scheduler } from "../../core/env.ts";

const POLL_MS_DEFAULT = 2_000;
/**
 * Maximum number of polls after which unusable files are loaded again: five minutes at
 * the default interval.
 */
const RETRY_POLLS_MAX = 150;

/** The options of {@link watchFiles}. */
export interface FileWatchOptions {
  readonly paths: readonly string[];
  readonly scheduler: Scheduler;
  /** The polling interval. Defaults to 2 seconds. */
  readonly pollMs?: number;
  /** The number of polls before the first retry. It doubles up to the default, 150. */
  readonly firstRetryPolls?: number;
  /**
   * Called after a change, once the files are identical in two consecutive
   * polls. It must not reject. It returns "retry" if the files are unusable,
   * and is then called again later.
   */
  readonly onSettled: () => Promise<"done" | "retry">;
}

/** A running file watch. */
export interface Watch {
  /** Stops polling. */
  stop(): void;
}

/** Polls files for changes, and returns a handle that stops polling. */
export function watchFiles(options: FileWatchOptions): Watch {
  const { scheduler, pollMs = POLL_MS_DEFAULT } = options;
  const { firstRetryPolls = RETRY_POLLS_MAX } = options;
  let handledSignature = computeSignature(options.paths);
  let previousSignature = handledSignature;
  let isStopped = false;
  let pollsUntilRetry = Infinity;
  let retryPolls = firstRetryPolls;
  let cancelTimer = scheduler.after(pollMs, poll);

  async function poll(): Promise<void> {
    const currentSignature = computeSignature(options.paths);
    const isStable = currentSignature === previousSignature;
    previousSignature = currentSignature;
    pollsUntilRetry -= 1;
    if (
      isStable &&
      (currentSignature !== handledSignature || pollsUntilRetry <= 0)
    ) {
      retryPolls = currentSignature === handledSignature
        ? Math.min(2 * retryPolls, RETRY_POLLS_MAX)
        : firstRetryPolls;
      handledSignature = currentSignature;
      const outcome = await options.onSettled();
      pollsUntilRetry = outcome === "retry" ? retryPolls : Infinity;
    }
    if (!isStopped) cancelTimer = scheduler.after(pollMs, poll);
  }

  return {
    stop() {
      isStopped = true;
      cancelTimer();
    },
  };
}

/** Returns a string that changes whenever one of the files changes. */
function computeSignature(paths: readonly string[]): string {
  return paths.map(getFileSignature).join("|");
}
