/**
 * Distinguishes a command that a user typed from one that a script runs. Both
 * may have a terminal on stdin, so the test relies on job control: an
 * interactive shell starts each command in a new process group, while the
 * commands of a script stay in the script's group.
 */
import type { ProcessInfo } from "../../net/os/process_table.ts";

/**
 * Reports whether a user typed this command. `ancestry` is this process
 * followed by its ancestors, and `args` are its arguments. Returns true if
 * nothing is known about the process, because an unneeded prompt is safer than
 * a missing one.
 */
export function isInteractiveCommand(
  ancestry: Iterable<ProcessInfo>,
  args: readonly string[],
): boolean {
  let command: ProcessInfo | undefined;
  for (const process of ancestry) {
    if (command !== undefined && !isLauncher(process, command, args)) break;
    command = process;
  }
  if (command === undefined) return true;
  const { pid, groupId, foregroundGroupId, terminal } = command;
  if (terminal === undefined || groupId !== pid) return false;
  // timeout(1) creates its own group. In a script, that group is in the background.
  return groupId === foregroundGroupId ||
    !/^g?timeout$/.test(programName(command));
}

/**
 * Reports whether `parent` merely launches the command, as `npx`, `deno task`,
 * `sudo` and wrapper scripts do. A launcher's command line ends with the same
 * arguments.
 */
export function isLauncher(
  parent: ProcessInfo,
  child: ProcessInfo,
  args: readonly string[],
): boolean {
  // A parent that allocates a new terminal for its child is not a launcher. The
  // exception is sudo, which allocates one even when run from a script.
  if (parent.terminal !== child.terminal && programName(parent) !== "sudo") {
    return false;
  }
  // npx replaces its command line with a title in which some arguments are masked.
  return parent.commandLine.startsWith("npm exec ") ||
    withoutQuoting(parent.commandLine).endsWith(withoutQuoting(args.join("")));
}

/**
 * Removes quotes, backslashes and white space, which launchers that use `sh -c`
 * add to the arguments.
 */
function withoutQuoting(text: string): string {
  return text.replaceAll(/[\s'"\\]/g, "");
}

/** Reports whether a process is a shell. The name of a login shell starts with "-". */
export function isShell(process: ProcessInfo): boolean {
  return /^-?(a|ba|da|fi|k|z|t?c)?sh$/.test(programName(process));
}

function programName({ commandLine }: ProcessInfo): string {
  return commandLine.replace(/ .*/s, "").replace(/.*\//, "");
}
