/**
 * The releases of proglog. tests/formats opens the data of each, and tests/compat runs
 * the last one. Its sources are read from the git history, so a change to the current
 * code cannot alter the baseline that it is checked against.
 */
import { join } from "node:path";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** Every release, oldest first. */
export const RELEASES = [
  { version: "0.1.0", commit: "57cd8a54c795848abe65bf3f55ae2d37872b0b8b" },
  { version: "0.2.0", commit: "0d6d43bac9d5c7ae61ea2c7730f245b61ed5e0a8" },
  { version: "0.5.0", commit: "a76af84767b734ce7e7e7aa89d943f1ab447c354" },
  { version: "0.6.0", commit: "14a687b3b782faf2a71df7ed8eafdb58fbd4a4ae" },
  { version: "0.7.0", commit: "2dbed8e4a1593b45a633a1ebb13d4108190030f8" },
  { version: "0.8.0", commit: "754a8c8da607c60199297f9c6782ae73e044b6ad" },
  { version: "0.9.0", commit: "8e25426d0cae611639cc73cd44d15f1f75046748" },
] as const;

/** A released version and the commit that it was built from. */
export type Release = typeof RELEASES[number];

/** The release whose programs keep working, and whose clusters upgrade without a stop. */
export const LAST_RELEASE: Release = RELEASES.at(-1)!;

/**
 * Returns the message for a check that is skipped because the git history lacks
 * a release.
 */
export function formatMissingHistory({ version, commit }: Release): string {
  return `the git history lacks version ${version}, commit ${commit}; run \`git fetch --unshallow\``;
}

/**
 * Extracts the sources of a release below `dist` and returns their directory.
 * Returns undefined if the history lacks the commit, as in a shallow clone.
 */
export async function extractReleaseSources(
  { version, commit }: Release,
): Promise<string | undefined> {
  const releasesDirectory = join(ROOT, "dist", "released");
  const target = join(releasesDirectory, `${version}-${commit.slice(0, 7)}`);
  if (await isDirectory(target)) return target;
  if (!await tryRun("git", ["cat-file", "-e", `${commit}^{tree}`])) return;
  await Deno.mkdir(releasesDirectory, { recursive: true });
  const tempDirectory = await Deno.makeTempDir({ dir: releasesDirectory });
  try {
    const archive = join(tempDirectory, "sources.tar");
    const sources = join(tempDirectory, "sources");
    await Deno.mkdir(sources);
    await runOrThrow("git", ["archive", "--output", archive, commit]);
    await runOrThrow("tar", ["-xf", archive, "-C", sources]);
    await renameUnlessExists(sources, target);
  } finally {
    await Deno.remove(tempDirectory, { recursive: true });
  }
  return target;
}

/**
 * Renames a directory. It succeeds if the target already exists, because a
 * concurrent process may have extracted the same sources first.
 */
async function renameUnlessExists(from: string, to: string): Promise<void> {
  try {
    await Deno.rename(from, to);
  } catch (error) {
    if (!await isDirectory(to)) throw error;
  }
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await Deno.stat(path)).isDirectory;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

async function runOrThrow(
  program: string,
  args: readonly string[],
): Promise<void> {
  if (await tryRun(program, args)) return;
  throw new Error(`Cannot run ${program} ${args.join(" ")}`);
}

/** Runs a program, and returns false if it does not exist or fails. */
async function tryRun(
  program: string,
  args: readonly string[],
): Promise<boolean> {
  try {
    const { success } = await new Deno.Command(program, {
      args: [...args],
      cwd: ROOT,
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).output();
    return success;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
