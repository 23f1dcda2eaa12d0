/**
 * Names the archive as the cause when a request on the leader runs out of time
 * while the archive does not respond. A request often waits for the archive
 * indirectly: for a queue that is loading, for a lock, or for work that several
 * requests share. Those waits have no deadline, so this one covers them all.
 */
import { type Outcome, withOutcome } from "../../../core/errors.ts";
import { type Repeatable, toCallerError } from "../../../core/outcomes.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";

/**
 * The part of the remaining time that is left for the response. It must cover the
 * delays of both the request and the response on a busy node. It is below the margin
 * of direct reads, so that their more precise error comes first.
 */
const MARGIN = { fraction: 0.2, maxMs: 750 };
/** The time between checks within the margin, for a stall that begins late. */
const CHECK_INTERVAL_MS = 100;
/** The longest timeout that is watched. Reads from the archive fail much sooner. */
const TIMEOUT_MAX_MS = 3_600_000;

/** A request that is running on the leader. */
export interface RunningRequest<Response> {
  readonly response: Promise<Response>;
  readonly isRepeatable: Repeatable;
  /**
   * Called when the request is given up. It returns "not_done" only if the request has
   * had no effect and will have none. By default, the outcome is "unknown".
   */
  readonly abandon?: () => Outcome;
}

/**
 * Resolves to the response of a request. Rejects shortly before its deadline if the
 * archive is stalled at that time. As after a timeout, the request may continue to run.
 */
export function failIfArchiveStalls<Response>(
  { replica, clock, scheduler, writeFences }: Pick<
    RaftGroup,
    "replica" | "clock" | "scheduler" | "writeFences"
  >,
  call: Pick<Call, "deadlineMs" | "metadata">,
  { response, isRepeatable, abandon }: RunningRequest<Response>,
): Promise<Response> {
  if (!replica.hasArchive) return response;
  const { deadlineMs = Infinity } = call;
  const remainingMs = Math.max(0, deadlineMs - clock.monotonicMs());
  if (remainingMs > TIMEOUT_MAX_MS) return response;
  const marginMs = Math.min(MARGIN.maxMs, MARGIN.fraction * remainingMs);
  return new Promise((resolve, reject) => {
    const check = (): void => {
      const error = replica.archiveStallError;
      if (error !== undefined) {
        const outcome = abandon?.() ?? "unknown";
        if (outcome === "unknown") writeFences.extend(call, response);
        reject(toCallerError(withOutcome(error, outcome), isRepeatable));
      } else if (clock.monotonicMs() + CHECK_INTERVAL_MS < deadlineMs) {
        cancel = scheduler.after(CHECK_INTERVAL_MS, check);
      }
    };
    let cancel = scheduler.after(remainingMs - marginMs, check);
    response.then(resolve, reject).finally(() => cancel());
  });
}
