/**
 * Moves leadership away from a node that cannot use the archive. While the
 * leader reports that its backup fails, the followers test their own access. The
 * leader transfers leadership only to a voter whose test succeeded, so an outage
 * that affects all nodes causes no election.
 */
import { isProglogError } from "../../errors.ts";
import { type NodeId, voterIds } from "../../raft/configuration.ts";
import { HOUR_MS, MINUTE_MS, SECOND_MS } from "../../timing/time.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { Task, TaskFailure, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Ownership } from "./ownership.ts";

/** The time for which the backup must fail before leadership is transferred. */
const TRANSFER_AFTER_MS = MINUTE_MS;
/** The time for which it must fail before the followers test their access. */
const PROBE_AFTER_MS = 30 * SECOND_MS;
/** Minimum time between two tests, and between two attempts to transfer. */
const RETRY_INTERVAL_MS = 10 * SECOND_MS;
/**
 * The time after a transfer during which this node does not offer to lead. A test
 * may succeed although a backup fails, and leadership must not flap then.
 */
const COOLDOWN_MS = HOUR_MS;

/** The dependencies of `ArchiveHandover`. */
export interface HandoverParts {
  readonly options: ReplicaOptions;
  readonly loop: ReplicaLoop;
  readonly reports: StorageReports;
  readonly storage: PackStorage;
  readonly ownership: Pick<Ownership, "couldLead">;
  readonly tasks: TaskScheduler;
}

/** Tests access to the archive on a follower, and transfers leadership on a leader. */
export class ArchiveHandover {
  readonly #parts: HandoverParts;
  /** The followers that can use the archive, and when each first reported it. */
  #candidates = new Map<NodeId, number>();
  #nextAttemptAtMs = -Infinity;
  #transferredAtMs = -Infinity;
  readonly #probeTask: Task;

  constructor(parts: HandoverParts) {
    this.#parts = parts;
    this.#probeTask = parts.tasks.add({
      name: "archive probe",
      isDue: () => this.#isProbeDue,
      run: () => this.#probe().then(() => RETRY_INTERVAL_MS),
    });
  }

  /** Acts on the latest reports. `failure` is set on a leader whose backup fails. */
  poll(failure: TaskFailure | undefined): void {
    const { reports } = this.#parts;
    if (failure !== undefined) return this.#pollAsLeader(failure);
    if (this.#candidates.size > 0) this.#candidates.clear();
    if (!this.#isAsked || reports.archiveAccess === "failing") {
      reports.archiveAccess = undefined;
    }
    if (this.#isProbeDue) this.#probeTask.wake();
  }

  /** Prevents further tests. */
  stop(): void {
    this.#probeTask.stop();
  }

  #pollAsLeader({ sinceMs, lastAttemptMs }: TaskFailure): void {
    const { reports, loop, options: { clock, watcher } } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (nowMs - sinceMs < PROBE_AFTER_MS) return;
    reports.archiveAccess = "failing";
    this.#candidates = new Map(
      reports.followers()
        .filter(([, { packs, space, hasMissingRecords }]) =>
          packs?.archiveAccess === "ok" && space !== "full" &&
          !hasMissingRecords
        )
        .map(([id]) => [id, this.#candidates.get(id) ?? nowMs]),
    );
    const isDue = nowMs - sinceMs >= TRANSFER_AFTER_MS &&
      nowMs >= this.#nextAttemptAtMs;
    if (!isDue) return;
    const voters = voterIds(loop.raft.configuration);
    // At the end of an outage, a follower may merely have tried first.
    const [successor] =
      this.#candidates.entries().find(([id, reportedAtMs]) =>
        reportedAtMs < lastAttemptMs && voters.includes(id)
      ) ?? [];
    if (successor === undefined) return;
    this.#nextAttemptAtMs = nowMs + RETRY_INTERVAL_MS;
    this.#transferredAtMs = nowMs;
    watcher.warn?.(
      "transferring leadership to a node that can use the archive",
    );
    // The call fails only if the replica is stopping.
    loop.call((raft, atMs) => raft.transferLeadership(successor, atMs))
      .catch(() => undefined);
  }

  /** Whether the leader reports that its backup fails. */
  get #isAsked(): boolean {
    return this.#parts.reports.leader?.packs?.archiveAccess === "failing";
  }

  get #isProbeDue(): boolean {
    const { clock } = this.#parts.options;
    return this.#isAsked &&
      clock.monotonicMs() - this.#transferredAtMs >= COOLDOWN_MS;
  }

  /** Checks the owner, writes and deletes a small object, and reports the result. */
  async #probe(): Promise<void> {
    const { storage, ownership, reports, options: { nodeId } } = this.#parts;
    if (storage.prefix === "") return;
    const key = `${storage.prefix}/probes/${nodeId}`;
    try {
      const couldLead = await ownership.couldLead();
      if (couldLead) {
        await storage.getArchive().put(key, Uint8Array.of(0));
        await storage.getArchive().delete(key);
      }
      reports.archiveAccess = couldLead ? "ok" : undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      reports.archiveAccess = undefined;
    }
  }
}
