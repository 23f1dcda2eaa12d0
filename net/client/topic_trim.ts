/** Trims a topic, and erases the results of its jobs, for `TopicClient.trim`. */
import {
  type Checks,
  describeType,
  flag,
  invalidArgumentError,
  nonEmptyText,
  omittable,
  optional,
  readOptions,
} from "../../core/text/arguments.ts";
import { TopicRecords } from "../rpc/gen/proglog/v1/topic_records_pb.ts";
import { type JobId, jobId } from "./new_jobs.ts";
import { checkOffsetOrDate, fromWirePlan, type Plan } from "./plan.ts";
import type { LeaderCall } from "./unary.ts";
import {
  type ChangeMode,
  checkChangeMode,
  toModeFields,
} from "./plan_scope.ts";

/** The options of `TopicClient.trim` that erase results. Alone, they delete no records. */
export interface TopicErasureOptions {
  /**
   * Whether to erase the results and errors of all deleted jobs, including those of
   * earlier trims. The jobs keep their IDs and states.
   */
  readonly eraseResults?: boolean | undefined;
  /**
   * The ID of a job that has ended, or "PARTITION:OFFSET" for a job without one. Its
   * result and errors are erased.
   */
  readonly eraseResultOf?: JobId | undefined;
  /** "do", which is the default, "dry_run", or the result of a dry run to apply. */
  readonly mode?: ChangeMode;
}

/** The options of `TopicClient.trim`. */
export interface TopicTrimOptions extends TopicErasureOptions {
  /** The records that were appended before this time are deleted; with "latest", all readable records. */
  readonly before: Date | "latest";
}

const TRIM_CHECKS = {
  before: omittable(checkBefore),
  eraseResults: optional(flag),
  eraseResultOf: omittable(jobId),
  mode: checkChangeMode,
} satisfies Checks<Partial<TopicTrimOptions>>;

/** Validates the options of a trim, sends its requests, and returns its plan. */
export async function trimTopic(
  callLeader: LeaderCall,
  name: string,
  options: TopicTrimOptions | TopicErasureOptions,
): Promise<Plan> {
  const checked = readOptions(options, TRIM_CHECKS, { call: "topic.trim()" });
  const { eraseResults = false, eraseResultOf = "", mode } = checked;
  const isErasure = eraseResults || eraseResultOf !== "";
  const before = isErasure
    ? checked.before
    : checkBefore(checked.before, "before");
  const { trim } = TopicRecords.method;
  const topic = nonEmptyText(name, "topic");
  const erasure = { topic, eraseResults, eraseResultOf };
  let response = await callLeader(trim, {
    ...erasure,
    ...before === "latest"
      ? { beforeLatest: true }
      : { beforeTimeMs: BigInt(before?.getTime() ?? 0) },
    ...toModeFields(mode),
  });
  const plan = fromWirePlan(response.plan);
  while (response.nextErasurePage > 0n) {
    const erasurePage = response.nextErasurePage;
    response = await callLeader(trim, { ...erasure, erasurePage });
  }
  return plan;
}

function checkBefore(value: unknown, name: string): Date | "latest" {
  if (value === "latest") return value;
  const position = checkOffsetOrDate(value, name);
  if (typeof position !== "number") return position;
  throw invalidArgumentError(name, {
    actual: describeType(value),
    expected: "a Date, because each partition has its own offsets",
  });
}
