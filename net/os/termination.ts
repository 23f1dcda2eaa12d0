/** Terminates a command with all of its processes: SIGTERM, then SIGKILL. */
import { listProcesses, type ProcessEntry } from "./process_table.ts";

/** The default time from SIGTERM to SIGKILL. */
export const KILL_GRACE_MS = 5_000;
/** Bounds the wait after SIGKILL, which a process in uninterruptible I/O outlasts. */
const KILLED_WAIT_MS = 1_000;
const POLL_MS = 50;

/** Configures `terminateAll`. */
export interface TerminationOptions {
  /** The time from SIGTERM to SIGKILL; default `KILL_GRACE_MS`. */
  readonly graceMs?: number;
  /** Ends the grace period early. */
  readonly kill?: AbortSignal;
}

/** The processes of one command. */
export interface Processes {
  signal(signal: Deno.Signal): void;
  /**
   * Reports whether any of them runs. Zombies do not count: in a container without
   * an init process, orphans are never reaped.
   */
  areRunning(table: readonly ProcessEntry[]): boolean;
}

/** Returns the members of a process group. */
export function processGroup(id: number): Processes {
  return {
    signal: (signal) => void trySignal(-id, signal),
    areRunning: (table) =>
      trySignal(-id, 0) &&
      (table.length === 0 ||
        table.some(({ groupId, isZombie }) => groupId === id && !isZombie)),
  };
}

/** Returns a process and its descendants, including those that become orphans later. */
export function processTree(root: number): Processes {
  const pids = new Set([root]);
  const update = (table: readonly ProcessEntry[]) => {
    const children = Map.groupBy(table, ({ parentPid }) => parentPid);
    const zombies = new Set(
      table.filter(({ isZombie }) => isZombie).map(({ pid }) => pid),
    );
    // Iteration over a set includes the elements that are added meanwhile.
    for (const pid of pids) {
      for (const child of children.get(pid) ?? []) pids.add(child.pid);
      if (zombies.has(pid) || !trySignal(pid, 0)) pids.delete(pid);
    }
  };
  update(listProcesses());
  return {
    signal: (signal) => pids.forEach((pid) => trySignal(pid, signal)),
    areRunning(table) {
      update(table);
      return pids.size > 0;
    },
  };
}

/** Sends SIGTERM, and SIGKILL after the grace period. Resolves when all have exited. */
export async function terminateAll(
  processes: Processes,
  { kill, graceMs = KILL_GRACE_MS }: TerminationOptions,
): Promise<void> {
  processes.signal("SIGTERM");
  // A stopped process handles SIGTERM only after it continues.
  processes.signal("SIGCONT");
  const haveExited = await waitForExit(processes, graceMs, kill);
  // Also after an exit, because the table misses a process that forked during the scan.
  processes.signal("SIGKILL");
  if (!haveExited) await waitForExit(processes, KILLED_WAIT_MS);
}

/** Returns false if the time is up, or `cancel` is aborted, before all have exited. */
async function waitForExit(
  processes: Processes,
  timeoutMs: number,
  cancel?: AbortSignal,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (processes.areRunning(await nextProcessTable())) {
    if (cancel?.aborted || performance.now() >= deadlineMs) return false;
  }
  return true;
}

/** The next scan. All terminations share it, as a worker may end 1,000 commands at once. */
let nextScan: Promise<ProcessEntry[]> | undefined;

function nextProcessTable(): Promise<ProcessEntry[]> {
  return nextScan ??= new Promise((resolve) => {
    setTimeout(() => {
      nextScan = undefined;
      resolve(listProcesses());
    }, POLL_MS);
  });
}

/** Returns false if the process has exited or belongs to another user. */
function trySignal(pid: number, signal: Deno.Signal | 0): boolean {
  try {
    Deno.kill(pid, signal);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    if (error instanceof Deno.errors.PermissionDenied) return false;
    throw error;
  }
}
