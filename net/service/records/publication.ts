/** Waits until the records of decided transactions are in their logs on this node. */
import type { Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";

/** Maximum duration of a wait. It is longer than an election. */
const WAIT_MAX_MS = 10_000;

/**
 * Resolves when the parts that some logs have now are published or deleted. Rejects
 * with `unavailable` after a timeout, or if the call ends.
 *
 * After a read barrier, this keeps a reader that has seen one effect of a transaction
 * from missing another.
 */
export async function waitForPublication(
  { replica, scheduler }: {
    readonly replica: GroupReplica;
    readonly scheduler: Scheduler;
  },
  logIds: readonly LogId[],
  call?: Pick<Call, "signal">,
): Promise<void> {
  const { atomicWrites, logs } = replica;
  if (atomicWrites.partCount === 0) return;
  const pending = logIds.filter((id) => atomicWrites.listParts(id).length > 0);
  if (pending.length === 0 || replica.isSkippingCommands) return;
  const endOffsets = pending.map((id) => atomicWrites.getEndOffset(id)!);
  const findUnpublished = (): LogId | undefined =>
    pending.find((id, at) =>
      (logs.nextOffset(id) ?? Infinity) < endOffsets[at]!
    );
  const { promise, resolve } = Promise.withResolvers<void>();
  const stop = (): void => resolve();
  const cancelTimer = scheduler.after(WAIT_MAX_MS, stop);
  const unwatch = replica.watchCommits(pending, () => {
    if (findUnpublished() === undefined) stop();
  });
  call?.signal.addEventListener("abort", stop);
  if (!call?.signal.aborted) await promise;
  call?.signal.removeEventListener("abort", stop);
  unwatch();
  cancelTimer();
  if (findUnpublished() === undefined) return;
  throw new ProglogError(
    "unavailable",
    "A transaction is committed, but its records are not in their topics yet: the leader may be unreachable, throttled or out of disk space",
    { details: { kind: "unpublished" }, outcome: "unknown" },
  );
}
