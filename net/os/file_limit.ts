/** Determines this process's limit on open files. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { getSystemCode } from "./system_error.ts";

/** The limit to assume if neither /proc nor a shell reports one. */
const FALLBACK_FILE_LIMIT = 1_024;

/**
 * Returns the maximum number of open files, which may be Infinity. Without
 * /proc, each call starts a shell.
 */
export function getOpenFileLimit(): number {
  const limit = readLimitFromProc() ?? readLimitFromShell();
  if (limit === "unlimited") return Infinity;
  return limit === undefined ? FALLBACK_FILE_LIMIT : Number(limit);
}

/**
 * Reads the hard limit from /proc. The runtime raises the soft limit to that
 * value at startup.
 */
function readLimitFromProc(): string | undefined {
  try {
    const text = readFileSync("/proc/self/limits", "utf8");
    return /^Max open files +\S+ +(\d+|unlimited)/m.exec(text)?.[1];
  } catch (error) {
    if (getSystemCode(error) === "") throw error;
    return undefined;
  }
}

/**
 * Reads the soft limit, which a child shell inherits. The hard limit is not
 * useful here, because it is unlimited on macOS.
 */
function readLimitFromShell(): string | undefined {
  const { stdout } = spawnSync("/bin/sh", ["-c", "ulimit -n"], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "ignore"],
  });
  return /^(\d+|unlimited)$/m.exec(stdout ?? "")?.[1];
}
