/**
 * Decides on the leader which restored logs keep their pause of retention
 * (core/cluster/logs/retention_pause.ts). Only an agent can, because it has the default limits.
 */
import type { CursorState } from "../../cluster/cursors/cursors.ts";
import { isExpired } from "../../cluster/logs/log_lifetime.ts";
import type { LogState } from "../../cluster/logs/logs.ts";
import {
  computeStartOffset,
  effectiveLimits,
} from "../../cluster/retention/retention.ts";
import { createPauseCommand } from "../../cluster/logs/pause_command.ts";
import {
  CONFIRMED,
  getClusterPause,
  hasPositionLabel,
  PAUSE_LABEL,
  UNCHECKED,
} from "../../cluster/logs/retention_pause.ts";
import type { Sections } from "../../cluster/sections.ts";
import { whenWarm } from "../../cold_read.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { collectInSteps, groupInSteps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { notLeaderError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { ExpiryClock } from "./expiry_clock.ts";
import type { ReplicaOptions } from "../types.ts";

/** Maximum number of commands in flight. */
const COMMANDS_IN_FLIGHT_MAX = 256;

/** The dependencies of `RestoredLogs`. */
export interface RestoredLogsParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly loop: ReplicaLoop;
  readonly commands: TaskCommands;
  readonly reader: ReplicaReader;
  readonly expiryClock: Pick<ExpiryClock, "getStampMs">;
}

/** The checker of the pauses that restores have set. */
export class RestoredLogs {
  readonly #parts: RestoredLogsParts;
  readonly #slicer: TimeSlicer;
  /** The last check. Checks run in sequence, so that none undoes another's decision. */
  #lastCheck: Promise<void> = Promise.resolve();

  constructor(parts: RestoredLogsParts) {
    this.#parts = parts;
    this.#slicer = parts.options.timeSlicer;
  }

  /**
   * Confirms or removes the unchecked pauses of completed restores, for one log or for
   * all. After an expected failure they stay unchecked, and the next call retries.
   */
  check(logId?: LogId): Promise<void> {
    return this.#lastCheck = this.#lastCheck.then(() => this.#check(logId))
      .catch((error) => {
        if (!isProglogError(error)) throw error;
      });
  }

  async #check(logId: LogId | undefined): Promise<void> {
    const { sections: { logs, restored, isSuspended }, commands } = this.#parts;
    if (restored.isInProgress || isSuspended) return;
    if (getClusterPause(logs) === UNCHECKED) {
      const isLabeled = await this.#checkLogs([...logs.ids()]);
      // If a log has no room for another label, all logs stay paused.
      await commands.execute(
        createPauseCommand("all", isLabeled ? "" : CONFIRMED),
      );
      return;
    }
    const candidates = logId === undefined
      ? await this.#slicer.run(
        logs.findBySettings(({ labels }) =>
          labels.get(PAUSE_LABEL) === UNCHECKED
        ),
      )
      : [logs.get(logId) ?? []].flat();
    const ids = await this.#slicer.run(
      collectInSteps(
        candidates,
        (log) => isReadyForCheck(log) ? log.id : undefined,
      ),
    );
    if (ids.length > 0) await this.#checkLogs(ids);
  }

  /** Updates the label of each log, and resolves to whether all changes were accepted. */
  async #checkLogs(ids: readonly LogId[]): Promise<boolean> {
    const { sections: { logs, cursors }, commands, loop } = this.#parts;
    const cursorsByLog = await this.#slicer.run(
      groupInSteps([...cursors.values()], ({ logId }) => logId),
    );
    const changes: [LogId, typeof CONFIRMED | ""][] = [];
    for (const id of ids) {
      await this.#slicer.yieldIfDue();
      if (!loop.isWritableLeader) throw notLeaderError(undefined);
      const log = logs.get(id);
      if (log === undefined || log.labels.get(PAUSE_LABEL) === CONFIRMED) {
        continue;
      }
      if (await this.#isAtRisk(log, cursorsByLog.get(id) ?? [])) {
        changes.push([id, CONFIRMED]);
      } else if (isReadyForCheck(log)) changes.push([id, ""]);
    }
    let isAccepted = true;
    while (changes.length > 0) {
      const results = await Promise.all(
        changes.splice(0, COMMANDS_IN_FLIGHT_MAX).map(([id, value]) =>
          commands.execute(createPauseCommand(id, value))
        ),
      );
      isAccepted &&= results.every((result) =>
        result.ok || result.reason === "not_found"
      );
    }
    return isAccepted;
  }

  /** Reports whether retention would delete records of a log, or may. */
  async #isAtRisk(
    log: LogState,
    cursors: readonly CursorState[],
  ): Promise<boolean> {
    const { options: { retention }, sections, reader, expiryClock } =
      this.#parts;
    const { bytesMax = Infinity, ageMaxMs = Infinity } = retention;
    // The trusted time takes the age of a backup for a jump, which only delays a deletion,
    // and so does a wall clock that is behind.
    const nowMs = expiryClock.getStampMs();
    if (isExpired(log, nowMs)) return true;
    try {
      return log.startOffset < await computeStartOffset(log, {
        limits: effectiveLimits(log, { bytesMax, ageMaxMs }),
        nowMs,
        cursors,
        queues: sections.queues.listByLog(log.id),
        records: {
          offsetAtTime: (timeMs) =>
            whenWarm(() => reader.offsetAtTime(log.id, timeMs)),
          newest: (bytes) => reader.newest(log.id, bytes),
        },
      });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return true;
    }
  }
}

/** Reports whether a log is unchecked, and its restore has removed its position label. */
function isReadyForCheck({ labels }: LogState): boolean {
  return labels.get(PAUSE_LABEL) === UNCHECKED &&
    !hasPositionLabel(labels);
}
