/**
 * Polls the problems of the nodes. The console's server finds them with the code of
 * `proglog status`, so that the page and the command agree.
 */
import { fetchReport } from "./api.ts";
import type { Cluster } from "./cluster_state.ts";
import { type PollState, usePolling } from "./polling.ts";

const POLL_INTERVAL_MS = 5_000;

/** A current problem and its remedy. */
export interface Finding {
  /**
   * "down" if writes fail, or "care" if they succeed but an operator should
   * act. The values are fixed by the JSON report.
   */
  readonly severity: "down" | "care";
  readonly node: string;
  readonly problem: string;
  readonly remedy: string;
}

/**
 * Returns the problems of the nodes, most severe first. When the state of a node changes,
 * they are unknown until they have been fetched again.
 */
export function useFindings(cluster: Cluster): PollState<readonly Finding[]> {
  const state = identifyState(cluster);
  const canCheck = cluster.nodes.length > 0 && cluster.failure === "" &&
    cluster.change === undefined;
  const load = async () =>
    canCheck
      ? { state, findings: await fetchReport<Finding[]>("/findings") }
      : undefined;
  const { data, failure } = usePolling(load, POLL_INTERVAL_MS, [
    state,
    canCheck,
  ]);
  return { data: data?.state === state ? data.findings : undefined, failure };
}

/** Returns a value that changes with the leader, and when a node or one of its checks fails or recovers. */
function identifyState({ nodes, leader }: Cluster): string {
  return JSON.stringify([
    leader?.nodeName,
    nodes.map(({ server, status }) => [
      server.id,
      status?.failedChecks.map(({ name }) => name),
    ]),
  ]);
}
