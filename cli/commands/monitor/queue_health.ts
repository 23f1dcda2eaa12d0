/** Checks the queues of a cluster, taking the findings about its nodes into account. */
import { isProglogError } from "../../../core/errors.ts";
import type { QueueInfo } from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import {
  type ClusterSnapshot,
  type LeaderResult,
  queryLeader,
} from "../../shared/cluster_snapshot.ts";
import {
  findQueueProblems,
  type QueueFinding,
} from "../../shared/queue_findings.ts";
import type { NamedQueue } from "../../shared/queue_names.ts";
import { listQueues } from "../../shared/queue_table.ts";
import {
  findStuckQueues,
  STUCK_QUEUE_REMEDY,
} from "../../shared/stuck_queues.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";
import type { Finding } from "./finding.ts";

/** The problems of a cluster's queues. */
export interface QueueHealth {
  /** The stuck queues, which affect the status of the cluster. */
  readonly stuck: readonly Finding[];
  /** The other problems, which do not. */
  readonly problems: readonly QueueFinding[];
}

/**
 * Returns the queues that the caller may read, and their problems. `refine` may add to the
 * listing before it is judged.
 */
export async function checkQueues(
  snapshot: ClusterSnapshot,
  options: ClientOptions,
  refine?: (queues: readonly NamedQueue[]) => Promise<NamedQueue[]>,
): Promise<QueueHealth & { readonly listed?: readonly NamedQueue[] }> {
  try {
    const { value = [], failure } = await queryQueues(snapshot, options);
    if (failure !== undefined) return describeFailure(failure);
    const listed = await refine?.(value) ?? value;
    return { ...await judgeQueues(listed, snapshot, options), listed };
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return describeFailure(error.message);
  }
}

/**
 * Returns the problems of the listed queues. The leader's clock determines the age of
 * a job, so ages are ignored while that clock is wrong.
 */
export async function judgeQueues(
  queues: readonly QueueInfo[],
  snapshot: ClusterSnapshot,
  options: ClientOptions,
): Promise<QueueHealth> {
  const problems = queues.flatMap(findQueueProblems);
  const wrongClocks = findWrongClocks(snapshot.nodes, Date.now());
  if (wrongClocks.keys().some(({ role }) => role === "leader")) {
    return {
      stuck: [],
      problems: problems.filter(({ kind }) =>
        kind !== "old_job" && kind !== "holds_retention"
      ),
    };
  }
  const stuck = await findStuckQueues(
    queues,
    async () => (await queryQueues(snapshot, options)).value ?? [],
  );
  return { stuck: stuck.map(toFinding), problems };
}

function queryQueues(
  snapshot: ClusterSnapshot,
  options: ClientOptions,
): Promise<LeaderResult<NamedQueue[]>> {
  return queryLeader(options, snapshot, (client) => listQueues(client));
}

function toFinding(problem: string): Finding {
  return {
    severity: "care",
    node: "",
    problem,
    remedy: STUCK_QUEUE_REMEDY,
    queue: true,
  };
}

function describeFailure(message: string): QueueHealth {
  return {
    stuck: [],
    problems: [{
      kind: "unknown",
      subject: "work queues",
      title: "queues",
      problem: `not checked: ${message}`,
      remedy: "Try `proglog queues`",
    }],
  };
}
