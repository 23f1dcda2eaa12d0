/** What a view asks again and again while it is open. */
import { useEffect, useState } from "preact/hooks";
import { messageOf } from "./words.ts";

/** An answer that takes the cluster long is asked for less often. */
const PAUSE = { factor: 5, maxMs: 30_000 };

export interface Polled<Answer> {
  /** The last one; undefined until there is one. */
  readonly answer: Answer | undefined;
  /** Why there is no newer one; else empty. */
  readonly failure: string;
}

/** Begins anew, and at once, when one of `inputs` changes. */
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
