/** The type that all explanations of incidents return. */
import type { TimelineEvent } from "./timeline.ts";

/** An incident and its probable cause. */
export interface Explanation {
  readonly timeMs: number;
  /** A description of the incident. */
  readonly incident: string;
  /** The probable cause, in a sentence. */
  readonly cause: string;
  /** Set if `cause` only says why the cause cannot be determined. */
  readonly isCauseUnknown?: true;
  /** The log events that support the explanation. */
  readonly evidence: readonly TimelineEvent[];
}
