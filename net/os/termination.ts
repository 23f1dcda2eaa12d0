/** Terminates a command with all of its processes: SIGTERM, then SIGKILL. */
import { listProcesses, type ProcessEntry } from "./process_table.ts";

/** The default time from SIGTERM to SIGKILL. */
export const KILL_GRACE_MS = 5_000;
/**
 * Maximum wait after SIGKILL, which a process in uninterruptible I/O can
 * survive.
 */
const WAIT_AFTER_KILL_MS = 1_000;
const POLL_INTERVAL_MS = 50;

/** The options of {@link terminateAll}. */
export interface TerminationOptions {
  /** The time from SIGTERM to SIGKILL. Defaults to `KILL_GRACE_MS`. */
  readonly graceMs?: number;
  /** Ends the grace period early when aborted. */
  readonly kill?: AbortSignal;
}

/** The processes of one command. */
export interface ProcessSet {
  /** Sends a signal to all of the processes. */
  signal(signal: Deno.Signal): void;
  /**
   * Reports whether any of the processes is running, given a snapshot of the
   * process table. Zombies do not count, because orphans are never reaped in a
   * container without an init process.
   */
  isAnyRunning(table: readonly ProcessEntry[]): boolean;
}

/** Returns the members of a process group. */
export function processGroup(id: number): ProcessSet {
  return {
    signal: (signal) => void trySignal(-id, signal),
    isAnyRunning: (table) =>
      trySignal(-id, 0) &&
      (table.length === 0 ||
        table.some(({ groupId, isZombie }) => groupId === id && !isZombie)),
  };
}

/** Returns a process and its descendants, including those that become orphans later. */
export function processTree(rootPid: number): ProcessSet {
  const pids = new Set([rootPid]);
  const refreshPids = (table: readonly ProcessEntry[]) => {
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
  refreshPids(listProcesses());
  return {
    signal: (signal) => pids.forEach((pid) => trySignal(pid, signal)),
    isAnyRunning(table) {
      refreshPids(table);
      return pids.size > 0;
    },
  };
}

/**
 * Sends SIGTERM, then SIGKILL after the grace period. Resolves when all
 * processes have exited, or `WAIT_AFTER_KILL_MS` after SIGKILL.
 */
export async function terminateAll(
  processes: ProcessSet,
  { kill, graceMs = KILL_GRACE_MS }: TerminationOptions,
): Promise<void> {
  processes.signal("SIGTERM");
  // A stopped process handles SIGTERM only after it continues.
  processes.signal("SIGCONT");
  const haveExited = await waitForExit(processes, graceMs, kill);
  // Send SIGKILL even if all seem to have exited, because a scan of the process
  // table can miss a process that was forked during the scan.
  processes.signal("SIGKILL");
  if (!haveExited) await waitForExit(processes, WAIT_AFTER_KILL_MS);
}

/**
 * Waits until all processes have exited. Returns false on a timeout or if
 * `abortSignal` is aborted.
 */
async function waitForExit(
  processes: ProcessSet,
  timeoutMs: number,
  abortSignal?: AbortSignal,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (processes.isAnyRunning(await waitForNextScan())) {
    if (abortSignal?.aborted || performance.now() >= deadlineMs) return false;
  }
  return true;
}

/**
 * The pending scan of the process table. All terminations share it, because a
 * worker may stop 1,000 commands at once.
 */
let pendingScan: Promise<ProcessEntry[]> | undefined;

function waitForNextScan(): Promise<ProcessEntry[]> {
  return pendingScan ??= new Promise((resolve) => {
    setTimeout(() => {
      pendingScan = undefined;
      resolve(listProcesses());
    }, POLL_INTERVAL_MS);
  });
}

/**
 * Sends a signal. Returns false if the process has exited or belongs to another
 * user.
 */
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
