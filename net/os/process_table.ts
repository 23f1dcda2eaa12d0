/** Lists running processes: in /proc on Linux, and with ps(1) elsewhere. */

/** A row of the process table. */
export interface ProcessEntry {
  readonly pid: number;
  readonly parentPid: number;
  readonly groupId: number;
  /** Whether the process has exited but has not been reaped. */
  readonly isZombie: boolean;
}

/**
 * Lists all processes. The list is empty if the process table cannot be read.
 */
export function listProcesses(): ProcessEntry[] {
  return Deno.build.os === "linux" ? listInProc() : listWithPs();
}

/** Implements `listProcesses` with /proc. */
export function listInProc(): ProcessEntry[] {
  let names: string[];
  try {
    names = Array.from(Deno.readDirSync("/proc"), ({ name }) => name);
  } catch {
    return [];
  }
  return names.filter((name) => /^\d+$/.test(name)).flatMap((pid) => {
    try {
      const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
      return parseEntry(`${pid} ${stat.slice(stat.lastIndexOf(")") + 2)}`);
    } catch {
      return []; // It exited after the listing.
    }
  });
}

/** Implements `listProcesses` with ps(1). */
export function listWithPs(): ProcessEntry[] {
  const columns = ["pid", "stat", "ppid", "pgid"];
  const args = ["-A", ...columns.flatMap((name) => ["-o", `${name}=`])];
  try {
    const { stdout } = new Deno.Command("ps", { args }).outputSync();
    return new TextDecoder().decode(stdout).trim().split("\n").map(parseEntry);
  } catch {
    return [];
  }
}

/** Parses a line that starts with pid, state, parent and group. */
function parseEntry(line: string): ProcessEntry {
  const [pid, state = "", parent, group] = line.trim().split(/\s+/, 4);
  return {
    pid: Number(pid),
    parentPid: Number(parent),
    groupId: Number(group),
    isZombie: state.startsWith("Z"),
  };
}
