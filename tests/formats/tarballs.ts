/** Lists and extracts the archives of this folder. Each holds data of one version. */
import assert from "node:assert/strict";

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
  const args = ["-xzf", getTarballPath(name), "-C", directory];
  const { success } = new Deno.Command("tar", { args }).outputSync();
  assert.ok(success, `Cannot extract ${name}`);
}
