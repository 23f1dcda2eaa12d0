/** A hook that polls data for as long as a component is mounted. */
import { useEffect, useState } from "preact/hooks";
import { errorMessage } from "./format.ts";

/**
 * Backoff for slow requests: the pause is at least `factor` times the request's
 * duration, up to `maxMs`.
 */
const PAUSE = { factor: 5, maxMs: 30_000 };

/** The state of a polled request. */
export interface Polled<Data> {
  /** The latest successful response, or undefined until there is one. */
  readonly data: Data | undefined;
  /** The error of the latest request, or an empty string if it succeeded. */
  readonly failure: string;
}

/**
 * Loads data periodically, and immediately when one of `inputs` changes.
 * Polling pauses while the page is hidden.
 */
export function usePolled<Data>(
  load: () => Promise<Data>,
  intervalMs: number,
  inputs: readonly unknown[] = [],
): Polled<Data> {
  const [polled, setPolled] = useState<Polled<Data>>({
    data: undefined,
    failure: "",
  });
  useEffect(() => {
    let isCancelled = false;
    let hasData = false;
    let timer = 0;
    const step = async () => {
      let pauseMs = intervalMs;
      try {
        if (!document.hidden || !hasData) {
          const sinceMs = Date.now();
          const data = await load();
          if (isCancelled) return;
          hasData = true;
          pauseMs = Math.max(intervalMs, (Date.now() - sinceMs) * PAUSE.factor);
          setPolled({ data, failure: "" });
        }
      } catch (error) {
        const failure = errorMessage(error);
        if (!isCancelled) setPolled(({ data }) => ({ data, failure }));
      }
      if (!isCancelled) {
        timer = setTimeout(step, Math.min(pauseMs, PAUSE.maxMs));
      }
    };
    step();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [...inputs]);
  return polled;
}
