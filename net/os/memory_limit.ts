/**
 * Finds the memory that this process may use: the lowest limit of its cgroup and
 * the ancestors of that cgroup, or else the memory of the machine. See cgroups(7).
 */
import { totalmem } from "node:os";
import type { BudgetSize } from "../../core/node_budget.ts";

/** Returns the text of a file, or "" if it cannot be read. */
export type ReadFile = (path: string) => string;

/** The files of one version of cgroups. */
interface Hierarchy {
  /** Matches the line of /proc/self/cgroup, and captures the path. */
  readonly membership: RegExp;
  /** Matches the lines of /proc/self/mountinfo that mount the hierarchy. */
  readonly mount: RegExp;
  readonly readLimits: (read: ReadFile) => (string | undefined)[];
}

const HIERARCHIES: readonly Hierarchy[] = [
  {
    membership: /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m,
    mount: / - cgroup \S+ (\S*,)?memory(,|$)/,
    readLimits: (read) => [
      read("memory.limit_in_bytes"),
      // This includes the ancestors that a container cannot see.
      /^hierarchical_memory_limit (\d+)$/m.exec(read("memory.stat"))?.[1],
    ],
  },
  {
    membership: /^0::(.*)$/m,
    mount: / - cgroup2 /,
    // The kernel throttles a process above memory.high.
    readLimits: (read) => [read("memory.max"), read("memory.high")],
  },
];

/** Returns the memory limit of this process. */
export function findMemoryLimit(
  read: ReadFile = readOptionalFile,
  machineBytes: number = totalmem(),
): BudgetSize {
  const limits = HIERARCHIES.flatMap((hierarchy) =>
    listDirectories(hierarchy, read).flatMap((directory) =>
      hierarchy.readLimits((name) => read(`${directory}/${name}`))
    )
  );
  // Without a limit, version 2 reports "max", and version 1 about 2^63.
  const bytes = Math.min(...limits.map(Number).filter((limit) => limit > 0));
  // The machine's memory is unknown if /proc is restricted.
  const bytesMax = machineBytes > 0 ? machineBytes : Number.MAX_SAFE_INTEGER;
  return bytes < bytesMax
    ? { bytes, source: "cgroup" }
    : { bytes: bytesMax, source: "machine" };
}

/** Returns the directories of this process's cgroup and of its visible ancestors. */
function listDirectories(hierarchy: Hierarchy, read: ReadFile): string[] {
  const path = hierarchy.membership.exec(read("/proc/self/cgroup"))?.[1];
  if (path === undefined) return [];
  const names = splitPath(path);
  // The cgroup is outside of the namespace, so no visible limit applies.
  if (names.includes("..")) return [];
  const mounts = read("/proc/self/mountinfo").split("\n")
    .filter((line) => hierarchy.mount.test(line));
  return mounts.flatMap((line) => {
    const [root = "", mountPoint = ""] = line.split(" ").slice(3, 5)
      .map(unescapeField);
    const rootNames = splitPath(root);
    if (rootNames.some((name, index) => name !== names[index])) return [];
    const parts = [mountPoint, ...names.slice(rootNames.length)];
    return parts.map((_, index) => parts.slice(0, index + 1).join("/"));
  });
}

function splitPath(path: string): string[] {
  return path.split("/").filter((name) => name !== "");
}

/** Decodes the octal escapes in a field of /proc/self/mountinfo. */
function unescapeField(field: string): string {
  return field.replace(
    /\\([0-7]{3})/g,
    (_, digits) => String.fromCharCode(parseInt(digits, 8)),
  );
}

/** Implements `ReadFile` for the files of this machine. */
export function readOptionalFile(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    // Other systems lack Linux's special files, and a sandbox may hide them.
    return "";
  }
}
