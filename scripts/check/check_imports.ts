/**
 * Checks the source tree against the rules in import_rules.ts, cycle_rules.ts,
 * source_rules.ts and tls_rules.ts. It prints each violation as
 * `file:line message`, and exits with status 1 if there are any.
 *
 * Usage: `deno run -A scripts/check/check_imports.ts [ROOT]`.
 */
import { join } from "node:path";
import { checkCode } from "./source_rules.ts";
import { checkImports } from "./import_rules.ts";
import type { SourceFile, Violation } from "./source_text.ts";
import { checkTls } from "./tls_rules.ts";

const SOURCE_DIRECTORIES: readonly string[] = [
  "certs",
  "cli",
  "core",
  "net",
  "scripts",
];
/** Generated code, to which the rules do not apply. */
const GENERATED_DIRECTORY = "net/rpc/gen";

/** Returns all violations in the tree at `root`. */
export function checkTree(root: string): Violation[] {
  const files = SOURCE_DIRECTORIES.flatMap((directory) =>
    readSources(root, directory)
  );
  return [...checkImports(files), ...checkCode(files), ...checkTls(files)];
}

function readSources(root: string, directory: string): SourceFile[] {
  return listEntries(join(root, directory)).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    if (path === GENERATED_DIRECTORY) return [];
    if (entry.isDirectory) return readSources(root, path);
    if (!entry.name.endsWith(".ts")) return [];
    return [{ path, text: Deno.readTextFileSync(join(root, path)) }];
  });
}

function listEntries(path: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(path)].sort((a, b) => a.name < b.name ? -1 : 1);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

/** Formats a violation as `file:line message`. */
export function formatViolation(
  { path, line, message }: Violation,
): string {
  return `${path}:${line} ${message}`;
}

if (import.meta.main) {
  const violations = checkTree(Deno.args[0] ?? ".");
  const lines = violations.map((violation) => `${formatViolation(violation)}\n`)
    .join("");
  Deno.stderr.writeSync(new TextEncoder().encode(lines));
  Deno.exit(violations.length === 0 ? 0 : 1);
}
