/** Installs pinned third-party programs into the cache of the interop tests. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { cacheDirectory } from "../../interop/programs.ts";
import type { Requirement } from "../../support/requirements.ts";

/** A program in the cache. */
export interface Installation extends Requirement {
  readonly directory: string;
}

/**
 * Requires the result of shell commands, which run once in a directory of their own.
 * `name` must contain the version.
 */
export function installed(
  name: string,
  commands: readonly string[],
): Installation {
  const directory = cacheDirectory(name);
  const marker = join(directory, ".installed");
  if (!existsSync(marker)) {
    if (existsSync(directory)) Deno.removeSync(directory, { recursive: true });
    Deno.mkdirSync(directory, { recursive: true });
    new Deno.Command("sh", {
      args: ["-euc", [...commands, "touch .installed"].join("\n")],
      cwd: directory,
      stdout: "inherit",
      stderr: "inherit",
    }).outputSync();
  }
  return {
    name,
    directory,
    isMet: existsSync(marker),
    remedy: commands.join("; "),
  };
}

/** Returns the commands that install Python packages for the interpreter `bin/python`. */
export function pipInstall(...packages: readonly string[]): string[] {
  return [
    "python3 -m venv .",
    `bin/pip install -q --no-compile ${packages.join(" ")}`,
  ];
}
