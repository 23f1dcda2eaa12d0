/** The plan of a retry or a discard of jobs, against which a confirmation is checked. */
import {
  NO_EFFECT,
  type Plan,
} from "../../../../core/cluster/retention/plan.ts";
import { JobState } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { GroupReplica } from "../../replica.ts";

/** A job that a dry run has reported as changed. */
interface PlannedJob {
  readonly offset: number;
  readonly state: JobState;
  /** The log of the job, if it was selected by its ID. */
  readonly log?: string;
}

/**
 * Returns the plan of a change of jobs. A discard loses open and dead jobs, and a retry
 * interrupts running ones. The offsets exclude a newer job that takes over an ID.
 */
export function planJobChange(
  { logs }: GroupReplica,
  jobs: readonly PlannedJob[],
  { action, log }: {
    readonly action: "retry" | "discard";
    readonly log: string;
  },
): Plan {
  const count = (state: JobState): number =>
    jobs.filter((job) => job.state === state).length;
  const deadCount = count(JobState.DEAD);
  const targets = Array.from(
    Map.groupBy(jobs, (job) => job.log ?? log),
    ([name, inLog]) => ({
      id: logs.findId(name) ?? 0,
      offset: Math.max(...inLog.map(({ offset }) => offset)) + 1,
    }),
  );
  return {
    ...NO_EFFECT,
    change: `${action} the jobs`,
    ...action === "discard"
      ? { jobs: jobs.length - deadCount, letters: deadCount }
      : { jobs: count(JobState.RUNNING) },
    targets: { logs: targets },
  };
}
