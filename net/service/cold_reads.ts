/**
 * Waits for cold reads on behalf of a request. A log may be trimmed, renamed or
 * deleted during the wait, the leader may change, and the caller may lose its
 * permission, so every attempt must check its preconditions again.
 */
import { type Cold, isCold } from "../../core/cold_read.ts";
import { ProglogError } from "../../core/errors.ts";
import { leaderBarrier } from "./barriers.ts";
import type { Group } from "./group.ts";
import { ReadAccess } from "./read_access.ts";
import type { Call } from "./types.ts";

/** Cancels a series of reads, and validates it after each wait. */
export interface ReadContext {
  readonly signal: AbortSignal;
  /** Throws if the reads must not continue. */
  readonly recheck?: () => void;
}

/**
 * Resolves when a cold read can be repeated. Rejects as soon as `signal`
 * aborts, so that a slow device does not keep cancelled requests alive.
 */
export function waitForRead(
  { cold }: Cold,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener("abort", onAbort, { once: true });
    cold.then(() => {
      signal.removeEventListener("abort", onAbort);
      resolve();
    });
  });
}

/** Repeats `read` until it is not cold, and rechecks `context` after each wait. */
export async function readWhenWarm<T>(
  context: ReadContext,
  read: () => T | Cold,
): Promise<T> {
  for (;;) {
    const result = read();
    if (!isCold(result)) return result;
    await waitForRead(result, context.signal);
    context.recheck?.();
  }
}

/**
 * Repeats `attempt` on the leader until it is not cold. An attempt that returns
 * `Cold` must not have changed anything. Throws `not_leader` if this node loses
 * leadership during a wait.
 */
export async function repeatOnLeader<T>(
  group: Group,
  call: Call,
  attempt: () => T | Cold | Promise<T | Cold>,
): Promise<T> {
  for (;;) {
    const result = await attempt();
    if (!isCold(result)) return result;
    await waitForRead(result, call.signal);
    await leaderBarrier(group, call);
  }
}

/** Returns the context of reads whose results only the leader may report. */
export function leaderContext(
  { replica }: Pick<Group, "replica">,
  call: Pick<Call, "signal">,
): Required<ReadContext> {
  return {
    get signal() {
      return call.signal;
    },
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
  group: Group,
  logName: string,
  call: Call,
): Required<ReadContext> {
  const { signal, recheck: checkLeader } = leaderContext(group, call);
  const access = new ReadAccess(group, logName, call);
  const recheck = (): void => {
    checkLeader();
    access.check();
  };
  return { signal, recheck };
}
