/**
 * Reacts to a change in this node's storage or in a peer's storage report: it frees
 * space, rejects queued records, and hands leadership to a healthier node.
 */
import type { Components } from "./components.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";

/** Applies the storage health of a group to its local replica. */
export class StorageReaction {
  readonly #parts: Components;
  readonly #loop: ReplicaLoop;
  /** Whether appends were rejected for lack of space at the last change. */
  #wasFull = false;
  /** Whether space was exhausted or records were missing at the last change. */
  #wasImpaired = false;

  constructor(parts: Components, loop: ReplicaLoop) {
    this.#parts = parts;
    this.#loop = loop;
  }

  /** Must be called whenever the storage health may have changed. */
  handleChange(): void {
    const { fullError } = this.#parts.reports;
    const isFull = fullError !== undefined;
    const isImpaired = isFull || this.#parts.reports.local.hasMissingRecords;
    const hasBecomeFull = isFull && !this.#wasFull;
    this.#wasFull = isFull;
    this.#parts.reclaimer.wakeIfUrgent();
    if (!isImpaired && !this.#wasImpaired) return;
    this.#wasImpaired = isImpaired;
    this.#loop.call((raft, nowMs) => {
      // Records that are already queued would exhaust the reserved disk space.
      if (hasBecomeFull) this.#parts.requests.proposals.rejectAll(fullError);
      if (this.#parts.space.canWriteEntries) raft.writeRecovered(nowMs);
      this.#parts.leaderPreference.apply(raft, nowMs);
    }).catch(() => undefined);
  }
}
