/** Polls the report of `proglog doctor history` for the past day. */
import { fetchReport } from "./api.ts";
import type { LogEvent } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";

const POLL_INTERVAL_MS = 10_000;

/** An incident, its probable cause and the log lines that support it. */
export interface Explanation {
  readonly time: string;
  /** A description of the incident. The name is fixed by the JSON report. */
  readonly what: string;
  /** The probable cause. The name is fixed by the JSON report. */
  readonly why: string;
  /** Set if `why` only says why the cause cannot be determined. */
  readonly unexplained?: true;
  readonly evidence: readonly LogEvent[];
}

/** The incidents and log lines of the cluster. */
export interface Report {
  readonly explanations: readonly Explanation[];
  readonly events: readonly LogEvent[];
  /**
   * Says which events may be missing, if the events of a node do not cover the whole day.
   * The name is fixed by the JSON report.
   */
  readonly coverage_notice?: string;
}

/** Returns the latest report. */
export function useReport(): PollState<Report> {
  return usePolling(() => fetchReport<Report>("/explain"), POLL_INTERVAL_MS);
}
