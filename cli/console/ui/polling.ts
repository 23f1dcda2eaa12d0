/** A hook that polls data for as long as a component is mounted. */
import { useEffect, useState } from "preact/hooks";
import { messageOf } from "./words.ts";

/**
 * Backoff for slow requests: the pause is at least `factor` times the request's
 * duration, up to `maxMs`.
 */
const PAUSE = { factor: 5, maxMs: 30_000 };

/** The state of a polled request. */
export interface Polled<Answer> {
  /** The latest successful response, or undefined until there is one. */
  readonly answer: Answer | undefined;
  /** The error of the latest request, or an empty string if it succeeded. */
  readonly failure: string;
}

/**
 * Loads data periodically, and immediately when one of `inputs` changes.
 * Polling pauses while the page is hidden.
 */
export function usePolled<Answer>(
  look: () => Promise<Answer>,
  everyMs: number,
  inputs: readonly unknown[] = [],
): Polled<Answer> {
  const [polled, setPolled] = useState<Polled<Answer>>({
    answer: undefined,
    failure: "",
  });
  useEffect(() => {
    let isOver = false;
    let hasAnswer = false;
    let timer = 0;
    const step = async () => {
      let pauseMs = everyMs;
      try {
        if (!document.hidden || !hasAnswer) {
          const sinceMs = Date.now();
          const answer = await look();
          if (isOver) return;
          hasAnswer = true;
          pauseMs = Math.max(everyMs, (Date.now() - sinceMs) * PAUSE.factor);
          setPolled({ answer, failure: "" });
        }
      } catch (error) {
        const failure = messageOf(error);
        if (!isOver) setPolled(({ answer }) => ({ answer, failure }));
      }
      if (!isOver) timer = setTimeout(step, Math.min(pauseMs, PAUSE.maxMs));
    };
    step();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [...inputs]);
  return polled;
}
