/**
 * Does the work on stores that no worker causes, on the leader. It deletes the stores of
 * queues that were reset or deleted, and the dead jobs whose records have expired. It also
 * opens the queues that an earlier leader has left with unfinished work.
 */
import {
  findLedgerOwner,
  ledgerName,
  storeName,
} from "../../../core/cluster/logs/ledger_names.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { QUEUE_RESULT_TTL_MAX_MS } from "../../../core/limits.ts";
import type { RaftGroup } from "../raft_group.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";
import { JobStore } from "./store/job_store.ts";
import { expireDeadJobs } from "./store/store_cleanup.ts";
import type { StoredDeadJob } from "./store/store_format.ts";

/** The pause between two passes over all queues. */
const PASS_INTERVAL_MS = 15_000;

/** The state in which the dead jobs of a queue were last examined. */
interface Examination {
  readonly lowestOffset: number;
  readonly deadCount: number;
  /** The time at which the oldest of them expires, if nothing else changes. */
  readonly expiryMs: number;
}

/** The periodic sweep of all stores. It runs until it is stopped. */
export class StoreSweeper {
  readonly #raftGroup: RaftGroup;
  readonly #fail: (cause: unknown) => void;
  readonly #examinations = new WeakMap<QueueState, Examination>();
  #cancelTimer: (() => void) | undefined;

  /** Starts the sweeps. `fail` receives unexpected errors. */
  constructor(raftGroup: RaftGroup, fail: (cause: unknown) => void) {
    this.#raftGroup = raftGroup;
    this.#fail = fail;
    this.#schedule();
  }

  /** Cancels all further passes. The end of the term aborts a running one. */
  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #schedule(): void {
    this.#cancelTimer = this.#raftGroup.scheduler.after(
      PASS_INTERVAL_MS,
      () => {
        this.#sweepAll().then(
          () => this.#cancelTimer && this.#schedule(),
          this.#fail,
        );
      },
    );
  }

  async #sweepAll(): Promise<void> {
    const { replica, leaderTerm, timeSlicer, warn } = this.#raftGroup;
    const { logs, queues } = replica;
    const term = leaderTerm.confirmed;
    if (
      term === undefined || replica.isSkippingCommands ||
      replica.restored.isInProgress
    ) return;
    let failure: string | undefined;
    // The next pass, or the next leader, repeats the work.
    const attempt = (work: Promise<void>): Promise<void> =>
      work.catch((error) => {
        if (!isProglogError(error)) throw error;
        if (!term.aborted) failure ??= error.message;
      });
    let storeCount = 0;
    for (const state of [...queues.values()]) {
      await timeSlicer.yieldIfDue();
      if (term.aborted) return;
      if (new JobStore(replica, state).id !== undefined) storeCount += 1;
      if (queues.get(state) === state) await attempt(this.#sweep(state));
    }
    const hasOrphans = logs.hiddenCount - logs.ledgers.size > storeCount;
    for (const id of hasOrphans ? [...logs.ids()] : []) {
      await timeSlicer.yieldIfDue();
      if (term.aborted) return;
      if (isOrphanedStore(replica, id)) await attempt(deleteLog(replica, id));
    }
    if (failure !== undefined) {
      warn?.("cannot sweep the stores of queues", { reason: failure });
    }
  }

  async #sweep(state: QueueState): Promise<void> {
    const { replica, consumers: { queues } } = this.#raftGroup;
    const { summary, endedCount } = state.store;
    const needsRepair = new JobStore(replica, state).needsRepair;
    if (needsRepair && queues.get(state)?.mover.isLoaded) queues.restart(state);
    if (needsRepair || endedCount > 0 || state.dead.length > 0) {
      await queues.open(state).mover.waitForLoad();
      queues.get(state)?.mover.wake();
    }
    if (summary.dead > 0 && !needsRepair) await this.#expireDeadJobs(state);
  }

  async #expireDeadJobs(state: QueueState): Promise<void> {
    const { replica, consumers: { queues } } = this.#raftGroup;
    const lowestOffset = replica.logs.startOffset(state.logId) ?? 0;
    const deadCount = state.store.summary.dead;
    const nowMs = replica.expiryClock.nowMs(QUEUE_RESULT_TTL_MAX_MS);
    const last = this.#examinations.get(state);
    const isExamined = last?.lowestOffset === lowestOffset &&
      last.deadCount === deadCount && nowMs < last.expiryMs;
    if (lowestOffset === 0 || isExamined) return;
    const getExpiryMs = ({ offset, copy }: StoredDeadJob): number =>
      offset < lowestOffset ? copy?.keptUntilMs ?? 0 : Infinity;
    try {
      const kept = await expireDeadJobs(queues.open(state).storeWriter, {
        selects: (job) => getExpiryMs(job) <= nowMs,
        scope: "oldest",
      });
      const expiryMs = kept === undefined ? 0 : getExpiryMs(kept);
      this.#examinations.set(state, { lowestOffset, deadCount, expiryMs });
    } finally {
      if (state.store.summary.dead < deadCount) await reclaimIfFull(replica);
    }
  }
}

/** Deletes the stores of a log whose queues were reset or deleted. */
export async function deleteOrphanedStores(
  replica: GroupReplica,
  ownerId: LogId,
): Promise<void> {
  for (const id of replica.logs.listHidden(ownerId)) {
    if (isOrphanedStore(replica, id)) await deleteLog(replica, id);
  }
}

/**
 * Requests an erasure if disk space is short. Only compaction frees the space of deleted
 * jobs, and their tombstones are too small to make it due.
 */
export async function reclaimIfFull(replica: GroupReplica): Promise<void> {
  if (replica.atomicWriter.copyBytesMax === Infinity) return;
  await executeCommand(replica, replica.createEraseCommand());
}

function isOrphanedStore({ logs, queues }: GroupReplica, id: LogId): boolean {
  const name = logs.name(id) ?? "";
  const ownerId = findLedgerOwner(name);
  if (ownerId === undefined || name === ledgerName(ownerId)) return false;
  return !queues.listByLog(ownerId).some(({ epoch }) =>
    name === storeName(ownerId, epoch)
  );
}

async function deleteLog(replica: GroupReplica, id: LogId): Promise<void> {
  const bytes = encodeLogCommand({ kind: "delete", id });
  await executeCommand(replica, { section: LOGS, bytes });
}
