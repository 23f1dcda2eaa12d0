/** Lists and extracts the archives of this folder. They hold data of earlier versions. */
import assert from "node:assert/strict";

/** The archive of edge_cases_test.ts, which several versions wrote. */
export const EDGE_CASES = "edge-cases";

/** Returns the names of all archives, without their extension. */
export function listArchives(): string[] {
  return [...Deno.readDirSync(import.meta.dirname!)]
    .flatMap(({ name }) => /^(.+)\.tar\.gz$/.exec(name)?.[1] ?? []).sort();
}

/** Returns the path of an archive's file. */
export function getTarballPath(name: string): string {
  return `${import.meta.dirname}/${name}.tar.gz`;
}

/** Extracts an archive into an existing directory. */
export function extractArchive(name: string, directory: string): void {
  runTar(["-xzf", getTarballPath(name), "-C", directory]);
}

/** Returns the contents of a text file in an archive. */
export function readArchivedText(name: string, file: string): string {
  return runTar(["-xzOf", getTarballPath(name), file]);
}

function runTar(args: string[]): string {
  const { success, stdout } = new Deno.Command("tar", {
    args,
    stderr: "inherit",
  }).outputSync();
  assert.ok(success, `Cannot run tar ${args.join(" ")}`);
  return new TextDecoder().decode(stdout);
}
