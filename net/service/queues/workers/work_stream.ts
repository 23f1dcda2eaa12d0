/** Serves the stream on which one worker receives jobs and sends results. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { repeatOnLeader } from "../../leader_reads.ts";
import type { Call, RequestStream, Sink } from "../../types.ts";
import { authorizeCursor } from "../../cursors/cursor_access.ts";
import {
  authorizeRead,
  cursorRef,
  openLog,
} from "../../cursors/open_cursor.ts";
import { Queues } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Node } from "../../node.ts";
import { parseName } from "../../access/guard.ts";
import { routeStream } from "../../requests/relay.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { checkLogId, ReadAccess } from "../../read_access.ts";
import {
  clampCapacity,
  clampLeaseMs,
  type OpenWorkRequest,
  type WorkerUpdate,
  type WorkRequest,
  type WorkResponse,
} from "./worker_messages.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import { queueDeletedError } from "../leader_queues.ts";
import { openQueue, requireOptions } from "../setup/open_queue.ts";
import type { AssignedJob, JobResult, WorkerLink } from "../worker_link.ts";
import { requireRestored } from "../../logs/restore_gate.ts";

/** Serves a worker's stream on the leader, or relays it to the leader. */
export async function serveWorkStream(
  node: Node,
  call: Call,
  { requests, sink }: {
    readonly requests: RequestStream<WorkRequest>;
    readonly sink: Sink<WorkResponse>;
  },
): Promise<void> {
  const remainingRequests = requests[Symbol.asyncIterator]();
  const next = await remainingRequests.next();
  if (next.done) return;
  const firstRequest = next.value;
  const { open, capacity } = firstRequest;
  const options = requireOptions(open);
  const name = authorizeRead(node, options.log, call);
  const { raftGroup } = node;
  const stream = {
    method: Queues.method.work,
    log: name,
    firstRequest,
    remainingRequests,
    sink,
  };
  const route = await routeStream(raftGroup, call, stream);
  if (route === "relayed" || open === undefined) return;
  const queue = await repeatOnLeader(raftGroup, call, () => {
    checkLogId(raftGroup, { name, id: open.logId || undefined }, call.peer);
    const log = openLog(raftGroup, name, call);
    requireRestored(raftGroup.replica, log.state.id);
    const ref = cursorRef(log, options.queue);
    if (open.isResuming && raftGroup.replica.cursors.get(ref) === undefined) {
      throw queueDeletedError(raftGroup.replica, ref);
    }
    return openQueue(raftGroup, log, { options, call });
  });
  const checkAccess = createAccessCheck(raftGroup, { name, queue, call });
  const link = new WorkerCall({ queue, open, sink, call, checkAccess });
  const stopWatch = watchWorkerAccess(raftGroup, { name, queue, call }, link);
  try {
    await link.run(remainingRequests, capacity ?? (open.capacity || 1));
  } finally {
    stopWatch();
  }
}

/** The call of a worker, its queue, and the name by which it refers to the log. */
interface WorkerAccess {
  readonly name: string;
  readonly queue: LeaderQueue;
  readonly call: Call;
}

/**
 * Ends a worker's call if it loses its permission on the log or on the queue.
 * Returns a function that stops the watch.
 */
export function watchWorkerAccess(
  raftGroup: RaftGroup,
  { name, queue, call: { peer } }: WorkerAccess,
  link: Pick<WorkerLink, "end">,
): () => void {
  return raftGroup.accessWatcher.watch(peer, {
    authorize: () => {
      raftGroup.guard.authorize(peer, name, "consume");
      authorizeCursor(raftGroup, peer, { cursor: queue.state, access: "use" });
    },
    onDenied: (error) => link.end(error),
  });
}

/**
 * Returns a function that throws once the caller may no longer read a queue's
 * log under `name`. After a rename or deletion, the error is `not_found`.
 */
export function createAccessCheck(
  raftGroup: RaftGroup,
  { name, queue, call }: WorkerAccess,
): () => void {
  const access = new ReadAccess(raftGroup, name, call);
  return () => {
    try {
      access.check();
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
      const exists =
        raftGroup.replica.logs.get(queue.state.logId) !== undefined;
      const message = `There is no topic "${name}" any more: it was ${
        exists ? "renamed" : "deleted"
      }`;
      throw new ProglogError("not_found", message, { details: error.details });
    }
  };
}

interface WorkerCallOptions {
  readonly queue: LeaderQueue;
  readonly open: OpenWorkRequest;
  readonly sink: Sink<WorkResponse>;
  readonly call: Call;
  readonly checkAccess: () => void;
}

/** The stream of one worker on the leader. */
export class WorkerCall implements WorkerLink {
  readonly kind = "stream";
  readonly #options: WorkerCallOptions;
  readonly #worker: string;
  readonly #ended = Promise.withResolvers<never>();
  #capacity = 0;
  /** Whether the worker reads more slowly than jobs are sent. */
  #isThrottled = false;
  /**
   * The error that ends the call once its running jobs have finished. It is set
   * when the log is renamed or deleted.
   */
  #drainError: ProglogError | undefined;
  /** Resolves when all results so far are confirmed to the worker. */
  #confirmed: Promise<void> = Promise.resolve();

  constructor(options: WorkerCallOptions) {
    this.#options = options;
    this.#worker = parseName(options.open.worker, { kind: "worker" });
    this.#ended.promise.catch(() => undefined);
  }

  async run(
    messages: AsyncIterator<WorkRequest>,
    capacity: number,
  ): Promise<void> {
    const { queue, open, call } = this.#options;
    this.#capacity = clampCapacity(capacity);
    const { lost, settled, leaseMs } = await queue.join(this.#worker, {
      holding: open.holding,
      leaseMs: clampLeaseMs(open.leaseMs),
      call: { link: this, capacity: 0 },
    });
    let endedCleanly = false;
    let abortReason: "unknown" | "broken" = call.peer.isForwarded
      ? "unknown"
      : "broken";
    try {
      this.#send({
        ready: true,
        logId: queue.state.logId,
        leaseMs,
        lost,
        settled,
      });
      this.#updateCapacity();
      await Promise.race([
        this.#receiveRequests(messages),
        this.#ended.promise,
      ]);
      endedCleanly = !call.isClosed;
    } catch (error) {
      if (isProglogError(error, "disk_full")) abortReason = "unknown";
      throw error;
    } finally {
      const isDrained = this.#drainError !== undefined && this.#isIdle;
      queue.callEnded(
        this.#worker,
        this,
        endedCleanly || isDrained ? "done" : abortReason,
      );
    }
  }

  get readAdmission(): WorkerLink["readAdmission"] {
    return this.#options.call.readAdmission;
  }

  deliver(jobs: readonly AssignedJob[]): boolean {
    const { sink } = this.#options;
    if (!this.#verifyAccess() || this.#options.call.isClosed) return false;
    if (this.#send({ jobs })) return true;
    this.#isThrottled = true;
    this.#updateCapacity();
    sink.drained().then(() => {
      this.#isThrottled = false;
      this.#updateCapacity();
    }, this.#ended.reject);
    return true;
  }

  revoke(offsets: readonly number[]): void {
    this.#send({ lost: offsets });
  }

  logChanged(): void {
    this.#verifyAccess();
  }

  end(reason: ProglogError): void {
    this.#ended.reject(reason);
  }

  /**
   * Resolves when the worker has closed its request stream and all its results
   * are confirmed.
   */
  async #receiveRequests(messages: AsyncIterator<WorkRequest>): Promise<void> {
    for (;;) {
      const { done, value } = await messages.next();
      if (done) return await this.#confirmed;
      this.#receive(value);
      this.#verifyAccess();
    }
  }

  #receive(request: WorkRequest): void {
    const { queue } = this.#options;
    const { results } = request;
    queue.renew(this.#worker);
    const isStopping = results.some(({ outcome }) => outcome === "released");
    const capacity = clampCapacity(
      request.capacity ?? (isStopping ? 0 : this.#capacity),
    );
    const hasCapacityChanged = capacity !== this.#capacity;
    this.#capacity = capacity;
    if (hasCapacityChanged && capacity === 0) this.#updateCapacity();
    if (results.length === 0) this.#send({});
    else this.#settle(results);
    if (capacity > 0 && (hasCapacityChanged || isStopping)) {
      // The worker must receive the confirmation of a release before it gets
      // that job again.
      this.#confirmed.then(() => this.#updateCapacity(), () => undefined);
    }
  }

  #settle(results: readonly JobResult[]): void {
    const { queue } = this.#options;
    const { lost, written } = queue.settle(this.#worker, results);
    if (lost.length > 0) {
      this.revoke(lost);
      queue.requeueRevokedJobs(this.#worker, lost);
    }
    const settled = results.flatMap(({ offset }) =>
      lost.includes(offset) ? [] : offset
    );
    if (settled.length === 0) return;
    const sent = written.then(() => void this.#send({ settled }));
    this.#confirmed = Promise.all([this.#confirmed, sent]).then(() =>
      undefined
    );
    this.#confirmed.catch(this.#ended.reject);
  }

  /**
   * Reports whether the worker may still get jobs. If not, it ends the call,
   * either at once or when the running jobs have finished.
   */
  #verifyAccess(): boolean {
    try {
      if (this.#drainError === undefined) this.#options.checkAccess();
    } catch (error) {
      if (!isProglogError(error, "not_found")) {
        this.#ended.reject(error);
        return false;
      }
      this.#drainError = error;
      this.#updateCapacity();
    }
    const error = this.#drainError;
    if (error === undefined) return true;
    this.#confirmed.then(
      () => this.#isIdle && this.end(error),
      () => undefined,
    );
    return false;
  }

  get #isIdle(): boolean {
    return this.#options.queue.listRunningJobs(this.#worker).length === 0;
  }

  #updateCapacity(): void {
    const isPaused = this.#isThrottled || this.#drainError !== undefined;
    this.#options.queue.setCapacity(
      this.#worker,
      this,
      isPaused ? 0 : this.#capacity,
    );
  }

  /** Sends an update. Returns false if the worker is not keeping up. */
  #send(update: WorkerUpdate): boolean {
    if (this.#options.call.isClosed) return true;
    return this.#options.sink.send(update);
  }
}
