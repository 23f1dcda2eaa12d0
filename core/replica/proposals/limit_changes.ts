/**
 * Tracks proposed commands that may extend a log's retention. Retention must
 * not propose a deletion after such a command if it computed the deletion
 * before it.
 */
import type { Command } from "../../cluster/replicated_state.ts";
import { findLogWithChangedLimits } from "../../cluster/retention.ts";
import type { LogId } from "../../ids.ts";

/** The set of logs whose retention limits are being changed. */
export class LimitChanges {
  /** The number of in-flight commands per log. */
  readonly #inFlight = new Map<LogId, number>();
  #watched = new Set<LogId>();

  /** Tracks a command that this leader has accepted, until `result` settles. */
  track(command: Command, result: Promise<unknown>): void {
    const id = findLogWithChangedLimits(command);
    if (id === undefined) return;
    this.#watched.add(id);
    this.#inFlight.set(id, (this.#inFlight.get(id) ?? 0) + 1);
    const settled = (): void => {
      const count = (this.#inFlight.get(id) ?? 0) - 1;
      if (count > 0) this.#inFlight.set(id, count);
      else this.#inFlight.delete(id);
    };
    result.then(settled, settled);
  }

  /**
   * Returns the logs with a change in flight. Logs that are changed later are
   * added to the set, until the next call.
   */
  watch(): ReadonlySet<LogId> {
    this.#watched = new Set(this.#inFlight.keys());
    return this.#watched;
  }
}
