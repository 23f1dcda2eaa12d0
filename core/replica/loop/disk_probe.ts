/**
 * Probes the disk of an idle leader, which would otherwise detect a hung or failed
 * disk only at a client's next write. The probe rewrites and syncs the commit hint,
 * so it needs no free space and adds nothing to the log.
 *
 * A failed probe stops the replica, like any failed sync. If a probe is slow, the
 * leader appends a no-op entry. Raft then compares its disk with those of the
 * followers, and steps down only if they are faster (core/raft/leader.ts).
 */
import { isProglogError } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import { voterIds } from "../../raft/configuration.ts";
import type { ReplicaLoop } from "./replica_loop.ts";
import type { Syncer } from "./syncer.ts";
import type { Recovered } from "../stored/recover.ts";
import type { TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";

/** Maximum time that a leader's disk goes without a sync. */
const PROBE_INTERVAL_MS = 5_000;
/** The duration after which a probe counts as slow. */
const SLOW_PROBE_MS = 1_000;

/** The dependencies of the disk probe. */
export interface DiskProbeParts {
  readonly options: ReplicaOptions;
  readonly recovered: Pick<Recovered, "log" | "pendingEntries" | "stateFile">;
  readonly loop: ReplicaLoop;
  readonly syncer: Syncer;
  readonly tasks: TaskScheduler;
}

/** Schedules the probes, unless the fsync policy lets writes succeed without a sync. */
export function scheduleDiskProbe(parts: DiskProbeParts): void {
  const { options: { clock, fsync }, loop, syncer, tasks } = parts;
  if (fsync.kind !== "always") return;
  tasks.add({
    name: "disk probe",
    isDue: () =>
      loop.isCurrentLeader && !syncer.isRunning &&
      voterIds(loop.raft.configuration).length > 1,
    run: () => {
      const idleMs = clock.monotonicMs() - syncer.lastSyncStartedAtMs;
      const remainingMs = Math.floor(PROBE_INTERVAL_MS - idleMs);
      return remainingMs > 0 ? remainingMs : probeDisk(parts);
    },
    getIntervalMs: () => PROBE_INTERVAL_MS,
  });
}

async function probeDisk(
  { options, recovered: { log, pendingEntries, stateFile }, loop }:
    DiskProbeParts,
): Promise<void> {
  const cancelTimer = options.scheduler.after(SLOW_PROBE_MS, () => {
    // The call is rejected only if the replica is stopping.
    loop.call((raft, nowMs) => raft.proposeNoop(nowMs)).catch(() => undefined);
  });
  try {
    const index = Math.min(pendingEntries.applied.index, log.durableIndex);
    stateFile.writeCommitHint(logIndex(index));
    await stateFile.sync();
  } catch (error) {
    // A full copy-on-write file system rejects even an overwrite.
    if (!isProglogError(error, "disk_full")) throw error;
  } finally {
    cancelTimer();
  }
}
