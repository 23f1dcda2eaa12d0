/** Queues.TakeJobs and Queues.SettleJobs: work by unary calls, at the leader. */
import { deferred } from "../../../core/deferred.ts";
import type { ServerCall } from "../../protocol/grpc/types.ts";
import { openLog } from "../../service/consumers/open_cursor.ts";
import type {
  Job,
  SettleJobsRequest,
  TakeJobsRequest,
} from "../gen/proglog/v1/queues_pb.ts";
import { parseName } from "../../service/guard.ts";
import type { Node } from "../../service/node.ts";
import {
  capacityIn,
  heldIn,
  jobMessage,
  leaseIn,
  resultsIn,
} from "./job_messages.ts";
import {
  authorizeQueue,
  findQueue,
  openQueue,
  optionsIn,
} from "../../service/queues/open_queue.ts";
import { accessCheck } from "./work_stream.ts";
import type {
  HandedJob,
  WorkerLink,
} from "../../service/queues/worker_link.ts";

const WAIT_MAX_MS = 60_000;

interface LeaseResponse {
  readonly lost: number[];
  readonly leaseMs: number;
}

export async function takeJobs(
  node: Node,
  request: TakeJobsRequest,
  call: ServerCall,
): Promise<LeaseResponse & { readonly jobs: Job[] }> {
  const options = optionsIn(request);
  const worker = parseName(request.worker, { of: "worker" });
  const log = openLog(node, options.log, call);
  const queue = await openQueue(node, log, { options, call });
  const poll = new Poll(
    accessCheck(node, { name: log.name, queue, call }),
    () => queue.left(worker, poll, "unknown"),
  );
  const holding = heldIn(request.holding?.jobs ?? []);
  const { lost, settled, leaseMs } = await queue.join(worker, {
    holding,
    leaseMs: leaseIn(request.leaseMs),
    call: { link: poll, capacity: capacityIn(request.count || 1) },
  });
  poll.lost.push(...lost, ...settled);
  const stop = (): void => void poll.give([]);
  // The worker must learn of a lost job at once, and extend the others in time.
  const waitMaxMs = poll.lost.length > 0
    ? 0
    : holding.length > 0
    ? leaseMs / 2
    : WAIT_MAX_MS;
  const waitMs = Math.min(request.waitMs, waitMaxMs, WAIT_MAX_MS);
  let cancelTimer = (): void => undefined;
  call.signal.addEventListener("abort", stop, { once: true });
  try {
    if (call.signal.aborted) stop();
    // Even a request that does not wait gets the jobs that are due.
    await Promise.race([queue.scanned(), poll.jobs]);
    cancelTimer = node.consumers.scheduler.after(waitMs, stop);
    return {
      jobs: (await poll.jobs).map(jobMessage),
      lost: poll.lost,
      leaseMs,
    };
  } finally {
    cancelTimer();
    call.signal.removeEventListener("abort", stop);
    queue.left(worker, poll, "unknown");
  }
}

/** One call of TakeJobs. It takes jobs once. */
class Poll implements WorkerLink {
  readonly kind = "poll";
  readonly lost: number[] = [];
  readonly #taken = deferred<readonly HandedJob[]>();
  readonly #checkAccess: () => void;
  readonly #leave: () => void;

  constructor(checkAccess: () => void, leave: () => void) {
    this.#checkAccess = checkAccess;
    this.#leave = leave;
    this.#taken.promise.catch(() => undefined);
  }

  get jobs(): Promise<readonly HandedJob[]> {
    return this.#taken.promise;
  }

  give(jobs: readonly HandedJob[]): boolean {
    if (!this.#hasAccess()) return false;
    this.#taken.resolve(jobs);
    // At once: jobs that were given later in the same turn would be lost.
    this.#leave();
    return true;
  }

  revoke(offsets: readonly number[]): void {
    this.lost.push(...offsets);
    this.give([]);
  }

  logChanged(): void {
    this.#hasAccess();
  }

  end(reason: unknown): void {
    this.#taken.reject(reason);
    this.#leave();
  }

  #hasAccess(): boolean {
    try {
      this.#checkAccess();
      return true;
    } catch (error) {
      this.end(error);
      return false;
    }
  }
}

export async function settleJobs(
  node: Node,
  request: SettleJobsRequest,
  call: ServerCall,
): Promise<LeaseResponse> {
  const log = openLog(node, request.log, call);
  const state = findQueue(node, log, request.queue);
  const results = resultsIn(request.results);
  const queue = node.consumers.queues.open(state);
  if (request.worker === "") {
    authorizeQueue(node, log, { state, call });
    return { lost: await queue.decide(results), leaseMs: 0 };
  }
  const worker = parseName(request.worker, { of: "worker" });
  const holding = heldIn(request.holding?.jobs ?? []);
  // A result claims its job only for a worker that may come from an earlier leader.
  const isNew = !queue.hasWorker(worker);
  const claimed = isNew ? [...holding, ...results] : holding;
  const claims = await queue.join(worker, { holding: claimed });
  if (request.holding === undefined) queue.extendAll(worker);
  const settled = new Set(claims.settled);
  const { lost, written } = queue.settle(
    worker,
    results.filter(({ offset }) => !settled.has(offset)),
  );
  await written;
  const gone = new Set([...claims.lost, ...claims.settled]);
  const lostHeld = holding.flatMap(({ offset }) =>
    gone.has(offset) ? offset : []
  );
  return { lost: [...lost, ...lostHeld], leaseMs: claims.leaseMs };
}
