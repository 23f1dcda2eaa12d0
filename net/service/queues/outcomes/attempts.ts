/** Applies a queue's limit on attempts and its backoff to the result of an attempt. */
import type { QueueSettings } from "../../../../core/cluster/queues/queue_commands.ts";
import type { Clock } from "../../../../core/env.ts";
import { JOB_BACKOFF_MAX_MS } from "../../../../core/limits.ts";
import type { JobResult } from "../worker_link.ts";
import {
  type JobOutcome,
  truncateReason,
  truncateStack,
} from "./outcome_writer.ts";

/**
 * Converts a result other than "released" to the outcome to store. `attemptsBefore` and
 * `reasonBefore` describe the job's earlier failures, which a postponement keeps.
 */
export function toOutcome(
  { state: { attemptsMax, retryMs }, clock }: {
    readonly state: QueueSettings;
    readonly clock: Clock;
  },
  result: Omit<JobResult, "attempt" | "epoch">,
  attemptsBefore: number,
  reasonBefore = "",
): JobOutcome {
  const { offset, outcome, retryAfterMs, result: value, isCanceled } = result;
  const reason = truncateReason(result.reason ?? "");
  if (outcome === "done") {
    const cancelReason = isCanceled && reason !== "" ? reason : undefined;
    return {
      kind: "done",
      offset,
      count: 1,
      result: value,
      isCanceled,
      cancelReason,
    };
  }
  const isPostponed = outcome === "postponed";
  const attempts = isPostponed ? attemptsBefore : attemptsBefore + 1;
  const stack = isPostponed ? undefined : truncateStack(result.stack);
  const failure = {
    offset,
    attempts,
    reason: isPostponed && attempts > 0 ? reasonBefore : reason,
    stack,
  };
  if (outcome === "dead" || (!isPostponed && attempts >= attemptsMax)) {
    return { kind: "dead", ...failure };
  }
  // The exponent is bounded, because a `retryMs` of 0 times Infinity would be NaN.
  const backoffMs = Math.min(
    retryMs * 2 ** Math.min(attemptsBefore, 32),
    Math.max(retryMs, JOB_BACKOFF_MAX_MS),
  );
  const dueMs = Math.ceil(clock.wallMs() + (retryAfterMs ?? backoffMs));
  return {
    kind: "retry",
    ...failure,
    isFailure: !isPostponed,
    dueMs: Math.min(dueMs, Number.MAX_SAFE_INTEGER),
  };
}
