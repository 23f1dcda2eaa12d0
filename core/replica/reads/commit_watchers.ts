/**
 * The readers that wait for commits to any of several logs. They are indexed by log,
 * so the cost of a commit does not depend on the readers of other logs.
 */
import type { Logs } from "../../cluster/logs/logs.ts";
import type { LogId } from "../../ids.ts";

/**
 * Observes commits. The change is "records" if a watched log may have changed, and
 * "names" if only some log was created, deleted or renamed. `logId` is the watched log,
 * unless any may have changed. The listener must not call the replica.
 */
export type CommitListener = (
  change: "records" | "names",
  logId?: LogId,
) => void;

/** The counters that reveal the creation, deletion or renaming of a log. */
type NameCounters = Pick<Logs, "nameChangeCount" | "nextId">;

/** The listeners of one replica. */
export class CommitWatchers {
  /** The number of registrations of each listener. */
  readonly #listeners = new Map<CommitListener, number>();
  /** The listeners of each log. Most logs have only one, which needs no set. */
  readonly #byLog = new Map<LogId, CommitListener | Set<CommitListener>>();
  #names: NameCounters | undefined;

  /** Whether no listener is registered. */
  get isEmpty(): boolean {
    return this.#listeners.size === 0;
  }

  /**
   * Registers a listener until the returned function is called. A listener may have
   * several registrations, which must not share a log.
   */
  watch(logIds: readonly LogId[], listener: CommitListener): () => void {
    this.#listeners.set(listener, (this.#listeners.get(listener) ?? 0) + 1);
    for (const logId of logIds) {
      const existing = this.#byLog.get(logId);
      if (existing === undefined) this.#byLog.set(logId, listener);
      else if (existing instanceof Set) existing.add(listener);
      else this.#byLog.set(logId, new Set([existing, listener]));
    }
    let isRegistered = true;
    return () => {
      if (isRegistered) this.#remove(logIds, listener);
      isRegistered = false;
    };
  }

  #remove(logIds: readonly LogId[], listener: CommitListener): void {
    const count = this.#listeners.get(listener)! - 1;
    if (count === 0) this.#listeners.delete(listener);
    else this.#listeners.set(listener, count);
    for (const logId of logIds) {
      const existing = this.#byLog.get(logId);
      const wasLast = existing instanceof Set
        ? existing.delete(listener) && existing.size === 0
        : existing === listener;
      if (wasLast) this.#byLog.delete(logId);
    }
  }

  /** Reports applied entries. If `changed` is undefined, any log may have changed. */
  notify(
    changed: ReadonlySet<LogId> | undefined,
    { nameChangeCount, nextId }: NameCounters,
  ): void {
    if (changed === undefined) {
      for (const listener of this.#listeners.keys()) listener("records");
    } else if (!this.isEmpty) {
      for (const logId of changed) this.#notifyLog(logId);
    }
    const names = this.#names;
    if (names?.nameChangeCount === nameChangeCount && names.nextId === nextId) {
      return;
    }
    this.#names = { nameChangeCount, nextId };
    for (const listener of this.#listeners.keys()) listener("names");
  }

  #notifyLog(logId: LogId): void {
    const listeners = this.#byLog.get(logId);
    if (!(listeners instanceof Set)) return listeners?.("records", logId);
    for (const listener of listeners) listener("records", logId);
  }
}
