/**
 * Tracks proposed commands that may extend a log's retention. A deletion that
 * was computed from the old limits must not be proposed after such a command.
 */
import type { Command } from "../../cluster/replicated_state.ts";
import { findLogWithChangedLimits } from "../../cluster/retention/retention.ts";
import type { LogId } from "../../ids.ts";

/** The set of logs whose retention limits are being changed. */
export class LimitChanges {
  /** The number of in-flight commands per log. */
  readonly #inFlightCounts = new Map<LogId, number>();
  /** The set that the last call of `watch` returned. */
  #changedLogs = new Set<LogId>();

  /** Tracks a command that this leader has accepted, until `result` settles. */
  track(command: Command, result: Promise<unknown>): void {
    const id = findLogWithChangedLimits(command);
    if (id === undefined) return;
    this.#changedLogs.add(id);
    this.#inFlightCounts.set(id, (this.#inFlightCounts.get(id) ?? 0) + 1);
    const onSettled = (): void => {
      const count = (this.#inFlightCounts.get(id) ?? 0) - 1;
      if (count > 0) this.#inFlightCounts.set(id, count);
      else this.#inFlightCounts.delete(id);
    };
    result.then(onSettled, onSettled);
  }

  /**
   * Returns the set of logs that have a limit change in flight. Until the next
   * call, `track` adds further logs to the same set.
   */
  watch(): ReadonlySet<LogId> {
    this.#changedLogs = new Set(this.#inFlightCounts.keys());
    return this.#changedLogs;
  }
}
