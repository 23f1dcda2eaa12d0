/** What `proglog explain` says of the last day. */
import { askStory } from "./api.ts";
import type { StoryEvent } from "./messages.ts";
import { type Polled, usePolled } from "./polling.ts";

const EVERY_MS = 10_000;

export interface Explanation {
  readonly time: string;
  readonly what: string;
  readonly why: string;
  readonly evidence: readonly StoryEvent[];
}

export interface Finding {
  readonly severity: "down" | "care";
  readonly node: string;
  readonly problem: string;
  readonly remedy: string;
}

export interface Story {
  readonly explanations: readonly Explanation[];
  readonly events: readonly StoryEvent[];
  readonly findings: readonly Finding[];
}

export function useStory(): Polled<Story> {
  return usePolled(askStory<Story>, EVERY_MS);
}
