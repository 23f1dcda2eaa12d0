/** Serves workers that poll for jobs with unary requests, on the leader. */
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import type { Call } from "../../types.ts";
import { authorizeCursor } from "../../cursors/cursor_access.ts";
import { openLog } from "../../cursors/open_cursor.ts";
import { parseName } from "../../access/guard.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  clampCapacity,
  clampLeaseMs,
  type SettleJobsRequest,
  type TakeJobsRequest,
  type WorkerUpdate,
} from "./worker_messages.ts";
import { findQueue, openQueue, requireOptions } from "../setup/open_queue.ts";
import { createAccessCheck, watchWorkerAccess } from "./work_stream.ts";
import type { AssignedJob, WorkerLink } from "../worker_link.ts";
import { requireRestored } from "../../logs/restore_gate.ts";

/** Maximum time that a poll waits for jobs. */
const WAIT_MAX_MS = 60_000;

/** Waits for jobs, and extends the leases of those that the worker still holds. */
export async function takeJobs(
  raftGroup: RaftGroup,
  call: Call,
  request: TakeJobsRequest,
): Promise<WorkerUpdate | Cold> {
  const options = requireOptions(request);
  const worker = parseName(request.worker, { kind: "worker" });
  const log = openLog(raftGroup, options.log, call);
  requireRestored(raftGroup.replica, log.state.id);
  const queue = await openQueue(raftGroup, log, { options, call });
  if (isCold(queue)) return queue;
  const access = { name: log.name, queue, call };
  const poll = new Poll(
    call,
    createAccessCheck(raftGroup, access),
    () => queue.callEnded(worker, poll, "unknown"),
  );
  const { holding } = request;
  const { lost, settled, leaseMs } = await queue.join(worker, {
    holding,
    leaseMs: clampLeaseMs(request.leaseMs),
    call: { link: poll, capacity: clampCapacity(request.count || 1) },
  });
  poll.lost.push(...lost, ...settled);
  const stop = (): void => void poll.deliver([]);
  // The wait is shortened so that the worker learns of a lost job at once, and
  // can extend its other leases before they expire.
  const waitMaxMs = poll.lost.length > 0
    ? 0
    : holding.length > 0
    ? leaseMs / 2
    : WAIT_MAX_MS;
  const waitMs = Math.min(request.waitMs, waitMaxMs, WAIT_MAX_MS);
  let cancelTimer = (): void => undefined;
  call.signal.addEventListener("abort", stop, { once: true });
  const stopWatch = watchWorkerAccess(raftGroup, access, poll);
  try {
    if (call.signal.aborted) stop();
    // Even a request that does not wait gets the jobs that are due.
    await Promise.race([queue.waitForOffer(worker, poll), poll.jobs]);
    cancelTimer = raftGroup.scheduler.after(waitMs, stop);
    return {
      jobs: await poll.jobs,
      lost: poll.lost,
      leaseMs,
    };
  } finally {
    stopWatch();
    cancelTimer();
    call.signal.removeEventListener("abort", stop);
    queue.callEnded(worker, poll, "unknown");
  }
}

/** One TakeJobs call. It accepts jobs only once. */
class Poll implements WorkerLink {
  readonly kind = "poll";
  readonly lost: number[] = [];
  readonly readAdmission: Call["readAdmission"];
  readonly #delivery = Promise.withResolvers<readonly AssignedJob[]>();
  readonly #checkAccess: () => void;
  readonly #onEnd: () => void;

  constructor(call: Call, checkAccess: () => void, onEnd: () => void) {
    this.readAdmission = call.readAdmission;
    this.#checkAccess = checkAccess;
    this.#onEnd = onEnd;
    this.#delivery.promise.catch(() => undefined);
  }

  get jobs(): Promise<readonly AssignedJob[]> {
    return this.#delivery.promise;
  }

  deliver(jobs: readonly AssignedJob[]): boolean {
    if (!this.#verifyAccess()) return false;
    this.#delivery.resolve(jobs);
    // End the call immediately, because jobs delivered to it later in the same
    // turn would be lost.
    this.#onEnd();
    return true;
  }

  revoke(offsets: readonly number[]): void {
    this.lost.push(...offsets);
    this.deliver([]);
  }

  logChanged(): void {
    this.#verifyAccess();
  }

  end(reason: unknown): void {
    this.#delivery.reject(reason);
    this.#onEnd();
  }

  /**
   * Reports whether the worker may still read the log, and ends the call if
   * not.
   */
  #verifyAccess(): boolean {
    try {
      this.#checkAccess();
      return true;
    } catch (error) {
      this.end(error);
      return false;
    }
  }
}

/** Stores the results of jobs, and resolves when they are durable. */
export async function settleJobs(
  raftGroup: RaftGroup,
  call: Call,
  request: SettleJobsRequest,
): Promise<WorkerUpdate> {
  const log = openLog(raftGroup, request.log, call);
  const state = findQueue(raftGroup, log, request.queue);
  const access = request.worker === "" ? "manage" : "use";
  authorizeCursor(raftGroup, call.peer, { cursor: state, access });
  const { results } = request;
  const queue = raftGroup.consumers.queues.open(state);
  if (request.worker === "") {
    return { lost: await queue.applyOperatorResults(results), leaseMs: 0 };
  }
  const worker = parseName(request.worker, { kind: "worker" });
  const { holding = [] } = request;
  // An unknown worker may have received its jobs from an earlier leader, so its
  // results also count as claims to those jobs.
  const isNewWorker = !queue.hasWorker(worker);
  const claimed = isNewWorker ? [...holding, ...results] : holding;
  const claims = await queue.join(worker, { holding: claimed });
  if (request.holding === undefined) queue.extendAll(worker);
  const settled = new Set(claims.settled);
  if (!isNewWorker) await queue.recallSucceededJobs(results);
  const { lost, written } = queue.settle(
    worker,
    results.filter(({ offset }) => !settled.has(offset)),
  );
  await written;
  const endedOffsets = new Set([...claims.lost, ...claims.settled]);
  const lostHeldOffsets = holding.flatMap(({ offset }) =>
    endedOffsets.has(offset) ? offset : []
  );
  return { lost: [...lost, ...lostHeldOffsets], leaseMs: claims.leaseMs };
}
