/** Polls the report of `proglog explain` for the past day. */
import { askStory } from "./api.ts";
import type { StoryEvent } from "./messages.ts";
import { type Polled, usePolled } from "./polling.ts";

const EVERY_MS = 10_000;

/** An incident, its probable cause and the log lines that support it. */
export interface Explanation {
  readonly time: string;
  readonly what: string;
  readonly why: string;
  readonly evidence: readonly StoryEvent[];
}

/** A current problem and its remedy. */
export interface Finding {
  readonly severity: "down" | "care";
  readonly node: string;
  readonly problem: string;
  readonly remedy: string;
}

/** The incidents, log lines and current problems of the cluster. */
export interface Story {
  readonly explanations: readonly Explanation[];
  readonly events: readonly StoryEvent[];
  readonly findings: readonly Finding[];
}

/** Returns the latest report. */
export function useStory(): Polled<Story> {
  return usePolled(askStory<Story>, EVERY_MS);
}
