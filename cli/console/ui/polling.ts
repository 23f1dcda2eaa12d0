/** A hook that polls data for as long as a component is mounted. */
import { useEffect, useState } from "preact/hooks";
import { errorMessage } from "./format.ts";

/**
 * Backoff for slow requests: the pause is at least `factor` times the request's
 * duration, up to `maxMs`.
 */
const BACKOFF = { factor: 5, maxMs: 30_000 };

/** The time without a response after which the previous one counts as out of date. */
const OVERDUE_MS = 5_000;
/** The failure of a poll whose response is overdue. */
export const OVERDUE_MESSAGE = `No response for ${OVERDUE_MS / 1_000} s.`;

/**
 * Returns the result of a request, and calls `onOverdue` if it takes long. A request may
 * wait for a leader until it times out, and forever if the console's server is suspended.
 */
export async function watchRequest<Result>(
  request: Promise<Result>,
  onOverdue: () => void,
): Promise<Result> {
  const timer = setTimeout(onOverdue, OVERDUE_MS);
  try {
    return await request;
  } finally {
    clearTimeout(timer);
  }
}

/** The state of a polled request. */
export interface PollState<Data> {
  /** The latest successful response, or undefined until there is one. */
  readonly data: Data | undefined;
  /**
   * The error message of the latest request, or an empty string if it
   * succeeded. It is `OVERDUE_MESSAGE` while a response is overdue.
   */
  readonly failure: string;
}

/**
 * Loads data periodically, and immediately when one of `inputs` changes.
 * Polling pauses while the page is hidden.
 */
export function usePolling<Data>(
  load: () => Promise<Data>,
  intervalMs: number,
  inputs: readonly unknown[] = [],
): PollState<Data> {
  const [state, setState] = useState<PollState<Data>>({
    data: undefined,
    failure: "",
  });
  useEffect(() => {
    let isCancelled = false;
    let hasData = false;
    let timer = 0;
    const markOverdue = () =>
      isCancelled ||
      setState((state) =>
        state.data === undefined || state.failure !== ""
          ? state
          : { ...state, failure: OVERDUE_MESSAGE }
      );
    const poll = async () => {
      let pauseMs = intervalMs;
      try {
        if (!document.hidden || !hasData) {
          const startedMs = Date.now();
          const data = await watchRequest(load(), markOverdue);
          if (isCancelled) return;
          hasData = true;
          pauseMs = Math.max(
            intervalMs,
            (Date.now() - startedMs) * BACKOFF.factor,
          );
          setState({ data, failure: "" });
        }
      } catch (error) {
        const failure = errorMessage(error);
        if (!isCancelled) setState(({ data }) => ({ data, failure }));
      }
      if (!isCancelled) {
        timer = setTimeout(poll, Math.min(pauseMs, BACKOFF.maxMs));
      }
    };
    poll();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [...inputs]);
  return state;
}
