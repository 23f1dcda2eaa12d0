/** Waits for cold reads in requests that only the leader may serve. */
import { type Cold, isCold } from "../../core/cold_read.ts";
import { ProglogError } from "../../core/errors.ts";
import { leaderBarrier } from "./barriers.ts";
import { type ReadContext, waitForRead } from "./cold_reads.ts";
import type { RaftGroup } from "./raft_group.ts";
import { ReadAccess } from "./read_access.ts";
import type { Call } from "./types.ts";

/**
 * Repeats `attempt` on the leader until it is not cold. An attempt that returns
 * `Cold` must not have changed anything. Throws `not_leader` if this node loses
 * leadership during a wait.
 */
export async function repeatOnLeader<T>(
  raftGroup: RaftGroup,
  call: Call,
  attempt: () => T | Cold | Promise<T | Cold>,
): Promise<T> {
  for (;;) {
    const result = await attempt();
    if (!isCold(result)) return result;
    await waitForRead(result, call.signal, call.deadlineMs);
    await leaderBarrier(raftGroup, call);
  }
}

/** Returns a read context that fails once this node is no longer the leader. */
export function leaderContext(
  { replica }: Pick<RaftGroup, "replica">,
  call: Pick<Call, "signal" | "deadlineMs">,
): Required<ReadContext> {
  return {
    get signal() {
      return call.signal;
    },
    deadlineMs: call.deadlineMs,
    recheck: () => {
      if (replica.isLeader || replica.isFencedLeader) return;
      throw new ProglogError(
        "not_leader",
        "This node lost leadership during the request",
      );
    },
  };
}

/**
 * Like `leaderContext`, but also checks that the caller may still read a log
 * under its name.
 */
export function leaderAccessContext(
  raftGroup: RaftGroup,
  logName: string,
  call: Call,
): Required<ReadContext> {
  const { signal, recheck: checkLeader } = leaderContext(raftGroup, call);
  const access = new ReadAccess(raftGroup, logName, call);
  const recheck = (): void => {
    checkLeader();
    access.check();
  };
  return { signal, deadlineMs: call.deadlineMs, recheck };
}
