/**
 * Runs the schedules that are due, on the leader. The timer polls once a second, so no
 * step of the wall clock and no distant occurrence can leave it waiting.
 */
import { isProglogError } from "../../../core/errors.ts";
import { ITEMS_PER_STEP, type Steps } from "../../../core/timing/steps.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import type { RaftGroup } from "../raft_group.ts";
import { isClockBehind } from "./occurrences.ts";
import { runSchedule } from "./run_schedule.ts";
import { CATALOG_ID, readCatalog, toLedgerKey } from "./schedule_entries.ts";
import { type IndexItem, markUnread, toIndexKey } from "./schedule_index.ts";

/** Maximum number of schedules and catalogs that are read or written at a time. */
const RUNNING_MAX = 64;
/** The delay before a schedule that has failed is run again. */
const RETRY_MS = 5 * SECOND_MS;

/** The timer of all schedules. It runs until it is stopped. */
export class ScheduleTimer {
  readonly #raftGroup: RaftGroup;
  readonly #fail: (cause: unknown) => void;
  /** The items that wait for a run, oldest first. */
  readonly #waiting = new Set<IndexItem>();
  readonly #running = new Set<IndexItem>();
  /** The term and the last restore for which the index was built. */
  #epoch = "";
  /** The catalog generation at which the ledgers were last listed. */
  #generation: number | undefined;
  #isScanning = false;
  #isStopped = false;
  #cancelTimer: () => void;

  /** Starts the timer. `fail` receives unexpected errors. */
  constructor(raftGroup: RaftGroup, fail: (cause: unknown) => void) {
    this.#raftGroup = raftGroup;
    this.#fail = fail;
    this.#cancelTimer = this.#scheduleTick();
  }

  /** Cancels all further runs. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  #scheduleTick(): () => void {
    const { clock, scheduler } = this.#raftGroup;
    return scheduler.after(SECOND_MS - clock.wallMs() % SECOND_MS, () => {
      this.#cancelTimer = this.#scheduleTick();
      if (!this.#isScanning) this.#tick().catch(this.#fail);
    });
  }

  async #tick(): Promise<void> {
    const { replica, schedules, timeSlicer } = this.#raftGroup;
    const isActive = replica.isLeader && !replica.restored.isInProgress;
    const epoch = isActive ? `${replica.term} ${replica.resetIndex}` : "";
    if (epoch !== this.#epoch) {
      this.#epoch = epoch;
      this.#generation = undefined;
      this.#waiting.clear();
      schedules.clear();
    }
    if (!isActive) return;
    this.#isScanning = true;
    await timeSlicer.run(this.#scan());
    this.#isScanning = false;
    this.#startRuns();
  }

  /** Adds the catalogs of new ledgers, drops deleted topics, and queues the due items. */
  *#scan(): Steps {
    const { replica, ledgers, schedules, clock } = this.#raftGroup;
    if (this.#generation !== replica.catalogGeneration) {
      this.#generation = replica.catalogGeneration;
      for (const ownerId of ledgers.listOwners()) {
        this.#addItem({ ownerId, id: CATALOG_ID });
        yield;
      }
    }
    const [nowMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()];
    let count = 0;
    for (const [key, item] of schedules) {
      const { nextMs, handledMs, failure } = item;
      const isDue = handledMs === undefined || nextMs <= nowMs ||
        isClockBehind(handledMs, nowMs);
      const isReady = !this.#running.has(item) &&
        (failure === undefined || failure.retryMs <= monotonicMs);
      if (replica.logs.name(item.ownerId) === undefined) schedules.delete(key);
      else if (isDue && isReady) this.#waiting.add(item);
      if (++count % ITEMS_PER_STEP === 0) yield;
    }
  }

  #addItem(ref: Pick<IndexItem, "ownerId" | "id">): void {
    const { schedules, clock } = this.#raftGroup;
    if (schedules.has(toIndexKey(ref))) return;
    markUnread(schedules, ref, clock.wallMs());
  }

  #startRuns(): void {
    for (const item of this.#waiting) {
      if (this.#isStopped || this.#running.size >= RUNNING_MAX) return;
      this.#waiting.delete(item);
      this.#running.add(item);
      this.#run(item).then(() => {
        this.#running.delete(item);
        this.#startRuns();
      }).catch(this.#fail);
    }
  }

  async #run(item: IndexItem): Promise<void> {
    const { leaderTerm, timeSlicer, replica, clock, warn } = this.#raftGroup;
    try {
      const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
      // A single node can commit many writes in one turn of the event loop.
      await timeSlicer.yieldIfDue();
      if (item.id === CATALOG_ID) await this.#loadCatalog(item, term);
      else await runSchedule(this.#raftGroup, item, term);
      item.failure = undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code === "not_leader") return;
      const { code, message } = error;
      if (message !== item.failure?.message) {
        const topic = replica.logs.name(item.ownerId) ?? "";
        warn?.("cannot run a schedule", { topic, id: item.id, error: message });
      }
      item.failure = { code, message, retryMs: clock.monotonicMs() + RETRY_MS };
    }
  }

  /** Adds the schedules of a topic. The lock waits for a declaration that is in flight. */
  #loadCatalog(item: IndexItem, term: AbortSignal): Promise<void> {
    const { ledgers } = this.#raftGroup;
    const { ownerId } = item;
    return ledgers.withLocks([toLedgerKey(item)], async () => {
      for (const id of await readCatalog(ledgers, ownerId, term)) {
        this.#addItem({ ownerId, id });
      }
      item.nextMs = Infinity;
      item.handledMs = 0;
    });
  }
}
