/** Looks up running processes: in /proc on Linux, and with ps(1) elsewhere. */

/** The job-control attributes of a process. */
export interface ProcessInfo {
  readonly pid: number;
  readonly parentPid: number;
  readonly groupId: number;
  /** Identifies the controlling terminal; undefined if the process has none. */
  readonly terminal: string | undefined;
  /** The process group in the foreground of that terminal. */
  readonly foregroundGroupId: number;
  /** The program and its arguments, separated by spaces. */
  readonly commandLine: string;
}

/**
 * Yields this process and then its ancestors, up to the first that cannot be
 * looked up.
 */
export function* walkAncestors(): Generator<ProcessInfo, void, undefined> {
  const lookUp = Deno.build.os === "linux" ? lookUpInProc : lookUpWithPs;
  for (let pid = Deno.pid; pid > 0;) {
    const info = lookUp(pid);
    if (info === undefined) return;
    yield info;
    pid = info.parentPid;
  }
}

/**
 * Looks up a process in /proc. Returns undefined if it has exited or is hidden.
 */
export function lookUpInProc(pid: number): ProcessInfo | undefined {
  try {
    const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
    const argv = Deno.readTextFileSync(`/proc/${pid}/cmdline`);
    // The fields follow the program name, which may contain ") "; see proc(5).
    const [, parent, group, , terminal, foreground] = stat.slice(
      stat.lastIndexOf(")") + 2,
    ).split(" ");
    return {
      pid,
      parentPid: Number(parent),
      groupId: Number(group),
      terminal: terminal === "0" ? undefined : terminal,
      foregroundGroupId: Number(foreground),
      commandLine: argv.replaceAll("\0", " ").trim(),
    };
  } catch {
    return undefined;
  }
}

/**
 * Looks up a process with ps(1). Returns undefined if it has exited or ps
 * cannot run.
 */
export function lookUpWithPs(pid: number): ProcessInfo | undefined {
  const columns = ["ppid", "pgid", "tpgid", "tty", "args"];
  const args = [
    "-ww",
    ...columns.flatMap((name) => ["-o", `${name}=`]),
    "-p",
    `${pid}`,
  ];
  try {
    const { success, stdout } = new Deno.Command("ps", { args }).outputSync();
    if (!success) return undefined;
    const [parent, group, foreground, terminal = "?", ...argv] =
      new TextDecoder().decode(stdout).trim().split(/\s+/);
    return {
      pid,
      parentPid: Number(parent),
      groupId: Number(group),
      terminal: terminal.startsWith("?") ? undefined : terminal,
      foregroundGroupId: Number(foreground),
      commandLine: argv.join(" "),
    };
  } catch {
    return undefined;
  }
}

/** A row of the process table. */
export interface ProcessEntry
  extends Pick<ProcessInfo, "pid" | "parentPid" | "groupId"> {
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

/** The open file that is the stdin of a process. */
export interface StdinInfo {
  /** The path of the file, or an identifier such as "pipe:[1234]". */
  readonly target: string;
  /** The file position of the next read. */
  readonly position: number;
}

/** Looks up the stdin of a process. Returns undefined if /proc does not show it. */
export function inspectStdin(pid: number | "self"): StdinInfo | undefined {
  try {
    const info = Deno.readTextFileSync(`/proc/${pid}/fdinfo/0`);
    return {
      target: Deno.readLinkSync(`/proc/${pid}/fd/0`),
      position: Number(/^pos:\s*(\d+)/m.exec(info)?.[1]),
    };
  } catch {
    return undefined;
  }
}
