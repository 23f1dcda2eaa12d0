/** Enforces the deadlines of store requests, and ends them on close. */
import { ProglogError } from "../../core/errors.ts";
import type { StoreContext } from "./types.ts";

/**
 * The transfer that extends a deadline by one stall timeout. It sets a minimum
 * rate, so that a server that trickles bytes cannot hold a request forever.
 */
const PROGRESS_BYTES_MIN = 64 * 1024;
/**
 * The part of an upload that may be in the send buffer of a socket, where its
 * progress is invisible. It is the default limit of Linux.
 */
const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
/** The buffered bytes for which a deadline allows one more stall timeout. */
const BUFFERED_BYTES_PER_TIMEOUT = 1024 * 1024;

/** The deadline of a running task. */
export interface Deadline {
  /** Aborts when the deadline expires or the store is closed. */
  readonly signal: AbortSignal;
  /** Records transferred bytes, which extend the deadline. */
  addProgress(bytes: number): void;
  /** Records bytes that a socket has accepted, and may still have to send. */
  addBuffered(bytes: number): void;
  /** Restarts the stall timeout after a completed step. */
  extend(): void;
}

/**
 * Runs `task`, and rejects with `unavailable` as soon as it stalls or the store
 * is closed, even if the task cannot be interrupted. `peer` names what the task
 * waits for.
 */
export async function withDeadline<T>(
  context: StoreContext,
  peer: string,
  task: (deadline: Deadline) => Promise<T>,
): Promise<T> {
  const { scheduler, stallTimeoutMs, signal } = context;
  signal.throwIfAborted();
  const controller = new AbortController();
  const result = Promise.withResolvers<T>();
  const abort = (error: unknown): void => {
    result.reject(error);
    controller.abort(error);
  };
  const onClose = (): void => abort(signal.reason);
  const startTimer = (timeoutMs: number): () => void =>
    scheduler.after(timeoutMs, () => {
      const seconds = Math.round(timeoutMs / 100) / 10;
      const reason = `timed out after waiting ${seconds} s for ${peer}`;
      abort(new ProglogError("unavailable", reason));
    });
  let cancelTimer = startTimer(stallTimeoutMs);
  let progressBytes = 0;
  let bufferedBytes = 0;
  let isFinished = false;
  const restartTimer = (): void => {
    if (isFinished) return;
    progressBytes = 0;
    cancelTimer();
    const extraTimeouts = bufferedBytes / BUFFERED_BYTES_PER_TIMEOUT;
    cancelTimer = startTimer(Math.round(stallTimeoutMs * (1 + extraTimeouts)));
  };
  const addProgress = (bytes: number): void => {
    progressBytes += bytes;
    if (progressBytes >= PROGRESS_BYTES_MIN) restartTimer();
  };
  const deadline: Deadline = {
    signal: controller.signal,
    addProgress,
    addBuffered(bytes: number): void {
      bufferedBytes = Math.min(bufferedBytes + bytes, BUFFERED_BYTES_MAX);
      addProgress(bytes);
    },
    extend(): void {
      bufferedBytes = 0;
      restartTimer();
    },
  };
  signal.addEventListener("abort", onClose);
  try {
    task(deadline).then(result.resolve, result.reject);
    return await result.promise;
  } finally {
    isFinished = true;
    cancelTimer();
    signal.removeEventListener("abort", onClose);
  }
}

/** Waits for `delayMs`, and rejects if the store is closed first. */
export function sleep(
  { scheduler, signal }: StoreContext,
  delayMs: number,
): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const onClose = (): void => {
      cancelTimer();
      reject(signal.reason);
    };
    const cancelTimer = scheduler.after(delayMs, () => {
      signal.removeEventListener("abort", onClose);
      resolve();
    });
    signal.addEventListener("abort", onClose, { once: true });
  });
}
